
# Shows that this node runs pods, which its condition Ready does not. The pod is static, so the kubelet starts it whatever the cluster's
# admission policies say. Its image is that of the sandbox, which every pod needs.
# shellcheck shell=bash disable=SC2154,SC2034 # common.sh and the node's settings define and use these variables

failed_check=/run/jeroboam-failed-check

# is_running CONTAINER-NAME
is_running() {
    local id tasks
    tasks=$(ctr -n k8s.io tasks list) || return 1
    for id in $(ctr -n k8s.io containers list -q "labels.\"io.kubernetes.container.name\"==$1"); do
        ! grep -q "^$id .*RUNNING" <<<"$tasks" || return 0
    done
    return 1
}

# start_check_pod NAME HOST-NETWORK
start_check_pod() {
    local image
    image=$(containerd_settings | sed -nE "s/^ *sandbox(_image)? *= *['\"](.+)['\"].*/\2/p")
    [ -n "$image" ] || fail "containerd's configuration names no sandbox image"
    cat >"$folder/check.json" <<CONFIG
{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "$1", "namespace": "kube-system"},
 "spec": {"hostNetwork": $2, "terminationGracePeriodSeconds": 1, "priorityClassName": "system-node-critical", "priority": 2000001000,
          "containers": [{"name": "$1", "image": "${image%%$'\n'*}", "imagePullPolicy": "IfNotPresent"}]}}
CONFIG
    mkdir -p /etc/kubernetes/manifests
    mv "$folder/check.json" "/etc/kubernetes/manifests/$1.yaml"
}

remove_check_pods() { rm -f /etc/kubernetes/manifests/jeroboam-check*.yaml; }

# Prints the kubelet's last error about a check pod, without its wrappers and IDs.
check_pod_error() {
    journalctl -u kubelet -n 3000 -o cat | grep -a 'Error syncing pod.*jeroboam-check' | tail -n 1 |
        sed -E 's/ pod=.*//; s/.*(desc = |err=)//; s/[\"]|[0-9a-f]{64}//g' | grep . || echo "the kubelet has logged no error about it"
}

# await_check_pod SECONDS COMMAND…: removes the pods, and prints the cause if the command has not succeeded.
await_check_pod() {
    local await_pause=0.5 limit=$1 status=0
    shift
    (await "$limit" "its first pod" "$@") || status=$?
    remove_check_pods
    [ "$status" = 0 ] || check_pod_error
    return "$status"
}

# Prints this node's agents of the pod network that are not ready. Calico gives a pod its address even if its agent can route no packet.
unready_agents() {
    as_node get pods -A --field-selector "spec.nodeName=$(name)" -l 'k8s-app in (calico-node,cilium)' \
        -o 'jsonpath={range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}' | sed '/ True$/d; s/ .*//'
}

# The plugins of Calico and Cilium read a pod from the API. If an admission policy keeps it out of there, only a pod in the host's network
# can be shown. A kubelet tries to write a static pod to the API before it starts the containers.
runs_pod_of_chart() {
    local admitted agents
    if ! is_running jeroboam-check; then
        is_running jeroboam-check-host || return 1
        admitted=$(as_node -n kube-system get pods --field-selector "spec.nodeName=$(name)" -o name) || return 1
        [[ $admitted != */jeroboam-check-* ]] || return 1
    fi
    agents=$(unready_agents) && [ -z "$agents" ]
}

start_check_pods() {
    start_check_pod jeroboam-check false
    [ "$POD_NETWORK" = built-in ] || start_check_pod jeroboam-check-host true
}

# Prints the cause of a failure.
await_check_pods() {
    local cause agents
    [ "$POD_NETWORK" != built-in ] || { await_check_pod 180 is_running jeroboam-check; return; }
    # The node becomes ready before it has pulled all images of the pod network.
    ! cause=$(await_check_pod 600 runs_pod_of_chart) || return 0
    agents=$(unready_agents) || true
    echo "${agents:+the pod network is not ready in $agents; }$cause"
    return 1
}

# A worker that fails stops its kubelet. Otherwise it would attract workloads, and count as healthy. Only a reboot makes it try again.
check_pods() {
    local cause
    [ -n "${NODE_CHECKS:-}" ] || return 0
    start_check_pods
    ! cause=$(await_check_pods) || return 0
    systemctl stop kubelet
    echo "it became Ready, but runs no pod: $(shorten 300 <<<"$cause")" >"$failed_check"
    repeat_failed_check
}

repeat_failed_check() { [ ! -s "$failed_check" ] || fail "$(<"$failed_check")"; }
