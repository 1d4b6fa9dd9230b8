
# The parts of a node of the driver `openstack` that masters and workers share. The owner has rendered kubeadm's configuration, and nothing
# comes from the server's metadata. A function here replaces the one of the same name that serves Heat's nodes.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

signal() { if [ "$1" = FAILURE ]; then report_failure "$2"; else bash "$folder/join" "$@"; fi; }

server_metadata() { :; }

# The owner has checked kubeadm's version before it sent this script.
check_image() { need kubeadm kubelet kubectl containerd ctr ip bridge; }

# The successor of an adopted master keeps its name.
name() { if [ -n "${NODE_NAME:-}" ]; then printf %s "$NODE_NAME"; else printf '%s-%06d' "$PREFIX" "$NUMBER"; fi; }

# The files that the nodes of an adopted cluster have from its old driver.
install_inherited_files() {
    local mode path content
    [ -s "$folder/inherited" ] || return 0
    while read -r mode path content; do
        base64 -d <<<"$content" >"$folder/inherited.new"
        install -D -m "$mode" "$folder/inherited.new" "$path"
    done <"$folder/inherited"
    if grep -q ' /etc/containerd/certs.d/.*/hosts.toml ' "$folder/inherited"; then enable_registry_hosts; fi
}

# These units never change, and systemd loads a new one by itself. A reload takes seconds while the node's pods start.
activate() {
    systemctl enable -q --no-reload "$1"
    systemctl restart --no-block "$1"
}

is_ready() { kubectl --kubeconfig /etc/kubernetes/kubelet.conf wait --for=condition=Ready "node/$(name)" --timeout=20s; }

# Daemons wait for things too, and have no heartbeat.
note_step() { [ -z "${heartbeat:-}" ] || echo "$1" >"$folder/step"; }

# Reports the current step once a minute until this process ends, so that the owner can tell a slow node from a dead one.
start_heartbeat() {
    echo "its first step" >"$folder/step"
    while sleep 60; do signal POLL "$(grep . "$folder/step" || echo "its next step")" >/dev/null || true; done &
    heartbeat=$!
    trap 'kill "$heartbeat" || true' EXIT
}

has_address() { [ -n "$(ip -o address show to "$1")" ]; }

prepare_ipv6() {
    local advertisements file=/etc/sysctl.d/99-jeroboam-ipv6.conf
    need ip6tables
    advertisements=net/ipv6/conf/$(node_interface)/accept_ra
    {
        # With 1, a kernel that forwards would drop its default route and let its address expire. With 0, a daemon handles them.
        [ "$(<"/proc/sys/$advertisements")" = 0 ] || echo "$advertisements = 2"
        printf '%s = 1\n' net.ipv6.conf.{all,default}.forwarding net.bridge.bridge-nf-call-ip6tables
    } >"$file"
    sysctl -q -p "$file"
    [ -z "$IPV6_ADDRESS" ] || await 120 "the port's address $IPV6_ADDRESS, which the image must configure," has_address "$IPV6_ADDRESS"
}

# Whether this is the first attempt since a reboot that has interrupted the boot.
was_rebooted() { [ -n "$previous_boot" ] && [ "$previous_boot" != "$(</proc/sys/kernel/random/boot_id)" ]; }

begin_boot() {
    previous_boot=$(cat "$folder/boot-id" 2>/dev/null || true)
    cat /proc/sys/kernel/random/boot_id >"$folder/boot-id"
    # Someone may have repaired the node since the last attempt.
    [ -z "$previous_boot" ] || forget_containerd_settings
    # The next attempt would keep files that a power cut has truncated.
    sync "$folder" "$folder"/*
    start_heartbeat
    check_image
    configure_containerd
    prepare_host
    install_inherited_files
    [ -z "$IPV6_PODS" ] || prepare_ipv6
}

finish_boot() {
    local was_ready=true
    cp "$folder/ca.crt" "$folder/followed.crt"
    # The service's start would compete with the pod network's. A node that stays unready still needs it.
    is_ready &>/dev/null || was_ready=false
    daemon rotation await_rotation
    "$was_ready" || await 900 "the node's kubelet or pod network" is_ready
}
