#!/usr/bin/env bash
# check-docs.sh [links] [config] [quickstart]: checks the manual; all three by default.
# The quickstart needs the debug build and the Docker Engine of `scripts/docker.sh up`.
. "$(dirname "$0")/env.sh"

[ $# != 0 ] || set -- links config quickstart
for check; do
    case "$check" in
        links) git ls-files -z --cached --others --exclude-standard '*.md' | xargs -0 python3 -B tests/docs/check_links.py ;;
        config) scripts/config-reference.sh --check ;;
        quickstart) tests/docs/quickstart.sh ;;
        *) fail "usage: check-docs.sh [links] [config] [quickstart]" ;;
    esac
done
