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
# The campaigns run copies, which a build or a `cargo install` in the meantime cannot replace.
programs="$JEROBOAM_CACHE/chaos"
install -C -D -t "$programs" "$CARGO_TARGET_DIR"/release/{jeroboam,chaos}
# Only these two need it.
case " ${*:-matrix} " in *" matrix "* | *" authorities "*)
    scripts/faulty.sh
    install -C -t "$programs" "$CARGO_TARGET_DIR/debug/jeroboam-faulty"
    ;;
esac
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
    env $(scripts/kubernetes.sh env) "$programs/chaos" --jeroboam "$programs/jeroboam" "$@" || status=$?
    [ "$with_kubernetes" = no ] || scripts/kubernetes.sh down
    return "$status"
}
if [ $# -gt 0 ]; then chaos "$@"; exit; fi

# campaigns "NAME ARGUMENT…"…: runs all of them, one after the other, and adds a line for each to $results.
campaigns() {
    # A lane must not stop another lane's Kubernetes.
    local campaign words began status with_kubernetes=no
    for campaign in "$@"; do
        bold "$campaign"
        read -r -a words <<<"$campaign"
        began=$SECONDS status=0
        chaos "${words[@]}" || status=$?
        printf '%6d %7d  %s\n' "$status" $((SECONDS - began)) "$campaign" >>"$results"
    done
}
logs="$JEROBOAM_CACHE/logs"
results="$logs/chaos-results.log"
mkdir -p "$logs"
echo "status seconds  campaign" >"$results"

# These compare times with targets, so each has the machine to itself.
campaigns scale hang storm scenarios churn rolling failover

# The others mostly wait for leases and timeouts, so they run in three lanes. Only one lane may use the Docker Engine. The lanes form a
# pipeline, because background jobs would ignore Ctrl-C.
bold "the other campaigns; follow them in $logs/chaos-lane-*.log"
[ -n "$(scripts/kubernetes.sh env)" ] || with_kubernetes=yes
campaigns matrix clients containers volumes >"$logs/chaos-lane-docker.log" 2>&1 |
    campaigns "faults --seeds 0..100" "faults --seeds 100..150 --workload ownership" "faults --seeds 150..175 --members 5" \
        "faults --seeds 175..200 --members 5 --workload ownership" >"$logs/chaos-lane-faults.log" 2>&1 |
    campaigns calls race stacks authorities secrets durability membership linearizable balancer pairs >"$logs/chaos-lane-mocks.log" 2>&1
cat "$logs"/chaos-lane-*.log "$results"
# A violation (1) outranks an unknown verdict (2) or a crash of the harness, and those outrank a skipped campaign (77).
exit "$(awk 'NR > 1 {seen[$1 == 0 || $1 == 1 || $1 == 77 ? $1 : 2]} END {print 1 in seen ? 1 : 2 in seen ? 2 : 77 in seen ? 77 : 0}' "$results")"
