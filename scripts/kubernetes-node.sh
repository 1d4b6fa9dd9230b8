#!/usr/bin/env bash
# The image of the machines of a local bay of the coe kubernetes, imported under the name that is printed. `kubernetes-node.sh FOLDER` takes
# kube-apiserver, kube-controller-manager, kube-scheduler, kubelet and kube-proxy from that folder, and etcd if it is there; without one, from
# `kubernetes.sh programs`. All else is this machine's.
given=${1:+$(realpath "$1")}
. "$(dirname "$0")/env.sh"
. scripts/image.sh

image=jeroboam/kubernetes-node:1
parts=(kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy)

{ scripts/install.sh && scripts/docker.sh up && scripts/kubernetes/images.sh; } >&2
programs=${given:-$(scripts/kubernetes.sh programs)}
for part in "${parts[@]}"; do [ -x "$programs/$part" ] || fail "there is no $part in $programs; usage: kubernetes-node.sh [FOLDER]"; done
begin_image jeroboam-pause:1 jeroboam/busybox:1
PATH="$programs:$PATH" bring "${parts[@]}" etcd
bring bash curl openssl ip mount umount mountpoint setsid sleep timeout
for file in /usr/lib/cni/{bridge,host-local,portmap,loopback} /usr/lib/ssl/openssl.cnf /etc/os-release; do copy "$file"; done
configure_containerd
end_image "$image"
echo "$image"
