
# The built-in pod network: a bridge on each node, and VXLAN between the nodes. It needs no container image and no change to Neutron's ports.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

overlay=jeroboam.vxlan

# A node's MAC address on the overlay is derived from its IP address, so nodes need not exchange it.
overlay_mac() {
    local octets
    IFS=. read -ra octets <<<"$1"
    printf '02:6a:%02x:%02x:%02x:%02x' "${octets[@]}"
}

node_interface() { ip -o -4 address show to "$ADDRESS" | awk '{sub(/@.*/, "", $2); print $2; exit}'; }

# masquerade PROGRAM POD-RANGE
masquerade() {
    local rule=(POSTROUTING -s "$2" ! -d "$2" -j MASQUERADE --random-fully)
    "$1" -w -t nat -C "${rule[@]}" 2>/dev/null || "$1" -w -t nat -A "${rule[@]}"
}

create_overlay() {
    local interface
    interface=$(node_interface)
    # The kernel subtracts the VXLAN header from the interface's MTU.
    [ -e "/sys/class/net/$overlay" ] ||
        ip link add "$overlay" address "$(overlay_mac "$ADDRESS")" type vxlan id 1 local "$ADDRESS" dev "$interface" dstport 8472 nolearning
    ip link set "$overlay" up
    masquerade iptables "$PODS"
    [ -z "${IPV6_PODS:-}" ] || masquerade ip6tables "$IPV6_PODS"
}

# set_overlay_addresses POD-RANGE IPV6-RANGE: the node's own packets to other nodes' pods come from these. IPv6 reserves a range's first.
set_overlay_addresses() {
    ip address replace "${1%/*}/32" dev "$overlay"
    [ -z "$2" ] || ip address replace "${2%/*}1/128" dev "$overlay" nodad
}

# configure_bridge POD-RANGE IPV6-RANGE: for this node.
configure_bridge() {
    local file=/etc/cni/net.d/10-jeroboam.conflist ranges
    ranges=$(printf '[{"subnet": "%s"}],' "$1" ${2:+"$2"})
    set_overlay_addresses "$@"
    ! grep -qsF "${ranges%,}" "$file" || return 0
    # A Node that is registered again gets another range, and the bridge would keep its old address.
    ip link delete cni0 2>/dev/null || true
    mkdir -p "${file%/*}"
    # Not by a rename, which containerd 1.6 does not notice.
    cat >"$file" <<CONFIG
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
    {"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true, "mtu": $(<"/sys/class/net/$overlay/mtu"),
     "ipam": {"type": "host-local", "dataDir": "/run/cni-ipam", "ranges": [${ranges%,}]}},
    {"type": "portmap", "capabilities": {"portMappings": true}}
]}
CONFIG
}

# route_to POD-RANGE NODE-ADDRESS IPV6-RANGE: the range's first address stands for the node on the overlay.
route_to() {
    local mac
    mac=$(overlay_mac "$2")
    bridge fdb replace "$mac" dev "$overlay" dst "$2"
    ip neighbour replace "${1%/*}" lladdr "$mac" dev "$overlay" nud permanent
    ip route replace "$1" via "${1%/*}" dev "$overlay" onlink
    [ -n "$3" ] || return 0
    ip neighbour replace "fe80::$2" lladdr "$mac" dev "$overlay" nud permanent
    ip route replace "$3" via "fe80::$2" dev "$overlay"
}

# A service: systemd restarts it when the watch ends.
sync_pod_routes() {
    create_overlay
    watch_pod_ranges
}

# The route of a removed node is replaced when its range is assigned again.
watch_pod_ranges() {
    local node ranges range ipv6 addresses
    local line='{.metadata.name}|{.spec.podCIDRs[*]}|{.status.addresses[?(@.type=="InternalIP")].address}{"\n"}'
    kubectl --kubeconfig /etc/kubernetes/kubelet.conf get nodes --watch -o "jsonpath=$line" | while IFS='|' read -r node ranges addresses; do
        read -r range ipv6 <<<"$ranges"
        [[ $range == */* ]] || continue
        if [ "$node" = "$(name)" ]; then
            configure_bridge "$range" "$ipv6"
        elif [ -n "$addresses" ]; then
            route_to "$range" "${addresses%% *}" "$ipv6"
        fi
    done
}
