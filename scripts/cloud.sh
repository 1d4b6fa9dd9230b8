#!/usr/bin/env bash
# All that needs a real OpenStack, with all its services: the drivers' tests, then members whose owners are killed. Arguments go to `chaos cloud`.
# Then clusters on the test cloud whose servers boot.
. "$(dirname "$0")/env.sh"
. scripts/step.sh
scripts/install.sh
cargo build --workspace --bins --locked
trap 'scripts/openstack.sh down' EXIT
scripts/openstack.sh up neutron cinder heat glance nova barbican octavia
# shellcheck disable=SC2046 # names and values are words
export $(scripts/openstack.sh env) JEROBOAM_TEST_ALL_STACKS=1
step "drivers on a real OpenStack" cargo test --workspace --locked --test it real_cloud -- --show-output
"$CARGO_TARGET_DIR/debug/chaos" --jeroboam "$CARGO_TARGET_DIR/debug/jeroboam" cloud "$@"
scripts/openstack.sh down

previous=$(scripts/build-previous.sh)
# It runs in namespaces and needs root.
machines() { as_root env JEROBOAM_CACHE="$JEROBOAM_CACHE" PATH="$PATH" scripts/machines.sh "$@"; }
machines down
trap 'machines down' EXIT
step "a cloud whose servers boot" machines up
step "the test cloud's own checks" machines in python -B scripts/machines/check.py
step "three members in the test cloud" machines members "$CARGO_TARGET_DIR/debug/jeroboam"
machines in env JEROBOAM_PREVIOUS="$previous" python -B tests/machines/run.py
