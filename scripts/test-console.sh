#!/usr/bin/env bash
# test-console.sh [pages] [keystone] [scale]: tests the web console in Chromium, against real members on mock backends; all by default.
# JEROBOAM_BIN_DIR names a directory with built `jeroboam` and `chaos` programs, and CHROMIUM the browser.
. "$(dirname "$0")/env.sh"
. scripts/node.sh

[ $# != 0 ] || set -- pages keystone scale
files=()
for suite; do
    [ -f "tests/console/$suite.test.js" ] || fail "usage: test-console.sh [pages] [keystone] [scale]"
    files+=("tests/console/$suite.test.js")
done

install_npm_packages
need_programs openssl:openssl
if [ -z "${CHROMIUM:-}" ]; then
    need_programs chromium:chromium
    CHROMIUM=$(command -v chromium)
fi
if [ -z "${JEROBOAM_BIN_DIR:-}" ]; then
    scripts/install.sh
    cargo build --workspace --bins --locked
    JEROBOAM_BIN_DIR="$CARGO_TARGET_DIR/debug"
fi
export CHROMIUM JEROBOAM_BIN_DIR

if [[ " $* " = *" keystone "* && -z "${JEROBOAM_TEST_KEYSTONE:-}" ]]; then
    trap 'scripts/keystone.sh down' EXIT
    scripts/keystone.sh up
    read -r -a variables < <(scripts/keystone.sh env)
    export "${variables[@]?}"
fi

node --test --test-concurrency=1 --test-reporter=spec "${files[@]}"
