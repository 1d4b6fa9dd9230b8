#!/usr/bin/env bash
# Downloads the programs of a node from their publishers into DIRECTORY, for install.sh, and checks each against its published checksum.
set -euo pipefail
[[ $# = 2 && $1 =~ ^v1\.[0-9]+\.[0-9]+$ ]] || { echo "usage: download.sh KUBERNETES-VERSION DIRECTORY, with a version such as v1.36.3" >&2; exit 2; }
version=$1 directory=$2
crictl=${CRICTL_VERSION:-${version%.*}.0} cni=${CNI_VERSION:-v1.7.1} helm=${HELM_VERSION:-v3.19.0}
containerd=${CONTAINERD_VERSION:-v2.3.4} runc=${RUNC_VERSION:-v1.4.0}
kubernetes_url=${KUBERNETES_URL:-https://dl.k8s.io/release} github_url=${GITHUB_URL:-https://github.com} helm_url=${HELM_URL:-https://get.helm.sh}

get() { curl --fail --silent --show-error --location --retry 3 --max-time 900 "$@"; }

# fetch URL CHECKSUM-SUFFIX: leaves the file in $file.
fetch() {
    local sum
    sum=$(get "$1$2")
    fetch_with_sum "$1" "$sum"
}

fetch_with_sum() {
    local sum=$2
    get --output "$file" "$1"
    echo "${sum:0:64}  $file" | sha256sum --check --status || { echo "download.sh: $1 does not match its checksum" >&2; exit 1; }
}

mkdir -p "$directory"/{bin,cni,runtime}
file=$(mktemp)
trap 'rm -f "$file"' EXIT
for name in kubeadm kubelet kubectl; do
    fetch "$kubernetes_url/$version/bin/linux/amd64/$name" .sha256
    install -m755 "$file" "$directory/bin/$name"
done
fetch "$github_url/kubernetes-sigs/cri-tools/releases/download/$crictl/crictl-$crictl-linux-amd64.tar.gz" .sha256
tar -C "$directory/bin" -xzf "$file" crictl
fetch "$github_url/containernetworking/plugins/releases/download/$cni/cni-plugins-linux-amd64-$cni.tgz" .sha256
tar -C "$directory/cni" -xzf "$file" --exclude=LICENSE --exclude=README.md
fetch "$helm_url/helm-$helm-linux-amd64.tar.gz" .sha256sum
tar -C "$directory/bin" -xzf "$file" --strip-components=1 linux-amd64/helm
fetch "$github_url/containerd/containerd/releases/download/$containerd/containerd-${containerd#v}-linux-amd64.tar.gz" .sha256sum
tar -C "$directory/runtime" -xzf "$file" --strip-components=1 bin/{containerd,containerd-shim-runc-v2,ctr}
# runc has one list of checksums for all architectures.
release=$github_url/opencontainers/runc/releases/download/$runc
fetch_with_sum "$release/runc.amd64" "$(get "$release/runc.sha256sum" | grep 'runc\.amd64$')"
install -m755 "$file" "$directory/runtime/runc"
