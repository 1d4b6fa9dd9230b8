
# A kubeadm node that is a container of one of kind's node images. It has systemd, but no kernel of its own and no cloud. A function here
# replaces the one of the same name that serves Heat's nodes. The provisioner calls those at the end.
# shellcheck shell=bash disable=SC2154,SC2153,SC2034 # common.sh and the node's settings define and use these variables

ADDRESS=$(hostname -i | cut -d ' ' -f 1)
MASTERS=$ADDRESS
pause=2

name() { hostname; }

# By name, because a container may have another address at its next start.
endpoint() { echo "$MASTER:$API_PORT"; }

metadata() { cat "$folder/told" 2>/dev/null; }

server_metadata() { echo '{"jeroboam.update_serial": "0"}'; }

signal() { echo "$1 $2" >"$folder/said.$SIGNAL_TOKEN"; }

# Runs at each start of the container, before the image's entrypoint.
prepare_init() {
    rm -f "$folder/said.boot"
    confine
    # Lowering a process's OOM score takes CAP_SYS_RESOURCE, which nodes do not get.
    sed -i 's/restrict_oom_score_adj = false/restrict_oom_score_adj = true/' /etc/containerd/config.toml
    mkdir -p /etc/systemd/system/multi-user.target.wants
    printf '%s\n' '[Unit]' 'Description=Boots this node of a Jeroboam cluster' '[Service]' 'ExecStart=/bin/bash /run/boot' \
        >/etc/systemd/system/jeroboam-boot.service
    ln -sf ../jeroboam-boot.service /etc/systemd/system/multi-user.target.wants/
}

prepare() { need curl openssl iptables systemctl; }

prepare_host() {
    echo 1 >/proc/sys/net/ipv4/ip_forward
    install_ca
    mkdir -p /etc/kubernetes/patches
    # The entrypoint has prepared this cgroup. The disk is the host's: a full one must not evict pods or delete the image's own images.
    cat >/etc/kubernetes/patches/kubeletconfiguration+merge.json <<CONFIG
{"cgroupRoot": "/kubelet", "failCgroupV1": false, "imageGCHighThresholdPercent": 100,
 "evictionHard": {"nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%"}}
CONFIG
}

# The preflight checks would judge the host, and pull images that the node has under another tag.
registration() {
    cat <<CONFIG
nodeRegistration:
  name: $(name)
  criSocket: unix:///run/containerd/containerd.sock
  kubeletExtraArgs: [{name: node-ip, value: "$ADDRESS"}]
patches: {directory: /etc/kubernetes/patches}
skipPhases: [preflight]
CONFIG
}

initialize() {
    # The size of the connection tracking table is the host's setting.
    printf '%s\n' --- 'apiVersion: kubeproxy.config.k8s.io/v1alpha1' 'kind: KubeProxyConfiguration' 'conntrack: {maxPerCore: 0}' >>"$folder/init.yaml"
    # The entrypoint puts a new address into this file, and issues the API server's certificate from it again.
    [ -L "$folder/init.yaml" ] || { mv "$folder/init.yaml" /kind/kubeadm.conf && ln -s /kind/kubeadm.conf "$folder/init.yaml"; }
    run_kubeadm init --config "$folder/init.yaml" --skip-token-print
    # It does not expire, because workers also need it for a CA rotation.
    run_kubeadm token create --ttl 0 --kubeconfig "$KUBECONFIG" | tail -n 1 | tr -d . >"$folder/token"
}

issue_tokens() { sleep infinity; }

# All nodes are on one bridge, so routes replace the overlay.
create_overlay() {
    local masquerade=(POSTROUTING -s "$PODS" ! -d "$PODS" -j MASQUERADE)
    iptables -w -t nat -C "${masquerade[@]}" 2>/dev/null || iptables -w -t nat -A "${masquerade[@]}"
}

route_to() { ip route replace "$1" via "$2"; }

# These images have the plugin ptp instead of bridge.
configure_bridge() {
    local file=/etc/cni/net.d/10-jeroboam.conflist
    ! grep -qsF "\"$1\"" "$file" || return 0
    mkdir -p "${file%/*}"
    cat >"$file" <<CONFIG
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
    {"type": "ptp", "mtu": $(</sys/class/net/eth0/mtu),
     "ipam": {"type": "host-local", "dataDir": "/run/cni-ipam", "subnet": "$1", "routes": [{"dst": "0.0.0.0/0"}]}},
    {"type": "portmap", "capabilities": {"portMappings": true}}
]}
CONFIG
}

# said TOKEN: prints the node's signal under this token. Until there is one, $TOLD becomes the node's metadata.
said() {
    cat "$folder/said.$1" 2>/dev/null && return
    [ -z "$TOLD" ] || { echo "$TOLD" >"$folder/told.$$" && mv "$folder/told.$$" "$folder/told"; }
}

# Prints the workers' token once there is one, or else the failure of the boot.
join_token() { if [ -e "$folder/joined" ]; then echo "SUCCESS $(<"$folder/token")"; else grep -s ^FAILURE "$folder/said.boot"; fi; }

# keep_nodes NAME…: deletes all other Nodes.
keep_nodes() {
    local known node
    known=$(kube get nodes -o 'jsonpath={.items[*].metadata.name}') || return
    for node in $known; do
        [[ " $* " == *" $node "* ]] || kube delete node "$node" --ignore-not-found >/dev/null || return
    done
    echo SUCCESS
}
