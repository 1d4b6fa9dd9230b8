
# A worker of the driver `openstack` joins with a short-lived certificate for its own name. The kubelet then requests one for its own key.
# shellcheck shell=bash disable=SC2154,SC2034 # common.sh and the node's settings define and use these variables

credentials() { echo "client-certificate: $folder/node.crt, client-key: $folder/node.key"; }

# With curl, because starting kubectl for each attempt is costly.
can_join() {
    curl -sSf -m 5 --noproxy '*' --cacert "$pki/ca.crt" --cert "$folder/node.crt" --key "$folder/node.key" \
        "https://$(endpoint)/api/v1/namespaces/kube-system/configmaps/kubelet-config"
}

recertify() {
    install_ca
    same_signer || renew_kubelet_certificate "$(endpoint)"
}

# A service that starts before the kubelet, so that the node is ready as soon as it has a pod range.
prepare_pod_routes() {
    local end=$((SECONDS + 600))
    create_overlay
    until [ -e "$folder/joined" ] || [[ -s /etc/kubernetes/kubelet.conf && -s $kubelet_certificate ]]; do
        [ "$SECONDS" -lt "$end" ] || return 1
        sleep 0.2
    done
    watch_pod_ranges
}

boot() {
    # A large group must not flood an API server that is starting.
    local await_pause
    [ "$NUMBER" -ge 10 ] || await_pause=0.4
    repeat_failed_check
    begin_boot
    # A reboot has come just before the record. kubeadm would refuse to join under the name of a ready Node.
    if was_rebooted && [ -s "$kubelet_certificate" ] && as_node get node "$(name)"; then touch "$folder/joined"; fi
    if [ ! -e "$folder/joined" ]; then
        start_containerd /var/lib/containerd
        clean_up
        write_kubeconfig "$folder/discovery.conf" "$(endpoint)" "$(credentials)"
        # In a new cluster and in a wake-up, the first masters are still booting.
        await "$([[ $START == init || $START == snapshot ]] && echo 1800 || echo 300)" "the API server" can_join
        [ "$POD_NETWORK" != built-in ] || daemon network prepare_pod_routes
        run_kubeadm join --config "$folder/join.yaml"
        touch "$folder/joined"
    fi
    finish_boot
    check_pods
}
