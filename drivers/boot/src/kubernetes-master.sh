
server() { echo "https://$ADDRESS:$API_PORT"; }

# Asks the API server of this very machine, as an administrator.
ask() {
    local path="$1"
    shift
    curl -s -m 20 --noproxy '*' --cacert "$folder/ca.crt" --cert "$folder/admin.crt" --key "$folder/admin.key" "$@" "https://127.0.0.1:$API_PORT$path"
}

is_up() { [ "$(ask /readyz)" = ok ]; }

# The store keeps to this machine; masters speak with each other by certificates that only they can have.
start_store() {
    local address number=0 all=()
    keep /var/lib/etcd
    certify etcd /CN=etcd "IP:$ADDRESS"
    for address in $MASTERS; do
        all+=("master-$number=https://$address:2380")
        number=$((number + 1))
    done
    if [ -n "$DISCOVERY_URL" ]; then all=("--discovery=$DISCOVERY_URL"); else all=("--initial-cluster=$(IFS=,; echo "${all[*]}")"); fi
    service etcd "$(command -v etcd)" "--name=master-$NUMBER" --data-dir=/var/lib/etcd "${all[@]}" "--initial-cluster-token=$CLUSTER" \
        --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379 \
        "--listen-peer-urls=https://$ADDRESS:2380" "--initial-advertise-peer-urls=https://$ADDRESS:2380" \
        "--peer-cert-file=$folder/etcd.crt" "--peer-key-file=$folder/etcd.key" "--peer-trusted-ca-file=$folder/ca.crt" \
        --peer-client-cert-auth --peer-cert-allowed-cn=etcd
}

start_api() {
    local names="IP:10.254.0.1,DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local"
    certify api /CN=kube-apiserver "$(reached_at),$names"
    certify admin /O=system:masters/CN=master
    echo "$JOIN_TOKEN,machine,machine,system:bootstrappers" >"$folder/tokens.csv"
    openssl pkey -in "$folder/accounts.key" -pubout -out "$folder/accounts.pub"
    service api "$(command -v kube-apiserver)" --etcd-servers=http://127.0.0.1:2379 "--secure-port=$API_PORT" "--advertise-address=$ADDRESS" \
        "--service-cluster-ip-range=$services" --allow-privileged=true --profiling=false --authorization-mode=Node,RBAC \
        --enable-admission-plugins=NodeRestriction "--client-ca-file=$folder/ca.crt" "--token-auth-file=$folder/tokens.csv" \
        "--tls-cert-file=$folder/api.crt" "--tls-private-key-file=$folder/api.key" \
        "--kubelet-client-certificate=$folder/admin.crt" "--kubelet-client-key=$folder/admin.key" --kubelet-preferred-address-types=InternalIP \
        --service-account-issuer=https://kubernetes.default.svc "--service-account-key-file=$folder/accounts.pub" \
        "--service-account-signing-key-file=$folder/accounts.key"
    await 1800 "the API server, or most of the masters' stores," is_up
}

# start_loop NAME PROGRAM ARGUMENTS…: one that asks the API server and acts by what it says.
start_loop() {
    local name="$1" program="$2"
    shift 2
    certify "$name" "/CN=system:$program"
    kubeconfig "$name" "$(server)" "client-certificate: $folder/$name.crt, client-key: $folder/$name.key"
    service "$name" "$(command -v "$program")" "--kubeconfig=$folder/$name.kubeconfig" "--authentication-kubeconfig=$folder/$name.kubeconfig" \
        "--authorization-kubeconfig=$folder/$name.kubeconfig" "$@"
}

# grant NAME GROUP ROLE: to everybody in a group.
grant() {
    local api=rbac.authorization.k8s.io status
    status=$(ask "/apis/$api/v1/clusterrolebindings" -o /dev/null -w '%{http_code}' -H 'Content-Type: application/json' -d "{
        \"apiVersion\": \"$api/v1\", \"kind\": \"ClusterRoleBinding\", \"metadata\": {\"name\": \"jeroboam:$1\"},
        \"subjects\": [{\"apiGroup\": \"$api\", \"kind\": \"Group\", \"name\": \"$2\"}],
        \"roleRef\": {\"apiGroup\": \"$api\", \"kind\": \"ClusterRole\", \"name\": \"$3\"}}")
    # 409: it was granted before.
    [ "$status" = 201 ] || [ "$status" = 409 ] || fail "the API server answered $status when nodes were to be given their rights"
}

# It signs for nodes, and tells pods whom to trust.
start_controller() {
    signer "$folder/ca.crt" >"$folder/signer.crt"
    start_loop controller kube-controller-manager --use-service-account-credentials "--service-account-private-key-file=$folder/accounts.key" \
        "--root-ca-file=$folder/ca.crt" "--cluster-signing-cert-file=$folder/signer.crt" "--cluster-signing-key-file=$folder/ca.key" \
        --allocate-node-cidrs "--cluster-cidr=$PODS" "--service-cluster-ip-range=$services" --node-cidr-mask-size=24
}

start_control_plane() {
    start_store
    start_api
    start_controller
    start_loop scheduler kube-scheduler
}

# Whether the API server asks its clients for as many authorities as are to be trusted.
trusts_all() {
    local asked
    asked=$(timeout 10 openssl s_client -connect "127.0.0.1:$API_PORT" </dev/null | sed -n '/^Acceptable client/,/^---/p' | grep -c 'CN *=')
    [ "$asked" = "$(grep -c 'BEGIN CERTIFICATE' "$folder/ca.crt")" ]
}

# A further authority the API server reads by itself, so its clients notice nothing. Under another one it is started anew, because nothing else
# ends the connections of those who are not trusted any more.
recertify() {
    if same_signer; then
        start_controller
        await 300 "the API server's trust in both authorities" trusts_all
    else
        start_control_plane
        rejoin
    fi
}

boot() {
    local signing=system:certificates.k8s.io:certificatesigningrequests
    [ -z "${NEEDS_KUBEADM:-}" ] || fail "$NEEDS_KUBEADM needs an image with kubeadm and without the program kube-proxy"
    need etcd kube-apiserver kube-controller-manager kube-scheduler
    retire etcd kube-apiserver kube-controller-manager kube-scheduler
    # Stacks of former times have no key of their own for the tokens of service accounts.
    hold accounts.key <"$folder/ca.key"
    adopt "$(metadata || true)"
    start_control_plane
    grant join system:bootstrappers system:node-bootstrapper
    grant approve system:bootstrappers "$signing:nodeclient"
    grant renew system:nodes "$signing:selfnodeclient"
    grant proxy system:nodes system:node-proxier
    work --register-with-taints=node-role.kubernetes.io/control-plane=:NoSchedule
}
