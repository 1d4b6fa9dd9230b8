#!/usr/bin/env bash
# config-reference.sh [--check]: generates docs/reference/configuration.md from the default configuration, or checks that the page is current.
. "$(dirname "$0")/env.sh"

page=docs/reference/configuration.md
generate() { awk -f tests/docs/config-reference.awk node/src/config/default.toml; }

case "${1:-}" in
    "") text=$(generate) && printf '%s\n' "$text" >"$page" ;;
    --check) generate | diff -u "$page" - || fail "$page is out of date; run scripts/config-reference.sh" ;;
    *) fail "usage: config-reference.sh [--check]" ;;
esac
