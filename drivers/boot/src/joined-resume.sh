
# A new master in a cluster that has data. Every write there may go to an admission webhook that fails closed, and whose pods this master
# cannot reach yet, or that has no pods until this master is up. So the boot depends on no write but those of Nodes, and routes come first.
# shellcheck shell=bash disable=SC2154,SC2153,SC2034 # common.sh and the node's settings define and use these variables

# The routes of the built-in pod network. No pod gets an address, because the Node's range changes when it registers again.
sync_routes_only() {
    # shellcheck disable=SC2317 # sync_pod_routes calls it
    configure_bridge() { set_overlay_addresses "$@"; }
    sync_pod_routes
}

# kubeadm's phase for this also writes a ClusterRoleBinding.
mark_master() {
    kube label node "$(name)" --overwrite node-role.kubernetes.io/control-plane= node.kubernetes.io/exclude-from-external-load-balancers= &&
        kube taint node "$(name)" --overwrite node-role.kubernetes.io/control-plane=:NoSchedule
}

read_provider() { provider=$(kube get node "$(name)" -o 'jsonpath={.spec.providerID}'); }

# A Node's provider ID cannot change, so a replaced server registers again.
register_again() {
    local provider await_pause=0.5
    systemctl stop jeroboam-routes 2>/dev/null || true
    [ "$POD_NETWORK" != built-in ] || systemd-run -q --collect -u jeroboam-routes -p Restart=always -p RestartSec=3 bash "$folder/boot" sync_routes_only
    await 120 "the Node" read_provider
    if ! grep -qF "\"$provider\"" "$folder/init.yaml"; then
        await 300 "the removal of the former Node" kube delete node "$(name)" --ignore-not-found
        restart_kubelet
    fi
    await 300 "the Node" mark_master
    [ "$POD_NETWORK" = built-in ] || return 0
    systemctl stop jeroboam-routes
    [ ! -e "/sys/class/net/$overlay" ] || ip link delete "$overlay"
}

# is_serving PROGRAM DEFAULT-PORT: the user's options may have moved its health check.
is_serving() {
    local manifest=/etc/kubernetes/manifests/$1.yaml address port
    address=$(sed -n 's/^ *- --bind-address=//p' "$manifest" | tail -n 1)
    port=$(sed -n 's/^ *- --secure-port=//p' "$manifest" | tail -n 1)
    [[ $address != *:* ]] || address="[$address]"
    curl -sSfk -m 5 --noproxy '*' "https://${address:-127.0.0.1}:${port:-$2}/healthz"
}

await_control_plane() {
    local await_pause=0.5
    await 240 "the controller manager" is_serving kube-controller-manager 10257
    await 240 "the scheduler" is_serving kube-scheduler 10259
}

has_kubelet_certificate() {
    local directory
    directory=$(sed -nE 's/.*--cert-dir=([^ "]+).*/\1/p' /var/lib/kubelet/kubeadm-flags.env)
    [ -s "${directory:-/var/lib/kubelet/pki}/kubelet-client-current.pem" ]
}

# kubeadm lets the kubelet renew its certificate only if it has got its first one, and otherwise does nothing. The user may have turned that
# renewal off.
finalize_kubelet() {
    local await_pause=0.5
    ! grep -q kubelet-client-current.pem /etc/kubernetes/kubelet.conf || return 0
    ! grep -qE -- '--rotate[-_]certificates=false' /var/lib/kubelet/kubeadm-flags.env || return 0
    ! grep -q '^rotateCertificates: false' /var/lib/kubelet/config.yaml || return 0
    await 300 "the kubelet's certificate" has_kubelet_certificate
    run_kubeadm init phase kubelet-finalize all --config "$folder/init.yaml"
}

# kubeadm's last phase restarts the kubelet too, and each start takes seconds. So that phase runs now if it can.
restart_kubelet() {
    systemctl stop kubelet
    if has_kubelet_certificate; then finalize_kubelet; fi
    systemctl start kubelet
}

# Its error has the checks that fail.
api_is_live() {
    local checks
    checks=$(ask_api /livez) || return 1
    [ "$checks" != ok ] || return 0
    grep -v '^\[+\]' <<<"$checks" >&2
    return 1
}

# The data still has the Leases of the former masters, and this master would wait 15 s for them to expire. If a webhook refuses the write, that
# wait is all that it costs.
release_former_leases() {
    local request=(kubectl --request-timeout 3s --server "https://$ADDRESS:$API_PORT" -n kube-system) lease version latest
    if [ -z "$FOUNDERS" ]; then
        # No other master runs on this data.
        "${request[@]}" delete lease kube-controller-manager kube-scheduler --ignore-not-found --wait=false || true
        return 0
    fi
    # Another founder may hold one already. The restore has raised the revision, so only a former master's is that far behind.
    latest=$("${request[@]}" get --raw '/api/v1/namespaces?limit=1' | grep -o '"resourceVersion":"[0-9]*' | sed -n '1s/.*"//p') || return 0
    for lease in kube-controller-manager kube-scheduler; do
        version=$("${request[@]}" get lease "$lease" -o 'jsonpath={.metadata.resourceVersion}') || continue
        [ $((latest - version)) -ge "$FOUNDED_MS" ] || continue
        "${request[@]}" patch lease "$lease" --type merge \
            -p "{\"metadata\": {\"resourceVersion\": \"$version\"}, \"spec\": {\"holderIdentity\": \"\"}}" || true
    done
}

