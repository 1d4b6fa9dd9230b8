
# The successor of a master shows that it runs pods while its predecessor still serves. It cannot join yet, so its kubelet runs alone, with
# the image's unit and the cluster's options. drivers/openstack/src/boot/rehearsal.rs has the owner's side.
# shellcheck shell=bash disable=SC2154,SC2034 # common.sh and the node's settings define and use these variables

rehearsal_network=/etc/cni/net.d/10-jeroboam-rehearsal.conflist

# The plugins of the built-in pod network, on a bridge without an address or a route.
write_rehearsal_network() {
    mkdir -p "${rehearsal_network%/*}"
    cat >"$rehearsal_network" <<CONFIG
{"cniVersion": "0.4.0", "name": "rehearsal", "plugins": [
    {"type": "bridge", "bridge": "rehearsal0", "ipam": {"type": "host-local", "dataDir": "/run/cni-ipam", "subnet": "192.0.2.0/24"}},
    {"type": "portmap", "capabilities": {"portMappings": true}}
]}
CONFIG
}

# run_init_phase PHASE: kubeadm takes a CA without its key for an external one, and would demand all of a master's certificates.
run_init_phase() {
    # An adopted cluster has the other two. The real script writes them again.
    rm -f "$pki"/{ca.crt,front-proxy-ca.crt,etcd/ca.crt}
    run_kubeadm init phase "$1" --config "$folder/rehearsal.yaml"
    install_ca
}

# The last of two equal flags counts, and this file overrides the variables of kubeadm's drop-in.
start_kubelet_alone() {
    local file=/var/lib/kubelet/kubeadm-flags.env
    local flags='--enable-server=false --authentication-token-webhook=false --authorization-mode=AlwaysAllow --rotate-certificates=false'
    run_init_phase kubelet-start
    sed -i "s/\"\$/ $flags\"/" "$file"
    echo KUBELET_KUBECONFIG_ARGS= >>"$file"
    systemctl restart kubelet
}

has_no_sandbox() { [ -z "$(ctr -n k8s.io tasks list -q)" ]; }

end_rehearsal() {
    local await_pause=0.5
    await 120 "the end of its first pod" has_no_sandbox
    systemctl stop kubelet
    ip link delete rehearsal0 2>/dev/null || true
    rm -f "$rehearsal_network" /var/lib/kubelet/{config.yaml,kubeadm-flags.env}
}

boot() {
    local cause has_chart=true
    begin_boot
    start_containerd
    clean_up_master
    # This pulls the control plane's images, so the cluster also spends less time without this master.
    run_init_phase preflight
    # A chart brings its own plugins, once the node has joined.
    if [ "$POD_NETWORK" = built-in ]; then
        has_chart=false
        write_rehearsal_network
    fi
    start_check_pod jeroboam-check "$has_chart"
    start_kubelet_alone
    cause=$(await_check_pod 180 is_running jeroboam-check) || fail "it runs no pod: $(shorten 300 <<<"$cause")"
    end_rehearsal
}

# Takes the place of `up`. After a success, the join client asks for the script again. The owner deletes a successor that has failed.
rehearse() {
    [ $# = 0 ] || { "$@"; return; }
    : >"$folder/reason"
    if ! bash "$0" once >>"$log" 2>&1; then
        signal FAILURE "$(name): $(<"$folder/reason")"
        return 1
    fi
    # Without this report the owner sends the rehearsal again.
    signal POLL "$REHEARSED" >/dev/null
    touch "$folder/rehearsed"
    # The real script would keep these files.
    rm -f "$folder"/{setup,ca.crt,serving.pem,rehearsal.yaml,inherited}
    exec bash "$folder/join"
}
