# shellcheck shell=bash
# Sourced by images.sh: the programs that go into the images, from conda-forge and Debian. Neither has crictl.

programs="$JEROBOAM_CACHE/machines/programs"

# conda NAME PACKAGE…: installs the packages into $programs/NAME.
conda() {
    local prefix="$programs/$1"
    shift
    [ ! -e "$prefix/complete" ] || return 0
    command -v micromamba >/dev/null || fail "micromamba is needed to install $* from conda-forge"
    rm -rf "$prefix"
    timeout 900 micromamba create -y -q -p "$prefix" --override-channels -c conda-forge "$@" </dev/null
    touch "$prefix/complete"
}

debian_mirror() {
    # shellcheck disable=SC2016 # apt expands it
    apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Identifier: Packages' | grep -m1 . || fail "apt knows no Debian mirror; run apt-get update"
}

# Debian 12 has etcd 3.4, which lacks the health endpoints that kubeadm probes. The program of Debian 14 runs on 12.
fetch_etcd() {
    local at="$programs/etcd" mirror options package
    [ ! -e "$at/complete" ] || return 0
    rm -rf "$at"
    mkdir -p "$at"/{lists/partial,none}
    mirror=$(debian_mirror)
    echo "deb $mirror forky main" >"$at/sources.list"
    options=(-qq -o "Dir::Etc::SourceList=$at/sources.list" -o "Dir::Etc::SourceParts=$at/none" -o "Dir::State::Lists=$at/lists"
        -o "Dir::Cache=$at/none" -o Acquire::Languages=none -o APT::Sandbox::User=root)
    (cd "$at" && apt-get "${options[@]}" update && apt-get "${options[@]}" download etcd-server etcd-client)
    for package in "$at"/*.deb; do dpkg-deb -x "$package" "$at"; done
    rm -rf "$at"/{lists,none,*.deb}
    touch "$at/complete"
}

# node_programs VERSION: fills $programs/node-VERSION in the layout that deploy/node-image/install.sh takes.
node_programs() {
    local at="$programs/node-$1"
    conda "$1" kubernetes-{server,node,client}="$1"
    conda tools cni-plugins=1.3.0 coredns=1.8.4 kubernetes-helm=3
    mkdir -p "$at"/{bin,cni}
    ln -sf "$programs/$1"/bin/* "$programs/tools/bin/helm" "$at/bin"
    ln -sf "$programs"/tools/lib/cni/* "$at/cni"
}
