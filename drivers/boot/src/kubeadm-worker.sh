
# A worker joins with a bootstrap token that expires. It gets one in its user data, and another in its metadata during a CA rotation.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

# credentials METADATA
credentials() {
    local token
    token=$(metadata_value bootstrap_token "$1")
    token=${token:-$BOOTSTRAP_TOKEN}
    echo "token: \"${token:0:6}.${token:6}\""
}

recertify() {
    install_ca
    same_signer || renew_kubelet_certificate "$(endpoint)"
}

boot() {
    local metadata
    repeat_failed_check
    begin_boot
    if [ ! -e "$folder/joined" ]; then
        start_containerd /var/lib/containerd
        clean_up
        join_configuration "$metadata" "$(endpoint)" >"$folder/kubeadm.yaml"
        await 1800 "the API server, or the join token," as_joining_node -n kube-system get configmap kubelet-config
        run_kubeadm join --config "$folder/kubeadm.yaml"
        touch "$folder/joined"
    fi
    finish_boot
    check_pods
}
