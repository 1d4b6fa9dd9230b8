
# The steps of an errand, which the owner sends to a running master; drivers/openstack/src/rotation/errand.rs has the protocol.
# They may call only functions that the masters of all releases have, and each may be repeated.
# shellcheck shell=bash disable=SC2154 # common.sh and kubeadm.sh define these variables

# certify_address ADDRESS: the API server reloads its certificate by itself.
certify_address() {
    grep -qF "\"$1\"" "$folder/init.yaml" || sed -i "s/\"certSANs\":\[/&\"$1\",/" "$folder/init.yaml"
    rm -f "$pki"/apiserver.{crt,key}
    run_kubeadm init phase certs apiserver --config "$folder/init.yaml"
}

# create_missing ADDON: kubeadm itself would also overwrite the objects that exist.
create_missing() {
    local errors
    kubeadm init phase addon "$1" --config "$folder/init.yaml" --print-manifest >"$folder/missing.yaml"
    # kubeadm ends no separator with a newline, and mixes its progress into the output.
    sed -i -E 's/^---/&\n/; /^\[[a-z-]+\] /d' "$folder/missing.yaml"
    errors=$(kube create --validate=false -f "$folder/missing.yaml" 2>&1 >/dev/null) && return 0
    # A Service that exists is refused for its address, before its name is checked.
    errors=$(grep -v -e AlreadyExists -e 'already allocated' <<<"$errors") || return 0
    fail "the objects of $1 could not be created: $errors"
}

restore_dns() { create_missing coredns; }
restore_proxy() { create_missing kube-proxy; }
restore_kubelet_config() { run_kubeadm init phase upload-config kubelet --config "$folder/shared.yaml" --kubeconfig "$KUBECONFIG"; }
restore_kubeadm_config() { run_kubeadm init phase upload-config kubeadm --config "$folder/shared.yaml" --kubeconfig "$KUBECONFIG"; }
restore_node_rights() { run_kubeadm init phase bootstrap-token --skip-token-print --config "$folder/shared.yaml" --kubeconfig "$KUBECONFIG"; }

restore_node_listing() { allow_listing_nodes; }
