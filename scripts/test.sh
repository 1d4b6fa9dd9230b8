#!/usr/bin/env bash
# Everything that can be proved on one machine. Nothing else has to be typed before.
. "$(dirname "$0")/env.sh"
. scripts/step.sh
began=$SECONDS
scripts/install.sh
started_docker=no
scripts/docker.sh started || started_docker=yes
scripts/docker.sh up
finish() {
    scripts/openstack.sh down
    scripts/keystone.sh down
    scripts/kubernetes.sh down
    [ "$started_docker" = no ] || scripts/docker.sh down
}
trap finish EXIT

step "a Keystone for the tests" scripts/keystone.sh up
step "what oslo.policy decides" scripts/vectors.sh check
clients=(magnum-2.17.0 openstack-5.0.0)
step "two clients as published" scripts/clients.sh install "${clients[@]}"
step "formatting" cargo fmt --all -- --check
bold "building (from nothing about half an hour; then minutes)"
cargo build --workspace --bins --locked
step "building the tests" cargo test --workspace --all-targets --no-run --locked
# 1.20 is built once, of the source package of bookworm; where that cannot be done, one of today is fetched. Kubernetes and OpenStack run only as long
# as they are needed, for they are always busy with themselves.
of_debian() ( scripts/kubernetes.sh build || lack "Kubernetes 1.20 cannot be built here; 1.34 takes its place" )
step "Kubernetes 1.20 (built once, in minutes)" of_debian
[ -x "$JEROBOAM_CACHE/kubernetes/programs/kubemark" ] || export JEROBOAM_KUBERNETES_VERSION=1.34
step "a Kubernetes for the tests" scripts/kubernetes.sh up built
# shellcheck disable=SC2046 # names and values are words
step "tests" env $(scripts/keystone.sh env) $(scripts/kubernetes.sh env) JEROBOAM_TEST_SWARM=1 \
    cargo test --workspace --locked -- --show-output --skip real_cloud
scripts/kubernetes.sh down
step "planted bugs" scripts/planted.sh
tail -n 1 "$JEROBOAM_CACHE/logs/planted-bugs.log"
step "simulation: 200 seeds of the whole product" "$CARGO_TARGET_DIR/debug/simulate" whole --seeds 0..200
step "simulation: power loss of all members, 1,000 seeds" "$CARGO_TARGET_DIR/debug/simulate" power --seeds 0..1000
# A run that proved nothing (status 2), as on a machine that was busy with something else, is made once more. One that found something is not.
chaos() { "$CARGO_TARGET_DIR/debug/chaos" quick --jeroboam "$CARGO_TARGET_DIR/debug/jeroboam"; }
quick() { chaos || { [ $? = 2 ] && echo "once more" && chaos; }; }
# shellcheck disable=SC2046 # names and values are words
export $(scripts/keystone.sh env) $(scripts/clients.sh env "${clients[@]}")
step "chaos on real members" quick
step "a member with fault points" scripts/faulty.sh
# Always the same cells: what this tells must not depend on luck; `make chaos` goes through all of them.
step "crash matrix: 40 cells of its 2,020" "$CARGO_TARGET_DIR/debug/chaos" matrix --sample 40 --seed 40
step "lints" cargo clippy --workspace --all-targets --locked -- -D warnings
step "the developers' manual" scripts/doc.sh
# Last, because its services stay in Keystone's catalog.
on_openstack() (
    scripts/openstack.sh install || lack "OpenStack cannot be installed here; to see why: scripts/openstack.sh install"
    scripts/openstack.sh up neutron cinder heat glance nova barbican || exit
    # shellcheck disable=SC2046 # names and values are words
    env $(scripts/openstack.sh env) cargo test --workspace --locked --test it --test stacks --test barbican real_cloud -- --show-output
)
step "tests on OpenStack" on_openstack
results=("$logs/tests.log" "$logs/tests-on-OpenStack.log")
passed=$(sed -n 's/^test result: ok\. \([0-9]*\) passed.*/\1/p' "${results[@]}" | awk '{sum += $1} END {print sum + 0}')
skipped=$(cat "${results[@]}" | grep -c SKIPPED || true)
# To cargo a test that was skipped has passed.
echo "$((passed - skipped)) passed, 0 failed, $((skipped + steps_skipped)) skipped"
bold "test: PASS ($((SECONDS - began)) s)"
