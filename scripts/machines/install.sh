# shellcheck shell=bash disable=SC2154 # the variables are machines.sh's
# Sourced by machines.sh: everything that needs the network, which the cloud's namespaces do not have.

client_packages=(python-openstackclient python-magnumclient==4.11.0 python-heatclient python-octaviaclient)

install_host_packages() {
    local entry missing=()
    for entry in mmdebstrap:mmdebstrap runc:runc ip:iproute2 iptables:iptables haproxy:haproxy sysctl:procps curl:curl openssl:openssl \
        systemctl:systemd; do
        command -v "${entry%:*}" >/dev/null || missing+=("${entry#*:}")
    done
    python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3-venv)
    [ "${#missing[@]}" -gt 0 ] || return 0
    echo "machines: installing ${missing[*]} (apt-get)"
    # HAProxy must not be left running as a service of the host.
    local policy=/usr/sbin/policy-rc.d ours=no status=0 apt=(apt-get -y -qq -o DPkg::Lock::Timeout=300)
    if [ ! -e $policy ]; then
        ours=yes
        printf '#!/bin/sh\nexit 101\n' | install /dev/stdin $policy
    fi
    { "${apt[@]}" update && DEBIAN_FRONTEND=noninteractive "${apt[@]}" install --no-install-recommends "${missing[@]}"; } || status=$?
    [ $ours = no ] || rm $policy
    [ $status = 0 ] || fail "apt-get could not install ${missing[*]}"
}

install_client() {
    [ "$(cat "$home/client/complete" 2>/dev/null)" != "${client_packages[*]}" ] || return 0
    echo "machines: installing the openstack client"
    fetch_packages "$home/client" "${client_packages[@]}" || fail "pip failed; the whole log is $home/client.log"
    echo "${client_packages[*]}" >"$home/client/complete"
}

install_all() {
    install_host_packages
    scripts/keystone.sh install
    scripts/openstack.sh install
    install_client
    # Running servers use the images.
    running || scripts/machines/images.sh
    mkdir -p "$home/bin"
    ln -sf "$home"/images/kubernetes-next/usr/{bin/kubectl,local/bin/helm} "$home/bin"
}
