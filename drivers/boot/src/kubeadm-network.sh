
# The built-in pod network: a bridge on each node, and VXLAN between the nodes. It needs no container image and no change to Neutron's ports.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

overlay=jeroboam.vxlan

# A node's MAC address on the overlay is derived from its IP address, so nodes need not exchange it.
overlay_mac() {
    local octets
    IFS=. read -ra octets <<<"$1"
    printf '02:6a:%02x:%02x:%02x:%02x' "${octets[@]}"
}

create_overlay() {
    local interface masquerade=(POSTROUTING -s "$PODS" ! -d "$PODS" -j MASQUERADE --random-fully)
    interface=$(ip -o -4 address show to "$ADDRESS" | awk '{print $2; exit}')
    # The kernel subtracts the VXLAN header from the interface's MTU.
    [ -e "/sys/class/net/$overlay" ] ||
        ip link add "$overlay" address "$(overlay_mac "$ADDRESS")" type vxlan id 1 local "$ADDRESS" dev "$interface" dstport 8472 nolearning
    ip link set "$overlay" up
    iptables -w -t nat -C "${masquerade[@]}" 2>/dev/null || iptables -w -t nat -A "${masquerade[@]}"
}

# configure_bridge POD-RANGE: for this node.
configure_bridge() {
    local file=/etc/cni/net.d/10-jeroboam.conflist
    ip address replace "${1%/*}/32" dev "$overlay"
    ! grep -qsF "\"$1\"" "$file" || return 0
    # A Node that is registered again gets another range, and the bridge would keep its old address.
    ip link delete cni0 2>/dev/null || true
    mkdir -p "${file%/*}"
    # Not by a rename, which containerd 1.6 does not notice.
    cat >"$file" <<CONFIG
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
    {"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true, "mtu": $(<"/sys/class/net/$overlay/mtu"),
     "ipam": {"type": "host-local", "dataDir": "/run/cni-ipam", "subnet": "$1"}},
    {"type": "portmap", "capabilities": {"portMappings": true}}
]}
CONFIG
}

# route_to POD-RANGE NODE-ADDRESS: the range's first address stands for the node on the overlay.
route_to() {
    local mac
    mac=$(overlay_mac "$2")
    bridge fdb replace "$mac" dev "$overlay" dst "$2"
    ip neighbour replace "${1%/*}" lladdr "$mac" dev "$overlay" nud permanent
    ip route replace "$1" via "${1%/*}" dev "$overlay" onlink
}

# A service: systemd restarts it when the watch ends. The route of a removed node is replaced when its range is assigned again.
sync_pod_routes() {
    local node range address line='{.metadata.name} {.spec.podCIDR} {.status.addresses[?(@.type=="InternalIP")].address}{"\n"}'
    create_overlay
    kubectl --kubeconfig /etc/kubernetes/kubelet.conf get nodes --watch -o "jsonpath=$line" | while read -r node range address _; do
        [[ $range == */* ]] || continue
        if [ "$node" = "$(name)" ]; then configure_bridge "$range"; elif [ -n "$address" ]; then route_to "$range" "$address"; fi
    done
}
