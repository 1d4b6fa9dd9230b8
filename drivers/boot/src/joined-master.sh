
# A master of the driver `openstack`. The owner lets one master boot at a time, and sets $START: `init` for the first, `join` for the others
# and their successors, `restore` for the successor of an only master, whose etcd data is on its volume, and `snapshot` for the first
# master of a restore. Only the founders of a wake-up boot together, all with `snapshot`.
# shellcheck shell=bash disable=SC2154,SC2153,SC2034 # common.sh and the node's settings define and use these variables

# ask_api PATH: asks this master's API server. Starting kubectl for each attempt would slow that server's start.
ask_api() {
    curl -sS -m 5 --noproxy '*' --cacert "$pki/ca.crt" --cert "$folder/admin.crt" --key "$folder/admin.key" "https://$ADDRESS:$API_PORT$1"
}

# A service: a new trust arrives in a Secret. systemd restarts it when the watch ends.
follow() {
    local trust
    [ -s /etc/openstack/cloud.conf ] || entrust "$TRUST"
    kubectl -n kube-system get secrets --field-selector metadata.name=jeroboam-trust --watch -o 'jsonpath={.data.trust}{"\n"}' |
        while read -r trust; do entrust "$(base64 -d <<<"$trust")"; done
}

# The group of the short-lived credentials with the role viewer. kubeadm has bound that of the administrators.
bind_viewers() {
    local subjects='subjects: [{kind: Group, name: "jeroboam:viewers"}]' role='roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole'
    ! kube get clusterrolebindings jeroboam:view jeroboam:view-nodes >/dev/null 2>&1 || return 0
    apply_own <<CONFIG
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: "jeroboam:view-nodes"},
 rules: [{apiGroups: [""], resources: [nodes, persistentvolumes], verbs: [get, list, watch]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: "jeroboam:view-nodes"}, $subjects,
 $role, name: "jeroboam:view-nodes"}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: "jeroboam:view"}, $subjects, $role, name: view}}
CONFIG
}

# A service: a change or an upgrade puts the add-ons' manifest into a Secret. systemd restarts it when the watch ends.
follow_settings() {
    local manifest
    bind_viewers || return 1
    kubectl -n kube-system get secrets --field-selector metadata.name=jeroboam-addons --watch -o 'jsonpath={.data.manifest}{"\n"}' |
        while read -r manifest; do
            manifest=$(base64 -d <<<"$manifest") || continue
            [ "$manifest" != "$(cat "$folder/addons" 2>/dev/null)" ] || continue
            replace addons <<<"$manifest"
            [ -e /etc/systemd/system/jeroboam-trusts.service ] || daemon trusts follow
            [ -e /etc/systemd/system/jeroboam-addons.service ] || daemon addons keep_addons
        done
}

# The autoscaler's client of the members. Its first line changes with the CA and the year, so that the certificate is then replaced.
addon_grpc_config() {
    cat >"$conf" <<CONFIG
#$(date -u +%Y) $(signer "$folder/ca.crt" | sha256sum)
address: "$(sed -n 's/^grpc //p' "$folder/addons")"
cert: /etc/config/autoscaler.crt
key: /etc/config/autoscaler.key
cacert: /etc/config/ca.crt
grpc_timeout: 20s
CONFIG
}

addon_grpc_files() {
    rm -f "$folder/autoscaler.crt"
    certify autoscaler "/CN=autoscaler:$CLUSTER" && is_current "$folder/autoscaler.crt" || return 1
    vouchers >"$addon_state/ca.crt"
    files+=("$folder"/autoscaler.{crt,key} "$addon_state/ca.crt")
}

# The owner does this (drivers/openstack/src/kubernetes/restarts.rs).
restart_system_pods() { :; }

# etcd before 3.5.24 may have stored a voter as a learner, and 3.6 then refuses to join. An update stores each voter's record again.
rewrite_etcd_voters() {
    local members voter='"ID":"([0-9]+)","name":"[^"]*",("peerURLs":[^]]*]),"clientURLs":[^]]*][}](.*)' affected='"etcdserver":"3[.]5[.]2[0-3]"'
    local request=(curl -sSf -m 20 --noproxy '*' --cacert "$pki/etcd/ca.crt" --cert "$pki/apiserver-etcd-client.crt"
        --key "$pki/apiserver-etcd-client.key")
    [[ $("${request[@]}" "https://$1:2379/version") =~ $affected ]] || return 0
    members=$("${request[@]}" "https://$1:2379/v3/cluster/member/list" -d '{}' | tr -d ' ')
    while [[ $members =~ $voter ]]; do
        members=${BASH_REMATCH[3]}
        await 60 "etcd's quorum" "${request[@]}" "https://$1:2379/v3/cluster/member/update" -d "{\"ID\": \"${BASH_REMATCH[1]}\", ${BASH_REMATCH[2]}}"
    done
}

