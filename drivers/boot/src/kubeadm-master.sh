
# A master initializes the cluster or joins it. It keeps its address for the cluster's lifetime: after a rebuild or a replacement it takes the
# place of its predecessor in etcd or, as the only master, restarts from the etcd data on its volume.
# shellcheck shell=bash disable=SC2154,SC2034,SC2153 # common.sh and the node's settings define and use these variables

export KUBECONFIG="$folder/admin.conf"
pause=10

# Masters hold the CA's key, so they need no token.
credentials() { echo "client-certificate: $folder/admin.crt, client-key: $folder/admin.key"; }

kube() { kubectl --request-timeout 20s "$@"; }

# Applies a manifest that is part of these scripts. To validate it, kubectl would make a starting API server build its OpenAPI documents.
apply_own() { kube apply --server-side --validate=false -f -; }

api_is_ready() { kubectl --request-timeout 5s --server "https://$1:$API_PORT" get --raw /readyz; }

install_signer() {
    install -m 600 "$folder/ca.key" "$pki/ca.key"
    # The controller manager cannot sign with a file that has two CAs.
    signer "$folder/ca.crt" >"$pki/signer.crt"
    certify admin /O=system:masters/CN=master
    write_kubeconfig "$KUBECONFIG" "$ADDRESS:$API_PORT" "$(credentials)"
}

# derive_ca KEY PATH NAME: certificates with the same key and subject verify the same signatures, so masters share only the key.
derive_ca() {
    install -D -m 600 "$folder/$1" "$pki/$2.key"
    [ -s "$pki/$2.crt" ] || openssl req -x509 -new -key "$pki/$2.key" -subj "/CN=$3" -days 36500 -out "$pki/$2.crt" -extensions ca -config <(
        printf '%s\n' '[req]' distinguished_name=req '[ca]' basicConstraints=critical,CA:TRUE keyUsage=critical,keyCertSign subjectKeyIdentifier=hash
    )
}

install_keys() {
    install_signer
    derive_ca etcd.key etcd/ca etcd-ca
    derive_ca front-proxy.key front-proxy-ca front-proxy-ca
    install -m 600 "$folder/accounts.key" "$pki/sa.key"
    openssl pkey -in "$pki/sa.key" -pubout -out "$pki/sa.pub"
}

# kubernetes_version METADATA: the image decides the minor version, and the label kube_tag may select a patch release.
kubernetes_version() {
    local image wanted
    image=$(kubeadm version -o short)
    wanted=$(metadata_value kube_tag "$1")
    [[ ${wanted:=$image} == "${image%.*}".* ]] || fail "the label kube_tag is $wanted, but the image has Kubernetes $image"
    echo "$wanted"
}

# init_configuration METADATA
init_configuration() {
    local version node
    version=$(kubernetes_version "$1")
    node=$(registration "$1")
    cat <<CONFIG
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $ADDRESS, bindPort: $API_PORT}
# kubeadm always creates a token; issue_tokens creates the ones that workers use.
bootstrapTokens: [{ttl: 1m}]
# Newer releases of kubeadm give the API server only this time to start.
timeouts: {kubernetesAPICall: 4m}
$node
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
clusterName: $CLUSTER
kubernetesVersion: $version
controlPlaneEndpoint: $(endpoint)
imageRepository: ${REGISTRY:-registry.k8s.io}
encryptionAlgorithm: ECDSA-P256
networking: {podSubnet: $PODS, serviceSubnet: $SERVICES}
apiServer:
  certSANs: [127.0.0.1, localhost${BALANCER_OUTSIDE:+, $BALANCER_OUTSIDE}${OUTSIDE:+, $OUTSIDE}]
  extraArgs: [$API_ARGS {name: profiling, value: "false"}]
controllerManager:
  extraArgs: [$CONTROLLER_ARGS {name: cluster-signing-cert-file, value: $pki/signer.crt}]
scheduler:
  extraArgs: [$SCHEDULER_ARGS]
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: $(cgroup_driver)
failSwapOn: false
CONFIG
}

# Sets $peer to the address of another master whose API server, and so etcd's quorum, is up.
find_peer() {
    for peer in $MASTERS; do
        if [ "$peer" != "$ADDRESS" ] && api_is_ready "$peer" >/dev/null 2>&1; then return 0; fi
    done
    return 1
}

# remove_etcd_member PEER: removes the member with this node's address. Standard images have no etcdctl.
remove_etcd_member() {
    local members member='"ID":"([0-9]+)"[^}]*"https://'"${ADDRESS//./[.]}"':2380"'
    local request=(curl -sSf -m 20 --noproxy '*' --cacert "$pki/etcd/ca.crt" --cert "$pki/apiserver-etcd-client.crt"
        --key "$pki/apiserver-etcd-client.key")
    members=$("${request[@]}" "https://$1:2379/v3/cluster/member/list" -d '{}')
    [[ $members =~ $member ]] || return 0
    await 120 "etcd's quorum without this master" "${request[@]}" "https://$1:2379/v3/cluster/member/remove" -d "{\"ID\": \"${BASH_REMATCH[1]}\"}"
}

