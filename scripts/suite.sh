# shellcheck shell=bash
# Sourced by test.sh and test-full.sh: the services and the steps that both have.
. scripts/step.sh

scripts/install.sh
stop_docker=no
scripts/docker.sh started || stop_docker=yes
scripts/docker.sh up
stop_services() {
    scripts/openstack.sh down
    scripts/keystone.sh down
    scripts/kubernetes.sh down
    [ "$stop_docker" = no ] || scripts/docker.sh down
}
trap stop_services EXIT

# export_from COMMAND…: exports the NAME=VALUE words that it prints.
export_from() {
    local words
    read -r -d '' -a words < <("$@") || true
    [ "${#words[@]}" = 0 ] || export "${words[@]?}"
}

lint_and_build() {
    lint
    step "building" cargo build --workspace --bins --locked
    step "building the tests" cargo test --workspace --no-run --locked
    step "a Keystone for the tests" scripts/keystone.sh up
    export_from scripts/keystone.sh env
    step "what oslo.policy decides" scripts/vectors.sh check
}

simulate() { "$CARGO_TARGET_DIR/debug/simulate" "$@"; }

# A run that proved nothing (status 2), as on a busy machine, is repeated once. A run that found a violation is not.
chaos() {
    local command=("$CARGO_TARGET_DIR/debug/chaos" --jeroboam "${chaos_member:-$CARGO_TARGET_DIR/debug/jeroboam}" "$@")
    "${command[@]}" || { [ $? = 2 ] && echo "the verdict is unknown; running once more" && "${command[@]}"; }
}
