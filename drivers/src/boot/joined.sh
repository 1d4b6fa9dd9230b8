
# The parts of a node of the driver `openstack` that masters and workers share. The owner has rendered kubeadm's configuration, and nothing
# comes from the server's metadata. A function here replaces the one of the same name that serves Heat's nodes.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

signal() { bash "$folder/join" "$@"; }

server_metadata() { :; }

# These units never change, and systemd loads a new one by itself. A reload takes seconds while the node's pods start.
activate() {
    systemctl enable -q --no-reload "$1"
    systemctl restart --no-block "$1"
}

is_ready() { kubectl --kubeconfig /etc/kubernetes/kubelet.conf wait --for=condition=Ready "node/$(name)" --timeout=20s; }

begin_boot() {
    check_image
    prepare_host
    # kubeadm's configuration names this directory, in which an image may have patches.
    mkdir -p /etc/kubernetes/patches
}

finish_boot() {
    [ "$POD_NETWORK" != built-in ] || daemon network sync_pod_routes
    cp "$folder/ca.crt" "$folder/followed.crt"
    daemon rotation await_rotation
    await 900 "the node's kubelet or pod network" is_ready
}
