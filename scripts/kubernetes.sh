#!/usr/bin/env bash
# A real Kubernetes 1.20 for the tests, on loopback: `kubernetes.sh up` builds it out of Debian's source package, if need be, and starts it with
# three hollow nodes (the real kubelet over containers that do nothing); `kubernetes.sh up built` builds nothing, and does without where something
# would have to be; `kubernetes.sh up kubelet` starts a real kubelet on Docker besides;
# `kubernetes.sh env` prints what the tests want to know; `kubernetes.sh down` stops what `up` started and no other. `kubernetes.sh stop PART`
# and `kubernetes.sh start PART` end one part (api, node-1 …) without warning, and bring it back.
# `kubernetes.sh programs` prints a folder with all that a machine of a bay needs.
# With JEROBOAM_KUBERNETES_VERSION=1.34 before it, each of these is about that version instead, which is not built but installed, and has one
# node: a real kubelet (scripts/kubernetes/later.sh).
. "$(dirname "$0")/env.sh"
. scripts/kubernetes/pki.sh

built=1.20
version="${JEROBOAM_KUBERNETES_VERSION:-$built}"
home="$JEROBOAM_CACHE/kubernetes"
port="${JEROBOAM_KUBERNETES_PORT:-16443}"
# Another version may run at the same time.
[ "$version" = "$built" ] || { home+="-$version" port="${JEROBOAM_KUBERNETES_PORT:-16463}"; }
programs="$home/programs"
run="$home/run"
pki="$run/pki"
store=$((port + 1000)) store_peers=$((port + 1001)) controller=$((port + 1010)) scheduler=$((port + 1011)) kubelet=$((port + 1012)) beat=$((port + 1013))
hollow="${JEROBOAM_KUBERNETES_NODES:-3}"
services=10.96.0.0/24 first_service=10.96.0.1
real_node=127.0.0.1
parts=(kube-apiserver kube-controller-manager kube-scheduler kubemark)
# The loops of old would answer anybody at a second port.
closed=(--port=0)
# A kubelet asks the cloud's metadata who it is, even where there is none.
export AWS_EC2_METADATA_DISABLED=true

ask() { curl -sf --max-time 5 --cacert "$pki/authority.crt" --cert "$pki/admin.crt" --key "$pki/admin.key" "https://127.0.0.1:$port$1"; }

pid_of() { cat "$run/$1.pid" 2>/dev/null || true; }

runs() { local pid; pid=$(pid_of "$1"); [ -n "$pid" ] && [ "$(cat "/proc/$pid/comm" 2>/dev/null | cut -c1-8)" = "$(cat "$run/$1.comm")" ]; }

# launch PART PROGRAM ARGUMENTS…: starts a part, unless it runs.
launch() {
    local part="$1" program="$2"
    shift 2
    runs "$part" 2>/dev/null && return 0
    setsid "$program" "$@" >"$run/log/$part" 2>&1 </dev/null &
    echo $! >"$run/$part.pid"
    basename "$program" | cut -c1-8 >"$run/$part.comm"
}

