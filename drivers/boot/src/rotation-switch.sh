
# Ends the owner's script for the second phase of a CA rotation. It may call only functions that the nodes of all releases have.
# shellcheck shell=bash disable=SC2154 # common.sh and kubeadm.sh define these variables

# The front proxy's CA can impersonate every user, so it is replaced too. The switch then restarts the API server.
if [ -e "$folder/front-proxy.key" ]; then
    rm -f "$pki"/front-proxy-{ca.crt,client.crt,client.key}
    derive_ca front-proxy.key front-proxy-ca front-proxy-ca
    run_kubeadm init phase certs front-proxy-client --config "$folder/init.yaml"
fi
