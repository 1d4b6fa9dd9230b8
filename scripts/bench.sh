#!/usr/bin/env bash
# Benchmarks the release build; `--help` lists the benchmarks, and docs/reference/benchmarks.md gives their methods.
# JEROBOAM_BINARY names a release build to measure instead of this clone's.
. "$(dirname "$0")/env.sh"
scripts/install.sh
[ -n "${JEROBOAM_BINARY:-}" ] || cargo_release build --release --locked --package jeroboam
# The loads come from wrk, so the program that starts them needs no second release build.
cargo build --workspace --bins --locked
if [ "${1:-}" = peer ]; then
    trap 'scripts/openstack.sh down' EXIT
    scripts/openstack.sh up neutron glance nova magnum
    # shellcheck disable=SC2046 # names and values are words
    export $(scripts/openstack.sh env)
fi
"$CARGO_TARGET_DIR/debug/bench" "$@" --jeroboam "${JEROBOAM_BINARY:-$CARGO_TARGET_DIR/release/jeroboam}"