join_masters() {
    local peer address
    await 300 "the API server of another master" find_peer
    join_keepalived
    # The certificates have this master's addresses, which the cluster's shared configuration lacks.
    run_kubeadm init phase certs all --config "$folder/init.yaml"
    for address in $PREDECESSORS "$ADDRESS"; do ADDRESS=$address remove_etcd_member "$peer"; done
    rewrite_etcd_voters "$peer"
    # The other masters have a quorum, so the data of an earlier try is not needed.
    find /var/lib/etcd -mindepth 1 -delete
    kube --server "https://$peer:$API_PORT" delete node "$(name)" --ignore-not-found
    # kubeadm starts the version in the cluster's configuration, which an upgrade changes here.
    write_kubeconfig "$folder/discovery.conf" "$peer:$API_PORT" "$(credentials)"
    if ! has_own_configuration --server "https://$peer:$API_PORT"; then
        # A webhook may refuse only the unchanged roles that kubeadm writes after the configuration.
        (run_kubeadm init phase upload-config kubeadm --config "$folder/shared.yaml" --kubeconfig "$folder/discovery.conf") ||
            has_own_configuration --server "https://$peer:$API_PORT"
        : >"$folder/reason"
    fi
    start_watching_roles
    run_kubeadm join --config "$folder/join.yaml"
}

# By a patch, because a flag in kubeadm's shared configuration would need a write that a webhook can refuse.
install_encryption() {
    [ -s "$folder/encryption.yaml" ] || return 0
    install -m 600 "$folder/encryption.yaml" "$pki/encryption.yaml"
    printf '[{"op": "add", "path": "/spec/containers/0/command/-", "value": "--encryption-provider-config=%s"}]\n' "$pki/encryption.yaml" \
        >/etc/kubernetes/patches/kube-apiserver-encryption+json.json
}

start_control_plane() {
    keep /var/lib/etcd
    mkdir -p /var/lib/etcd
    clean_up_master
    install_encryption
    [ -z "$KEYSTONE_AUTH" ] || write_keystone_auth_config
    [ "$START" = join ] || start_keepalived
    case $START in
    init) run_kubeadm init --config "$folder/init.yaml" --skip-token-print ;;
    join) join_masters ;;
    restore) resume_control_plane ;;
    snapshot)
        restore_snapshot
        await_earlier_founders
        resume_control_plane
        ;;
    esac
}

# After a reboot, the kubelet starts what kubeadm has set up. A member that etcd has promoted must stay: the only other one has no quorum
# without it. The API server of a learner does not become ready.
finish_interrupted_join() {
    [ "$START" = join ] && was_rebooted && [ -e /etc/kubernetes/manifests/etcd.yaml ] || return 0
    if (await 120 "the API server" api_is_ready "$ADDRESS"); then
        await_control_plane
        await 300 "the Node" mark_master
        touch "$folder/joined"
    fi
    : >"$folder/reason"
}

# All masters install the add-ons of one Secret, so that a new master moves none before its operation has ended.
share_addons() {
    local manifest
    manifest=$(kube -n kube-system get secret jeroboam-addons --ignore-not-found -o 'jsonpath={.data.manifest}') || return 1
    if [ -n "$manifest" ]; then
        base64 -d <<<"$manifest" | replace addons
    elif [ "$START" = init ] && [ -s "$folder/addons" ]; then
        kube -n kube-system create secret generic jeroboam-addons --from-literal "manifest=$(<"$folder/addons")"
    fi
}

# The rehearsal could not try a chart's pod network. A failure here keeps the other masters from getting the same image. This master goes
# on serving etcd and the API.
check_pod_network() {
    local cause
    [ -e "$folder/rehearsed" ] && [ "$POD_NETWORK" != built-in ] || return 0
    start_check_pods
    cause=$(await_check_pods) || fail "it has joined, but runs no pod in the pod network: $(shorten 300 <<<"$cause")"
}

is_listening() { (: <>"/dev/tcp/127.0.0.1/$1"); }

# The load balancer gets this master when its boot has ended. A webhook that stays down is the tenant's to repair, and must not block that.
await_token_webhook() {
    local daemon_sets labels await_pause=1
    grep -q -- --authentication-token-webhook-config-file /etc/kubernetes/manifests/kube-apiserver.yaml || return 0
    # A new cluster may get its webhook only after its masters.
    daemon_sets=$(kube get daemonsets --all-namespaces -o name) || return 0
    [[ $daemon_sets == *keystone-auth* ]] || return 0
    # magnum-cluster-api's DaemonSet selects a label that Cluster API gave its masters. The owner would add that only after this boot.
    read -ra labels <<<"$INHERITED_LABELS"
    [ ${#labels[@]} = 0 ] || (await 60 "the Node's labels" kube label --overwrite -- node "$(name)" "${labels[@]}") || true
    (await 180 "the Keystone webhook" is_listening 8443) || : >"$folder/reason"
}

boot() {
    begin_boot
    install_keys
    accept_other_keys
    [ -e "$folder/joined" ] || finish_interrupted_join
    if [ ! -e "$folder/joined" ]; then
        start_containerd
        start_control_plane
        touch "$folder/joined"
    fi
    await 300 "the API server" api_is_ready "$ADDRESS"
    start_tunnel
    [ "$POD_NETWORK" != built-in ] || allow_listing_nodes
    daemon renewal renew_expiring_certificates
    await 120 "the add-ons' settings" share_addons
    [ ! -s "$folder/addons" ] || daemon addons keep_addons
    daemon settings follow_settings
    [ "$POD_NETWORK" != built-in ] || daemon network sync_pod_routes
    finish_boot
    check_pod_network
    [ "$START" != join ] || await_token_webhook
    [ "$START" != init ] || check_dns
    [ "$START" != snapshot ] || await 300 "the removal of the former masters" forget_other_masters
    [ "$START" = init ] || write_shared_objects
}