# await SECONDS WHAT COMMAND…: until the command succeeds.
await() {
    local seconds="$1" what="$2"
    shift 2
    for _ in $(seq $((seconds * 5))); do
        "$@" >/dev/null 2>&1 && return 0
        sleep 0.2
    done
    tail -n 3 "$run"/log/* >&2
    fail "$what did not come up within $seconds s; the logs are in $run/log"
}

is_ready() { ask "/api/v1/nodes/$1" | tr -d ' \n' | grep -q '"type":"Ready","status":"True"'; }

has_account() { ask /api/v1/namespaces/default/serviceaccounts/default | grep -q default-token; }

start_store() {
    local clients="http://127.0.0.1:$store" peers="http://127.0.0.1:$store_peers"
    launch store "$(command -v etcd)" --name store --data-dir "$run/store" --unsafe-no-fsync --initial-cluster "store=$peers" \
        --listen-client-urls "$clients" --advertise-client-urls "$clients" --listen-peer-urls "$peers" --initial-advertise-peer-urls "$peers"
    await 30 etcd curl -sf "$clients/health"
    # One write before the API server starts: so version 1 is older than all it remembers, and a test can be told 410.
    await 30 etcd curl -sf "$clients/v3/kv/put" -d '{"key": "YmVmb3Jl"}'
}

start_api() {
    local outward
    outward=$(hostname -I 2>/dev/null | awk '{print $1}')
    launch api "$programs/kube-apiserver" --etcd-servers="http://127.0.0.1:$store" --bind-address=127.0.0.1 --secure-port="$port" \
        --advertise-address="${outward:-192.0.2.1}" --service-cluster-ip-range="$services" --allow-privileged=true --profiling=false \
        --tls-cert-file="$pki/api.crt" --tls-private-key-file="$pki/api.key" --client-ca-file="$pki/authority.crt" \
        --authorization-mode=Node,RBAC --enable-admission-plugins=NodeRestriction \
        --service-account-issuer=https://kubernetes.default.svc --service-account-key-file="$pki/accounts.pub" \
        --service-account-signing-key-file="$pki/accounts.key" --kubelet-certificate-authority="$pki/authority.crt" \
        --kubelet-client-certificate="$pki/to-kubelets.crt" --kubelet-client-key="$pki/to-kubelets.key"
    await 120 "the API server" ask /readyz
}

# Two loops that the API server needs to be more than a store. A lost node is noticed after 20 s, not 40.
start_loops() {
    launch controller "$programs/kube-controller-manager" --kubeconfig="$pki/controller.kubeconfig" \
        --authentication-kubeconfig="$pki/controller.kubeconfig" --authorization-kubeconfig="$pki/controller.kubeconfig" \
        --bind-address=127.0.0.1 --secure-port="$controller" "${closed[@]}" --tls-cert-file="$pki/controller.crt" \
        --tls-private-key-file="$pki/controller.key" --leader-elect=false --use-service-account-credentials \
        --service-account-private-key-file="$pki/accounts.key" --root-ca-file="$pki/authority.crt" --node-monitor-period=2s --node-monitor-grace-period=20s
    launch scheduler "$programs/kube-scheduler" --kubeconfig="$pki/scheduler.kubeconfig" --authentication-kubeconfig="$pki/scheduler.kubeconfig" \
        --authorization-kubeconfig="$pki/scheduler.kubeconfig" --bind-address=127.0.0.1 --secure-port="$scheduler" "${closed[@]}" \
        --tls-cert-file="$pki/scheduler.crt" --tls-private-key-file="$pki/scheduler.key" --leader-elect=false
    await 60 "the default service account" has_account
}

# Hollow nodes are named after the loopback address at which they listen. One that crashes is started again, as a machine does with its
# kubelet: their fakes share maps without locks, and the pods of a dead node can never be deleted.
start_node() {
    TMPDIR="$run/tmp" launch "node-$1" bash -c 'for _ in {1..10}; do "$@"; sleep 1; done' hollow \
        "$programs/kubemark" --morph=kubelet --name="127.0.1.$1" --kubeconfig="$pki/node-$1.kubeconfig" \
        --kubelet-port="$kubelet" --kubelet-read-only-port=0 --docker="unix://$run/none.sock" --containerd="$run/none.sock"
}

# A kubelet changes how the whole machine goes about memory and panics; what it was before is kept for `down`.
prepare_kubelet() {
    scripts/docker.sh up
    scripts/kubernetes/images.sh
    [ -e "$run/has-kubelet" ] || /sbin/sysctl vm.overcommit_memory kernel.panic kernel.panic_on_oops >"$run/has-kubelet"
}

start_kubelet() {
    local socket=/var/run/docker.sock
    prepare_kubelet
    launch kubelet "$programs/kubelet" --kubeconfig="$pki/kubelet.kubeconfig" --hostname-override="$real_node" --address=127.0.0.1 --port="$kubelet" \
        --healthz-bind-address=127.0.0.1 --healthz-port="$beat" --read-only-port=0 --root-dir="$run/kubelet" --cert-dir="$run/kubelet/pki" \
        --client-ca-file="$pki/authority.crt" --tls-cert-file="$pki/kubelet.crt" --tls-private-key-file="$pki/kubelet.key" \
        --anonymous-auth=false --authorization-mode=Webhook --authentication-token-webhook=true \
        --container-runtime=docker --docker-endpoint="unix://$socket" --container-runtime-endpoint="unix://$run/shim.sock" \
        --experimental-dockershim-root-directory="$run/shim" --pod-infra-container-image=jeroboam-pause:1 --cgroup-driver=cgroupfs \
        --cgroups-per-qos=false --enforce-node-allocatable= --fail-swap-on=false --oom-score-adj=0 --make-iptables-util-chains=false \
        --volume-plugin-dir="$run/plugins" --image-gc-high-threshold=100 --eviction-hard= --node-status-update-frequency=4s
    await 120 "the kubelet" is_ready "$real_node"
}

# Twenty minutes at the most: a mirror that hangs holds nobody up for longer.
build() { timeout --foreground -k 10 1200 scripts/kubernetes/build.sh "$programs" "$@"; }

up() {
    local kubelet_too="${1:-}" wanted=("${parts[@]}") number
    [ "$hollow" != 0 ] || kubelet_too=kubelet
    [ -z "$kubelet_too" ] || wanted+=(kubelet)
    build "${wanted[@]}"
    mkdir -p "$run"/{log,tmp,store,kubelet,plugins}
    make_pki
    start_store
    start_api
    start_loops
    for number in $(seq "$hollow"); do start_node "$number"; done
    for number in $(seq "$hollow"); do await 90 "node $number" is_ready "127.0.1.$number"; done
    [ -z "$kubelet_too" ] || start_kubelet
}

# Why it cannot be started without building something first; nothing if it can.
missing() {
    local program
    for program in "${parts[@]}"; do
        [ -x "$programs/$program" ] || { echo "Kubernetes was never built on this machine; \`scripts/kubernetes.sh build\` builds it, once, and then it is used"; return; }
    done
}

# For who can do without: nothing is built, and what does not start in time is taken away again.
up_if_built() {
    local reason
    reason=$(missing)
    [ -z "$reason" ] || lack "$reason"
    if ! timeout --foreground -k 10 600 scripts/kubernetes.sh up; then
        down
        lack "Kubernetes did not start; to see why: scripts/kubernetes.sh up"
    fi
}

# end PART SIGNAL: with its process group, and wait for it.
end() {
    local pid
    runs "$1" 2>/dev/null || { rm -f "$run/$1.pid"; return 0; }
    pid=$(pid_of "$1")
    kill "-$2" -- "-$pid"
    for _ in $(seq 100); do [ -d "/proc/$pid" ] || break; sleep 0.1; done
    [ ! -d "/proc/$pid" ] || kill -KILL -- "-$pid" 2>/dev/null || true
    rm -f "$run/$1.pid"
}

remove_containers() { docker ps -aq --filter name=^k8s_ | xargs -r docker rm -f >/dev/null; }

down() {
    [ -d "$run" ] || return 0
    local part mount
    for part in "$run"/node-*.pid; do [ ! -e "$part" ] || end "$(basename "$part" .pid)" TERM; done
    for part in kubelet scheduler controller api store; do end "$part" TERM; done
    # What a kubelet made outlives it: containers, and what was mounted for them.
    if [ -e "$run/has-kubelet" ]; then
        as_root /sbin/sysctl -q -p "$run/has-kubelet"
        remove_containers
        awk -v folder="$run" 'index($2, folder "/") == 1 {print $2}' /proc/mounts | sort -r | while read -r mount; do as_root umount "$mount"; done
    fi
    rm -rf "$run"
}

[ "$version" = "$built" ] || . scripts/kubernetes/later.sh

case "${1:-} ${2:-}" in
    "up ") up ;;
    "up built") up_if_built ;;
    "up kubelet") up kubelet ;;
    "build ") build "${parts[@]}" ;;
    "programs ") build "${parts[@]}" kubelet kube-proxy >&2 && echo "$programs" ;;
    "env ")
        [ -e "$pki/admin.kubeconfig" ] || exit 0
        echo "JEROBOAM_TEST_KUBERNETES=$pki/admin.kubeconfig"
        [ ! -e "$run/has-kubelet" ] || echo "JEROBOAM_TEST_KUBELET=$real_node"
        ;;
    "stop api" | "stop node-"*) end "$2" KILL ;;
    "start api") start_api ;;
    "start node-"*) start_node "${2#node-}" ;;
    "down ") down ;;
    *) fail "usage: kubernetes.sh up [built | kubelet] | build | programs | env | stop PART | start PART | down" ;;
esac
