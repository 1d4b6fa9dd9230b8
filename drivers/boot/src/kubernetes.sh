
# A machine of Kubernetes, whatever its role: a kubelet over containerd, a network for pods, and kube-proxy. The masters sign a certificate for
# whoever brings the cluster's token. Its role says which `server` it asks.

services=10.254.0.0/16
kubelet=/var/lib/kubelet
pass=$kubelet/pki/kubelet-client-current.pem
proxy_flags=()
kubelet_flags=()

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

# start_kubelet ARGUMENTS…
start_kubelet() {
    local flags groups=cgroupfs names=/etc/resolv.conf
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
    kubeconfig bootstrap "$(server)" "token: \"$JOIN_TOKEN\""
    # Versions before 1.27 have to be told that it is no Docker Engine.
    flags=$(kubelet --help 2>&1)
    [[ $flags != *"--container-runtime string"* ]] || set -- --container-runtime=remote "$@"
    service kubelet "$(command -v kubelet)" "--config=$folder/kubelet.yaml" "--bootstrap-kubeconfig=$folder/bootstrap.kubeconfig" \
        "--kubeconfig=$kubelet/kubeconfig" --container-runtime-endpoint=unix:///run/containerd/containerd.sock "--hostname-override=$(name)" \
        "--node-ip=$ADDRESS" "${kubelet_flags[@]}" "$@"
    enrol
}

# Waits for a certificate of the present authority. In the midst of a rotation a master that has not followed yet may sign one of the former.
enrol() {
    await 1800 "the API server" curl -s -m 10 --noproxy '*' --cacert "$folder/ca.crt" "$(server)/version"
    for _ in $(seq 20); do
        # Not its kubeconfig: a kubelet writes that before it has asked anybody.
        await 600 "the certificate for this machine" test -s "$pass"
        ! is_current "$pass" || return 0
        rm -f "$kubelet/kubeconfig" "$kubelet"/pki/kubelet-client-*
        restart kubelet
        sleep 5
    done
    fail "the masters go on signing with a former authority"
}

# Whether the kubelet can ask the API server what a caller may do, whatever the answer.
is_heard() { [[ $(curl -sk -m 10 --noproxy '*' --cert "$pass" -o /dev/null -w '%{http_code}' https://127.0.0.1:10250/healthz) =~ 200|403 ]]; }

# Under another authority. Pods go on: they are containerd's.
rejoin() {
    enrol
    # It would go on for a while with the connections that it has made without a certificate.
    restart kubelet
    restart proxy
    restart flannel
    await 600 "the kubelet" is_heard
}

# Machines reach each other's pods over VXLAN. Says FLANNEL_SUBNET and FLANNEL_MTU of this one.
join_pods() {
    need flanneld
    mkdir -p /etc/kube-flannel
    echo "{\"Network\": \"$PODS\", \"Backend\": {\"Type\": \"vxlan\"}}" >/etc/kube-flannel/net-conf.json
    service flannel /usr/bin/env "NODE_NAME=$(name)" "$(command -v flanneld)" --kube-subnet-mgr "--kubeconfig-file=$kubelet/kubeconfig" --ip-masq "--iface=$ADDRESS"
    await 300 "flannel" test -s /run/flannel/subnet.env
    # shellcheck disable=SC1091 # flannel writes it
    . /run/flannel/subnet.env
}

# Pods of one machine are on a bridge.
start_network() {
    local FLANNEL_SUBNET='' FLANNEL_MTU=''
    join_pods
    mkdir -p /etc/cni/net.d
    cat >/etc/cni/net.d/10-jeroboam.conflist <<CONFIG
{"cniVersion": "0.3.1", "name": "pods", "plugins": [
    {"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true, "mtu": $FLANNEL_MTU,
     "ipam": {"type": "host-local", "subnet": "${FLANNEL_SUBNET%.*}.0/24"}},
    {"type": "portmap", "capabilities": {"portMappings": true}}
]}
CONFIG
}

# What the API server knows of this machine.
node() { curl -sf -m 10 --noproxy '*' --cacert "$folder/ca.crt" --cert "$pass" "$(server)/api/v1/nodes/$(name)"; }

is_ready() { [[ $(node | tr -d ' \n') == *'"type":"Ready","status":"True"'* ]]; }

# work ARGUMENTS…: the machine becomes a node, with these arguments for its kubelet.
work() {
    need containerd kubelet kube-proxy
    retire kubelet kube-proxy flanneld
    prepare_kernel
    start_containerd
    start_kubelet "$@"
    service proxy "$(command -v kube-proxy)" "--kubeconfig=$kubelet/kubeconfig" "--cluster-cidr=$PODS" "--hostname-override=$(name)" "${proxy_flags[@]}"
    watch_authorities
    # Any other network is brought by the cluster's users; until then its nodes are not ready.
    [ "$NETWORK_DRIVER" = flannel ] || return 0
    start_network
    await 600 "the node" is_ready
}
