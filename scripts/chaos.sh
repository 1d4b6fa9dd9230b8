#!/usr/bin/env bash
# Real members under a killer. Without arguments all campaigns in full, an hour or two; with arguments what they say (see --help).
. "$(dirname "$0")/env.sh"
scripts/install.sh
started_docker=no
scripts/docker.sh started || started_docker=yes
scripts/docker.sh up
with_clients=no with_kubernetes=no
finish() {
    [ "$with_clients" = no ] || scripts/keystone.sh down
    [ "$with_kubernetes" = no ] || scripts/kubernetes.sh down
    [ "$started_docker" = no ] || scripts/docker.sh down
}
trap finish EXIT
# The campaigns hold figures against targets, so they run optimised. Apart, so that the member has the features of the packaged one.
cargo_release build --release --locked --package jeroboam
cargo_release build --release --locked --package jepsen
# Only these two need it.
case " ${*:-matrix} " in *" matrix "* | *" authorities "*) scripts/faulty.sh ;; esac
# Only bays on this host need machines.
case " $* " in *" swarm "*) scripts/swarm-node.sh ;; *" local "*) scripts/kubernetes-node.sh ;; esac
# Only published clients need a Keystone, and themselves.
case " ${*:-clients} " in *" clients "*)
    # Among all campaigns, a client that cannot be had keeps no other one from running: `clients` says that it is missing.
    # shellcheck disable=SC2046 # names are words
    scripts/clients.sh install $(grep -oP -- '--only[ =]\K\S+' <<<"$*" || true) || [ $# = 0 ]
    scripts/keystone.sh up
    with_clients=yes
    # shellcheck disable=SC2046 # names and values are words
    export $(scripts/keystone.sh env) $(scripts/clients.sh env)
    ;;
esac
# A Kubernetes is always busy with itself, so it runs only during the campaigns that have pods.
chaos() {
    local status=0
    if [[ " $* " =~ \ (clients|kubernetes)\  ]] && [ -z "$(scripts/kubernetes.sh env)" ]; then
        with_kubernetes=yes
        scripts/kubernetes.sh up
    fi
    # shellcheck disable=SC2046 # names and values are words
    env $(scripts/kubernetes.sh env) "$CARGO_TARGET_DIR/release/chaos" --jeroboam "$CARGO_TARGET_DIR/release/jeroboam" "$@" || status=$?
    [ "$with_kubernetes" = no ] || scripts/kubernetes.sh down
    return "$status"
}
if [ $# -gt 0 ]; then chaos "$@"; exit; fi
status=0
for campaign in failover durability linearizable membership containers volumes race churn rolling hang storm scale balancer pairs clients stacks calls secrets authorities matrix; do
    bold "$campaign"
    chaos "$campaign" || status=$?
done
bold "scenarios and combined faults"
chaos scenarios || status=$?
chaos faults --seeds 0..100 || status=$?
chaos faults --seeds 100..150 --workload ownership || status=$?
chaos faults --seeds 150..175 --members 5 || status=$?
chaos faults --seeds 175..200 --members 5 --workload ownership || status=$?
exit "$status"