# Starts the control plane on the data in /var/lib/etcd.
resume_control_plane() {
    # Starting an existing cluster empty would hide the loss.
    [ -d /var/lib/etcd/member ] || fail "this master has lost its etcd data"
    start_watching_roles
    # Since 1.34.8, the phase wait-control-plane also writes a ClusterRoleBinding.
    run_kubeadm init --config "$folder/init.yaml" --skip-phases \
        wait-control-plane,upload-config,upload-certs,mark-control-plane,bootstrap-token,kubelet-finalize,addon,show-join-command
    await_pause=0.5 await 240 "the API server" api_is_live
    release_former_leases
    await_control_plane
    # The owner may have to exempt the Node from webhooks
    # (drivers/openstack/src/kubernetes/admission.rs).
    start_tunnel
    register_again
    finalize_kubelet
    # With the CA of an older snapshot, kube-proxy keeps a pod network's chart, and so this boot, from starting. The owner restarts the rest.
    has_own_ca || (await 120 "the publication of the CA" pods_get_both_cas &&
        kube -n kube-system delete pods -l k8s-app=kube-proxy --field-selector "spec.nodeName=$(name)" --wait=false) || : >"$folder/reason"
}

has_own_ca() { [[ $(kube -n kube-public get configmap cluster-info -o 'jsonpath={.data.kubeconfig}') == *"$(base64 -w 0 "$pki/ca.crt")"* ]]; }

# has_own_configuration [KUBECTL-OPTION…]: whether the cluster's kubeadm configuration is this master's.
# shellcheck disable=SC2120 # joined-master.sh passes them
has_own_configuration() {
    local stored file
    stored=$(kube "$@" -n kube-system get configmap kubeadm-config -o 'jsonpath={.data.ClusterConfiguration}') && [ -n "$stored" ] || return 1
    for file in shared init; do
        [[ $(kubeadm config migrate --old-config "$folder/$file.yaml") != *"$stored"* ]] || return 0
    done
    return 1
}

# The controller manager tries this only once, when the Node has just become ready and may still lack the route to a webhook.
untaint_ready_node() {
    [[ $(kube get node "$(name)" -o 'jsonpath={.spec.taints}') != *not-ready* ]] || kube taint node "$(name)" node.kubernetes.io/not-ready-
}

# Writes those objects of `kubeadm init` that are outdated.
update_shared_objects() {
    set -euo pipefail
    local options=(--config "$folder/shared.yaml" --kubeconfig "$KUBECONFIG")
    await 30 "the Node" untaint_ready_node
    has_own_ca || publish_cluster_info
    # A master that joins has uploaded its configuration, and a retry here must not replace that.
    if [ "$(kube get nodes -l node-role.kubernetes.io/control-plane -o name)" = "node/$(name)" ] && ! has_own_configuration; then
        # A new kubeadm may bind further roles. The configuration goes last, because it marks the work as done.
        run_kubeadm init phase bootstrap-token --skip-token-print "${options[@]}"
        publish_cluster_info
        # The kubelets' configuration stays, because it may have the tenant's edits. A node patches in what depends on its image.
        run_kubeadm init phase upload-config kubeadm "${options[@]}"
    fi
    upgrade_kubeadm_addons
}

# A failure appears in the cluster's health, like that of an add-on.
try_shared_objects() {
    local output states=(-n kube-system configmap jeroboam-addons)
    if output=$(bash "$folder/boot" update_shared_objects 2>&1); then
        [ -z "$(kube get "${states[@]}" --ignore-not-found -o 'jsonpath={.data.kubeadm}')" ] ||
            kube patch "${states[@]}" --type merge -p '{"data": {"kubeadm": null}}'
        return
    fi
    echo "$output"
    kube get "${states[@]}" >/dev/null || kube create "${states[@]}"
    addon=kubeadm reported='' addon_report "failed: $(grep -ai error <<<"$output" | tail -n 1)"
    return 1
}

# A service that ends itself after a success.
retry_shared_objects() {
    sleep 60
    try_shared_objects && systemctl disable -q --now jeroboam-shared-objects
}

# Founders have the definition of the snapshot's masters. So unless the CA has been renewed, the workers need not wait for this.
write_shared_objects() {
    if [ -z "$FOUNDERS" ] || ! has_own_ca; then
        try_shared_objects && return
    fi
    daemon shared-objects retry_shared_objects
}
