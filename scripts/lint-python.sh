#!/usr/bin/env bash
# Runs ruff's checks and formatter on every Python file except those that ruff.toml excludes.
. "$(dirname "$0")/env.sh"
. scripts/packages.sh

version=0.17.8
venv="$JEROBOAM_CACHE/ruff-$version"
[ -x "$venv/bin/ruff" ] || fetch_packages "$venv" "ruff==$version" || lack "ruff could not be installed (the whole log is $venv.log)"

mapfile -t sources < <(git ls-files --cached --others --exclude-standard '*.py')
"$venv/bin/ruff" check --no-cache --force-exclude "${sources[@]}"
"$venv/bin/ruff" format --no-cache --force-exclude --check "${sources[@]}"
