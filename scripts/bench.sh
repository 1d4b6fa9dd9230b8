#!/usr/bin/env bash
# Creates and reads over REST through all members, beside a three-node etcd on the same machine. With the word `lists`: pages of ever longer lists.
# With the word `peer`: the requests that were recorded of Magnum, with tokens of a real Keystone, and the API of a real Magnum beside them.
. "$(dirname "$0")/env.sh"
scripts/install.sh
# Apart, so that the member has the features of the packaged one.
cargo_release build --release --locked --package jeroboam
cargo_release build --release --locked --package tests --bin bench
if [ "${1:-}" = peer ]; then
    trap 'scripts/openstack.sh down' EXIT
    scripts/openstack.sh up neutron glance nova magnum
    # shellcheck disable=SC2046 # names and values are words
    export $(scripts/openstack.sh env)
fi
"$CARGO_TARGET_DIR/release/bench" "$@" --jeroboam "$CARGO_TARGET_DIR/release/jeroboam"
