# Sourced by boot.sh: two machines become one Kubernetes, of the version that kubernetes.sh has. A pod on one is reached from the other through a
# service, again under another authority, and again after both have lost their power.

api=6443
service=10.254.0.80
# The authorities by which the server is known, and of which its client is.
known=old client=old

script() { cat common.sh authorities.sh kubernetes.sh "kubernetes-$1.sh"; }

furnish() {
    local programs
    programs=$(scripts/kubernetes.sh programs)
    shared+=(-v "$programs:/opt/kubernetes:ro")
    scripts/kubernetes/images.sh
    as_root docker save jeroboam-pause:1 jeroboam-test:1 >"$work/images.tar"
    configure_containerd
}

# ask PATH [JSON]: as somebody whose certificate the bay's authority has signed.
ask() {
    curl -sS --fail-with-body -m 10 --noproxy '*' --cacert "$work/$known.crt" --cert "$work/$client-client.crt" --key "$work/$client-client.key" \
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

logged() { [ "$(ask namespaces/default/pods/web/log)" = serving ]; }

# bears TOKEN: whether the API server knows whose it is.
bears() { curl -sf -m 10 --noproxy '*' --cacert "$work/$known.crt" -H "Authorization: Bearer $1" -o /dev/null "https://$first:$api/api"; }

renew() {
    local token
    token=$(ask namespaces/default/serviceaccounts/default/token '{"spec": {}}' | grep -oP '"token":"\K[^"]+')
    ! client=new both_ready 2>/dev/null || fail "a stranger should not be heard"
    rotate both "$work/old.key" "$work/old.crt" "$work/new.crt"
    for client in old new; do both_ready || fail "a client of the $client authority should be heard, and find the server it knows"; done
    rotate new "$work/new.key" "$work/new.crt"
    known=new client=new
    soon "both nodes are ready under the new authority" both_ready
    ! client=old both_ready 2>/dev/null || fail "a client of the old authority should not be heard any more"
    bears "$token" || fail "the token of a service account should outlive the authority"
    served || fail "the pod should have gone on"
    soon "the kubelet gives the log of the pod again" logged
    echo "boot: both machines have another authority; the pod and the token of its account went on"
}

judge() {
    both_ready || fail "both nodes should be ready when their machines say so: $(ask nodes)"
    echo "boot: both nodes are Ready, of $(inside minion kubelet --version)"
    publish
    soon "the master reaches a pod on the minion through its service" served
    logged || fail "the API server should get the log of a pod from its kubelet"
    echo "boot: a pod runs on the minion, and is reached through its service"
    renew
    as_root docker kill "$word-master" "$word-minion" >/dev/null
    as_root docker start "$word-master" "$word-minion" >/dev/null
    soon "the pod is reached again after a loss of power" served
    echo "boot: it is reached again after both machines have lost their power"
}
