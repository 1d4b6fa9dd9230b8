
# A machine of Kubernetes, whatever its role: a kubelet over containerd, a network for pods, and kube-proxy. The masters sign a certificate for
# whoever brings the cluster's token.

services=10.254.0.0/16
kubelet=/var/lib/kubelet

# kubeconfig NAME SERVER USER: for whoever asks the API server.
kubeconfig() {
    cat >"$folder/$1.kubeconfig" <<CONFIG
apiVersion: v1
kind: Config
current-context: here
clusters:
- {name: here, cluster: {server: "$2", certificate-authority: $folder/ca.crt}}
contexts:
- {name: here, context: {cluster: here, user: me}}
users:
- {name: me, user: {$3}}
CONFIG
}

prepare_kernel() {
    printf '%s\n' overlay br_netfilter vxlan >/etc/modules-load.d/jeroboam.conf
    printf '%s = 1\n' net.ipv4.ip_forward net.bridge.bridge-nf-call-iptables >/etc/sysctl.d/99-jeroboam.conf
    modprobe -a overlay br_netfilter vxlan
    sysctl -q -p /etc/sysctl.d/99-jeroboam.conf
}

start_containerd() {
    retire containerd
    keep /var/lib/containerd
    mkdir -p /etc/systemd/system/containerd.service.d
    printf '[Service]\nEnvironmentFile=-%s\n' "$folder/proxy" >/etc/systemd/system/containerd.service.d/jeroboam.conf
    systemctl daemon-reload
    systemctl enable -q --now containerd
}

# start_kubelet SERVER ARGUMENTS…
start_kubelet() {
    local server="$1" flags groups=cgroupfs names=/etc/resolv.conf
    shift
    [[ $(containerd config dump) != *"SystemdCgroup = true"* ]] || groups=systemd
    # What stands in the usual place then is of no use inside a pod.
    [ ! -e /run/systemd/resolve/resolv.conf ] || names=/run/systemd/resolve/resolv.conf
    cat >"$folder/kubelet.yaml" <<CONFIG
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: false}, webhook: {enabled: true}, x509: {clientCAFile: $folder/ca.crt}}
authorization: {mode: Webhook}
cgroupDriver: $groups
resolvConf: $names
rotateCertificates: true
failSwapOn: false
CONFIG
    kubeconfig bootstrap "$server" "token: \"$JOIN_TOKEN\""
    # Versions before 1.27 have to be told that it is no Docker Engine.
    flags=$(kubelet --help 2>&1)
    [[ $flags != *"--container-runtime string"* ]] || set -- --container-runtime=remote "$@"
    service kubelet "$(command -v kubelet)" "--config=$folder/kubelet.yaml" "--bootstrap-kubeconfig=$folder/bootstrap.kubeconfig" \
        "--kubeconfig=$kubelet/kubeconfig" --container-runtime-endpoint=unix:///run/containerd/containerd.sock "--hostname-override=$(name)" \
        "--node-ip=$ADDRESS" "$@"
    # Not its kubeconfig: a kubelet writes that before it has asked anybody.
    await 1800 "the API server, or its certificate for this machine," test -s "$kubelet/pki/kubelet-client-current.pem"
}

# Pods of one machine are on a bridge, machines reach each other's over VXLAN.
start_network() {
    local FLANNEL_SUBNET='' FLANNEL_MTU=''
    mkdir -p /etc/kube-flannel /etc/cni/net.d
    echo "{\"Network\": \"$PODS\", \"Backend\": {\"Type\": \"vxlan\"}}" >/etc/kube-flannel/net-conf.json
    service flannel /usr/bin/env "NODE_NAME=$(name)" "$(command -v flanneld)" --kube-subnet-mgr "--kubeconfig-file=$kubelet/kubeconfig" --ip-masq "--iface=$ADDRESS"
    await 300 "flannel" test -s /run/flannel/subnet.env
    # shellcheck disable=SC1091 # flannel writes it
    . /run/flannel/subnet.env
    cat >/etc/cni/net.d/10-jeroboam.conflist <<CONFIG
{"cniVersion": "0.3.1", "name": "pods", "plugins": [
    {"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true, "mtu": $FLANNEL_MTU,
     "ipam": {"type": "host-local", "subnet": "${FLANNEL_SUBNET%.*}.0/24"}},
    {"type": "portmap", "capabilities": {"portMappings": true}}
]}
CONFIG
}

is_ready() {
    local node
    node=$(curl -sf --noproxy '*' --cacert "$folder/ca.crt" --cert "$kubelet/pki/kubelet-client-current.pem" "$1/api/v1/nodes/$(name)" | tr -d ' \n')
    [[ $node == *'"type":"Ready","status":"True"'* ]]
}

# work_for SERVER ARGUMENTS…: the machine becomes a node of this API server's cluster.
work_for() {
    local server="$1"
    need containerd kubelet kube-proxy
    retire kubelet kube-proxy flanneld
    [ "$NETWORK_DRIVER" != flannel ] || need flanneld
    prepare_kernel
    start_containerd
    start_kubelet "$@"
    service proxy "$(command -v kube-proxy)" "--kubeconfig=$kubelet/kubeconfig" "--cluster-cidr=$PODS" "--hostname-override=$(name)"
    # Any other network is brought by the cluster's users; until then its nodes are not ready.
    [ "$NETWORK_DRIVER" = flannel ] || return 0
    start_network
    await 600 "the node" is_ready "$server"
}
