
# The services of a running kubeadm master: join tokens, certificate renewal, add-ons, and its part of a CA rotation.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

# Each stack update puts a new token into the masters' metadata. It is created once, and expires when a booting node would time out.
issue_tokens() {
    local token
    while :; do
        token=$(metadata_value bootstrap_token "$(server_metadata)")
        if [ -n "$token" ] && [ "$token" != "$(cat "$folder/token" 2>/dev/null)" ]; then
            if kube -n kube-system get secret "bootstrap-token-${token:0:6}" >/dev/null 2>&1 ||
                kubeadm token create "${token:0:6}.${token:6}" --ttl "${BOOT_TIMEOUT}s" --kubeconfig "$KUBECONFIG" >/dev/null; then
                echo "$token" >"$folder/token"
            fi
        fi
        sleep "$pause"
    done
}

# While add-ons are starting, their state is reported within seconds. One that never starts falls back to the usual pace.
keep_addons() {
    local quick_passes=0
    while :; do
        bash "$folder/boot" reconcile_addons
        if [ -e "$addon_state/starting" ]; then quick_passes=$((quick_passes + 1)); else quick_passes=0; fi
        sleep $((quick_passes > 0 && quick_passes <= 120 ? 3 : 60))
    done
}

trusts_two_cas() { [ "$(grep -c 'BEGIN CERTIFICATE' "$pki/ca.crt")" = 2 ]; }

# kubeadm's certificates last one year. Masters renew them some days apart, because that restarts their control plane.
renew_if_expiring() {
    ! openssl x509 -checkend $(((90 + 3 * NUMBER) * 86400)) -noout -in "$pki/apiserver.crt" || return 0
    kubeadm certs renew all --config "$folder/init.yaml" && kill_containers etcd kube-apiserver kube-controller-manager kube-scheduler
}

renew_expiring_certificates() {
    while :; do
        renew_if_expiring
        sleep 86400
    done
}

pods_get_both_cas() { [ "$(kube -n kube-system get configmap kube-root-ca.crt -o 'jsonpath={.data.ca\.crt}')" = "$(cat "$pki/ca.crt")" ]; }

# Pods read the CA when they start. The annotation is the same on all masters, so the pods restart once.
restart_system_pods() {
    local namespace namespaces=kube-system workload patch
    patch="{\"spec\": {\"template\": {\"metadata\": {\"annotations\": {\"jeroboam.ca\": \"$(sha256sum <"$folder/ca.crt" | cut -c -16)\"}}}}}"
    [ ! -s "$folder/addons" ] || namespaces+=" $(awk '$1 == "addon" {print $3; print $4}' "$folder/addons" | sed '/^-$/d; /^kube-system$/d' | sort -u)"
    for namespace in $namespaces; do
        for workload in $(kube -n "$namespace" get daemonsets,deployments -o name); do kube -n "$namespace" patch "$workload" -p "$patch"; done
    done
    # A workload that was broken before must not block the rotation.
    timeout 180 xargs -n 1 kubectl rollout status daemonsets,deployments -n <<<"$namespaces" || true
}

# Joining nodes take the CA from this ConfigMap.
publish_cluster_info() {
    local file="$folder/cluster-info.yaml"
    printf 'apiVersion: v1\nkind: Config\nclusters:\n- {name: "", cluster: {server: "https://%s", certificate-authority-data: %s}}\n' \
        "$(endpoint)" "$(base64 -w 0 "$pki/ca.crt")" >"$file"
    kube -n kube-public create configmap cluster-info --from-file "kubeconfig=$file" --dry-run=client -o yaml | kube replace -f -
}

# The kubeconfigs are replaced by renaming. If one were missing when its container restarts, the runtime would create a directory there.
reissue_certificates() {
    local name staging="$folder/kubeconfigs"
    rm -rf "$pki"/apiserver{,-kubelet-client}.{crt,key} /etc/kubernetes/super-admin.conf "$staging"
    for name in apiserver apiserver-kubelet-client; do run_kubeadm init phase certs "$name" --config "$folder/init.yaml"; done
    for name in admin controller-manager scheduler; do
        run_kubeadm init phase kubeconfig "$name" --config "$folder/init.yaml" --kubeconfig-dir "$staging"
    done
    mv "$staging"/*.conf /etc/kubernetes
}

switch_signer() {
    reissue_certificates
    # Only a restart closes the connections of clients that are no longer trusted.
    kill_containers kube-apiserver kube-controller-manager kube-scheduler
    await 600 "the API server" api_is_ready "$ADDRESS"
    publish_cluster_info
    renew_kubelet_certificate "$ADDRESS:$API_PORT"
}

# A rotation that follows a failed one does both at once: it returns to the old signer, and introduces another new CA.
recertify() {
    install_ca
    install_signer
    if same_signer; then kill_containers kube-controller-manager; else switch_signer; fi
    trusts_two_cas || return 0
    await 600 "the publication of both CAs to the pods" pods_get_both_cas
    restart_system_pods
}
