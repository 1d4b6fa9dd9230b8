
# A worker of the driver `openstack` joins with a short-lived certificate for its own name. The kubelet then requests one for its own key.
# shellcheck shell=bash disable=SC2154 # common.sh defines $folder

boot() {
    begin_boot
    if [ ! -e "$folder/joined" ]; then
        start_containerd /var/lib/containerd
        clean_up
        write_kubeconfig "$folder/discovery.conf" "$(endpoint)" "client-certificate: $folder/node.crt, client-key: $folder/node.key"
        await 1800 "the API server" as_joining_node -n kube-system get configmap kubelet-config
        run_kubeadm join --config "$folder/join.yaml"
        touch "$folder/joined"
    fi
    finish_boot
}