# join_masters METADATA
join_masters() {
    local peer
    await 1800 "the API server of another master" find_peer
    # The certificates have this master's addresses, which the cluster's shared configuration lacks.
    run_kubeadm init phase certs all --config "$folder/init.yaml"
    remove_etcd_member "$peer"
    # The other masters have a quorum, so the data of the predecessor is not needed.
    find /var/lib/etcd -mindepth 1 -delete
    kube --server "https://$peer:$API_PORT" delete node "$(name)" --ignore-not-found
    # kubeadm starts the version in the cluster's configuration, which an upgrade changes here.
    write_kubeconfig "$folder/peer.conf" "$peer:$API_PORT" "$(credentials)"
    sed '/^ *certSANs:/d' "$folder/init.yaml" >"$folder/shared.yaml"
    run_kubeadm init phase upload-config kubeadm --config "$folder/shared.yaml" --kubeconfig "$folder/peer.conf"
    {
        join_configuration "$1" "$peer:$API_PORT"
        echo "controlPlane: {localAPIEndpoint: {advertiseAddress: $ADDRESS, bindPort: $API_PORT}}"
    } >"$folder/kubeadm.yaml"
    run_kubeadm join --config "$folder/kubeadm.yaml"
}

# A Node's provider ID cannot change, so a replaced server registers again.
replace_stale_node() {
    local provider
    provider=$(kube get node "$(name)" -o 'jsonpath={.spec.providerID}')
    ! grep -qF "\"$provider\"" "$folder/init.yaml" || return 0
    kube delete node "$(name)"
    systemctl restart kubelet
    await 120 "the Node" kube get node "$(name)"
    run_kubeadm init phase mark-control-plane --config "$folder/init.yaml"
}

# initialize METADATA
initialize() {
    # An update has happened, so the cluster exists. Starting it empty would hide the loss.
    [ "$(metadata_value update_serial "$1")" = 0 ] || [ -d /var/lib/etcd/member ] || fail "the only master has lost its etcd data"
    run_kubeadm init --config "$folder/init.yaml" --skip-token-print
    replace_stale_node
}

# The last master of an upgrade updates kube-proxy and CoreDNS.
upgrade_kubeadm_addons() {
    local version versions proxy phase=all
    version=${VERSION:-$(sed -n 's/^kubernetesVersion: //p' "$folder/init.yaml")}
    versions=$(kube get nodes -l node-role.kubernetes.io/control-plane -o 'jsonpath={range .items[*]}{.status.nodeInfo.kubeletVersion}{"\n"}{end}')
    [ "$(sort -u <<<"$versions" | wc -l)" = 1 ] || return 0
    proxy=$(kube -n kube-system get daemonset kube-proxy --ignore-not-found -o 'jsonpath={..image}')
    # A pod network may stand in for kube-proxy.
    if [ -z "$proxy" ]; then
        has_older_dns || return 0
        phase=coredns
    fi
    [[ $proxy == *"$version" ]] || run_kubeadm init phase addon "$phase" --config "$folder/init.yaml" --kubeconfig "$KUBECONFIG"
}

has_older_dns() {
    local present wanted
    present=$(kube -n kube-system get deployment coredns --ignore-not-found -o 'jsonpath={..image}')
    wanted=$(kubeadm config images list --config "$folder/init.yaml" | grep coredns:)
    [ -n "$present" ] && ! printf '%s\n' "${wanted##*:}" "${present##*:}" | sort -CV
}

# The built-in pod network lists the nodes with the kubelet's credentials.
allow_listing_nodes() {
    # Even a write that changes nothing goes to the user's admission webhooks, which a new master cannot reach yet.
    ! kube get clusterrole,clusterrolebinding jeroboam:list-nodes >/dev/null 2>&1 || return 0
    apply_own <<CONFIG
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: "jeroboam:list-nodes"},
 rules: [{apiGroups: [""], resources: [nodes], verbs: [list, watch]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: "jeroboam:list-nodes"},
 subjects: [{kind: Group, name: "system:nodes"}], roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "jeroboam:list-nodes"}}
CONFIG
}

# start_control_plane METADATA
start_control_plane() {
    local addresses peer
    read -ra addresses <<<"$MASTERS"
    keep /var/lib/etcd
    mkdir -p /var/lib/etcd
    clean_up_master
    init_configuration "$1" >"$folder/init.yaml"
    [ -z "$KEYSTONE_AUTH" ] || write_keystone_auth_config
    if [ "$(metadata_value update_serial "$1")" != 0 ]; then
        if [ "${#addresses[@]}" = 1 ]; then initialize "$1"; else join_masters "$1"; fi
    elif [ "$NUMBER" = 0 ]; then
        if find_peer; then join_masters "$1"; else initialize "$1"; fi
    else
        # etcd admits one new member at a time.
        await 1800 "the previous master" api_is_ready "${addresses[NUMBER - 1]}"
        await 600 "the previous master" kube --server "https://${addresses[NUMBER - 1]}:$API_PORT" -n kube-system get daemonset kube-proxy
        join_masters "$1"
    fi
}

boot() {
    local metadata
    begin_boot
    install_keys
    if [ ! -e "$folder/joined" ]; then
        start_containerd
        start_control_plane "$metadata"
        touch "$folder/joined"
    fi
    await 300 "the API server" api_is_ready "$ADDRESS"
    [ "$POD_NETWORK" != built-in ] || allow_listing_nodes
    daemon tokens issue_tokens
    daemon renewal renew_expiring_certificates
    [ ! -s "$folder/addons" ] || daemon addons keep_addons
    finish_boot
    [ "$NUMBER $(metadata_value update_serial "$metadata")" != "0 0" ] || check_dns
    upgrade_kubeadm_addons
}
