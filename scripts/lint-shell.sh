#!/usr/bin/env bash
# Runs shellcheck on every shell script except those in shellcheck-exempt.txt, which predate the check.
. "$(dirname "$0")/env.sh"

git ls-files --cached --others --exclude-standard '*.sh' 'deploy/debian/p*' | grep -vxFf scripts/shellcheck-exempt.txt |
    xargs shellcheck --external-sources --source-path=SCRIPTDIR --source-path=scripts
