#!/usr/bin/env bash
# All of test.sh with every external service and larger samples, and the checks that need further builds.
. "$(dirname "$0")/env.sh"
. scripts/suite.sh

clients=(magnum-2.17.0 openstack-5.0.0)

# Kubernetes 1.20 is built from the source package of bookworm; where that is impossible, a current version is fetched.
build_kubernetes() (scripts/kubernetes.sh build || lack "Kubernetes 1.20 cannot be built here; 1.34 takes its place")

# The chaos steps run the release build. It is copied, because `cargo install` moves its own out of the target directory.
chaos_member="$JEROBOAM_CACHE/jeroboam-release"
build_packages() { rm -f "$chaos_member" && scripts/package.sh && cp "$CARGO_TARGET_DIR/release/jeroboam" "$chaos_member"; }

upgrade() {
    local previous
    previous=$(scripts/build-previous.sh "$1") && chaos upgrade --previous "$previous"
}

on_openstack() (
    scripts/openstack.sh up neutron cinder heat glance nova barbican || exit
    export_from scripts/openstack.sh env
    cargo test --workspace --locked --test it real_cloud -- --show-output
)

lint_and_build
# The suite is long, so one run reports every failing step.
keep_going=yes
step "packages" build_packages
for method in deb image git; do step "installation from $method" scripts/test-install.sh "$method"; done
step "planted bugs" scripts/planted.sh
step "a member with fault points" scripts/faulty.sh
step "the developers' manual" scripts/doc.sh
step "two clients as published" scripts/clients.sh install "${clients[@]}"
# Kubernetes and OpenStack run only while they are needed, because they are never idle.
step "Kubernetes 1.20 (built once)" build_kubernetes
[ -x "$JEROBOAM_CACHE/kubernetes/programs/kubemark" ] || export JEROBOAM_KUBERNETES_VERSION=1.34
step "a Kubernetes for the tests" scripts/kubernetes.sh up built
all_tests() (export_from scripts/kubernetes.sh env && JEROBOAM_TEST_SWARM=1 scripts/run-tests.sh --skip real_cloud)
step "tests" all_tests
scripts/kubernetes.sh down
step "examples in the API docs" cargo test --workspace --doc --locked
step "the manual: links and quickstart" scripts/check-docs.sh
step "the web console in Chromium" scripts/test-console.sh pages keystone
step "metrics, alerts and traces" scripts/monitoring.sh
step "simulation: 200 seeds of the whole product" simulate whole --seeds 0..200
step "simulation: 1,000 seeds of power loss" simulate power --seeds 0..1000

for release in a3c8d5e bbea2ef; do step "upgrade from $release, rollback, upgrade" upgrade "$release"; done
export_from scripts/clients.sh env "${clients[@]}"
step "chaos on real members" chaos quick

testbed() { "$CARGO_TARGET_DIR/debug/chaos" --jeroboam "$chaos_member" "$@"; }
step "fault scenarios" testbed scenarios
step "combined faults: registers, 3 members" testbed faults --seeds 0..6
step "combined faults: ownership, 5 members" testbed faults --seeds 0..3 --members 5 --workload ownership

# Always the same cells, so that the result does not depend on luck; `make chaos` runs all of them.
step "crash matrix: 40 cells" "$CARGO_TARGET_DIR/debug/chaos" matrix --sample 40 --seed 40
# Last, because its services stay in Keystone's catalog.
step "tests on OpenStack" on_openstack
# Reuses the OpenStack of the previous step.
step "tempest, OpenTofu and Horizon" scripts/conformance.sh
# Uses the OpenTofu that the previous step installs.
step "import from Magnum" scripts/import-magnum.sh
summarize test-full
