# Sourced by boot.sh: two machines become one Kubernetes, of the version that kubernetes.sh has. A pod on one is reached from the other through a
# service, and again after both have lost their power.

api=6443
service=10.254.0.80

script() { cat common.sh kubernetes.sh "kubernetes-$1.sh"; }

furnish() {
    local programs
    programs=$(scripts/kubernetes.sh programs)
    shared+=(-v "$programs:/opt/kubernetes:ro")
    scripts/kubernetes/images.sh
    as_root docker save jeroboam-pause:1 jeroboam-test:1 >"$work/images.tar"
    mkdir -p "$1/etc/containerd"
    cat >"$1/etc/containerd/config.toml" <<'CONFIG'
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "jeroboam-pause:1"
restrict_oom_score_adj = true
cni.bin_dir = "/usr/lib/cni"
CONFIG
}

# ask PATH [JSON]: as somebody whose certificate the bay's authority has signed.
ask() {
    curl -sSf -m 10 --noproxy '*' --cacert "$work/old.crt" --cert "$work/old-client.crt" --key "$work/old-client.key" \
        ${2:+-H Content-Type:application/json -d "$2"} "https://$first:$api/api/v1/$1" | tr -d ' \n'
}

both_ready() { [ "$(ask nodes | grep -o '"type":"Ready","status":"True"' | wc -l)" = 2 ]; }

served() { [ "$(inside master curl -sf -m 2 "http://$service/hostname")" = web ]; }

publish() {
    inside minion ctr --namespace k8s.io images import /machine/images.tar
    soon "a pod is accepted" ask namespaces/default/pods '{"metadata": {"name": "web", "labels": {"app": "web"}}, "spec": {
        "nodeSelector": {"magnum.openstack.org/role": "worker"},
        "containers": [{"name": "web", "image": "jeroboam-test:1", "command": ["sh", "-c", "echo serving; exec httpd -f -h /etc"]}]}}'
    ask namespaces/default/services '{"metadata": {"name": "web"}, "spec": {
        "clusterIP": "'$service'", "selector": {"app": "web"}, "ports": [{"port": 80}]}}'
} >/dev/null

judge() {
    both_ready || fail "both nodes should be ready when their machines say so: $(ask nodes)"
    echo "boot: both nodes are Ready, of $(inside minion kubelet --version)"
    publish
    soon "the master reaches a pod on the minion through its service" served
    [ "$(ask namespaces/default/pods/web/log)" = serving ] || fail "the API server should get the log of a pod from its kubelet"
    echo "boot: a pod runs on the minion, and is reached through its service"
    as_root docker kill "$word-master" "$word-minion" >/dev/null
    as_root docker start "$word-master" "$word-minion" >/dev/null
    soon "the pod is reached again after a loss of power" served
    echo "boot: so it is after both machines have lost their power"
}
