#!/bin/bash
# The first process of the node of `make helm`: starts Kubernetes, creates /ready, and then reaps orphans.
. scripts/helm/common.sh

real_node=127.0.0.1 address=192.0.2.1 pods=10.244.0.0/24

start() { "$@" >"/var/log/$1.log" 2>&1 & }

# Only the network's kernel settings are the node's own. The kubelet insists on some others, and is shown files with its values.
isolate() {
    local setting
    mount --bind /proc/sys /proc/sys
    mount --bind /proc/sys/net /proc/sys/net
    mount -o remount,bind,ro /proc/sys
    for setting in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1,keys/root_max{keys=1000000,bytes=25000000}}; do
        echo "${setting#*=}" >"/run/${setting##*/}"
        mount --bind "/run/${setting##*/}" "/proc/sys/${setting%=*}"
    done
    ln -s /dev/null /dev/kmsg
    ln -s /run /var/run
    mount --make-rshared /
    echo 'root:x:0:0::/root:/bin/bash' >/etc/passwd
    echo '127.0.0.1 localhost node' >/etc/hosts
    echo "nameserver $address" >/etc/resolv.conf
    tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
    # Service addresses need a route before kube-proxy's rules see them. Both ends of this link are in the node.
    ip link add eth0 up type veth peer name nowhere
    ip link set nowhere up
    ip address add "$address/24" dev eth0
    ip route add default dev eth0
}

start_control_plane() {
    start etcd --data-dir /var/lib/etcd --unsafe-no-fsync
    start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$address --service-cluster-ip-range=10.96.0.0/24 \
        --tls-cert-file=/pki/api.crt --tls-private-key-file=/pki/api.key --client-ca-file=/pki/ca.crt --authorization-mode=Node,RBAC \
        --service-account-issuer=test --service-account-key-file=/pki/accounts.pub --service-account-signing-key-file=/pki/accounts.key \
        --kubelet-client-certificate=/pki/to-kubelets.crt --kubelet-client-key=/pki/to-kubelets.key
    eventually 400 "the API server is not ready" kubectl get --raw /readyz
    # A starved kubelet must not make the controller evict the pods.
    start kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 --node-monitor-grace-period=5m
    start kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0
}

start_runtime() {
    local image
    mkdir -p /etc/cni/net.d /etc/containerd
    jq -n --arg pods $pods '{cniVersion: "0.4.0", name: "pods", plugins: [
        {type: "ptp", ipam: {type: "host-local", subnet: $pods, routes: [{dst: "0.0.0.0/0"}]}}
    ]}' >/etc/cni/net.d/pods.conflist
    cat >/etc/containerd/config.toml <<CONFIG
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/sandbox:1"
restrict_oom_score_adj = true
cni.bin_dir = "/opt/tools/lib/cni"
CONFIG
    start containerd
    eventually 60 "containerd does not respond" ctr version
    for image in /images/*.tar; do images import "$image"; done
}

start_node() {
    cat >/etc/kubelet.yaml <<CONFIG
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: /pki/ca.crt}}
clusterDNS: [$address]
clusterDomain: cluster.local
resolvConf: ""
protectKernelDefaults: true
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: 0
# The disk and the swap are the host's.
failSwapOn: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
CONFIG
    # With the cache, a pod's name leads to its previous address for up to 30 s, as in many real clusters.
    cat >/etc/Corefile <<CONFIG
cluster.local {
    kubernetes {
        kubeconfig $KUBECONFIG here
        ttl 30
    }
    cache 30
}
CONFIG
    start kubelet --config=/etc/kubelet.yaml --kubeconfig=/pki/kubelet.kubeconfig --hostname-override=$real_node
    start kube-proxy --kubeconfig="$KUBECONFIG" --hostname-override=$real_node --cluster-cidr=$pods --conntrack-max-per-core=0 --oom-score-adj=0
    start coredns -conf /etc/Corefile
    eventually 200 "the node is not ready" kubectl wait --for=condition=Ready "node/$real_node" --timeout=10s
    eventually 100 "DNS does not work" getent hosts kubernetes.default.svc.cluster.local
}

isolate
start_runtime
start_control_plane
start_node
touch /ready
wait
