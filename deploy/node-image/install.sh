#!/usr/bin/env bash
# Turns a Debian root file system that has the packages of packages.txt into a Kubernetes node, with the layout of Kubernetes' image-builder.
# PROGRAMS holds bin/{kubeadm,kubelet,kubectl,crictl,helm}, the CNI plugins in cni/, and containerd and runc in runtime/; download.sh makes it.
set -euo pipefail
[ $# = 2 ] || { echo "usage: install.sh ROOT PROGRAMS" >&2; exit 2; }
root=$1 programs=$2
files=$(dirname "$(realpath "$0")")/files

# put PATH: writes standard input to a new file in the image.
put() { install -Dm644 /dev/stdin "$root$1"; }

install -m755 -t "$root/usr/bin" "$programs"/bin/{kubeadm,kubelet,kubectl}
install -m755 -t "$root/usr/local/bin" "$programs/bin/helm"
# Only for people who debug a node.
[ ! -e "$programs/bin/crictl" ] || install -m755 -t "$root/usr/local/bin" "$programs/bin/crictl"
install -Dm755 -t "$root/opt/cni/bin" "$programs"/cni/*
mkdir -p "$root"/etc/{kubernetes/manifests,cni/net.d,containerd/{conf.d,certs.d}}

version=$("$programs/bin/kubeadm" version -o short)
containerd=/usr/bin/containerd
if [ -d "$programs/runtime" ]; then
    containerd=/usr/local/bin/containerd
    # Debian's package still provides the unit. This directory precedes its programs on the PATH.
    install -m755 -t "$root/usr/local/bin" "$programs"/runtime/*
    printf '%s\n' '[Service]' ExecStart= "ExecStart=$containerd" | put /usr/lib/systemd/system/containerd.service.d/10-local.conf
elif [ "$(cut -d . -f 2 <<<"$version")" -ge 35 ] && [[ $(chroot "$root" "$containerd" --version) =~ \ v?1\.[0-6]\. ]]; then
    echo "install.sh: the image's containerd does not support Kubernetes $version; run download.sh again to get $programs/runtime" >&2
    exit 1
fi
pause=$("$programs/bin/kubeadm" config images list --kubernetes-version "$version" | grep /pause:)
# containerd exits if a file in conf.d has a higher version than this one, and NVIDIA's toolkit writes the program's own there.
format=$(chroot "$root" "$containerd" config default | sed -n 's/^version = //p')
case $format in
    2) template="containerd-1.toml" ;;
    [3-9]) template="containerd-2.toml" ;;
    *) echo "install.sh: the image's containerd has the unknown configuration version '$format'" >&2 && exit 1 ;;
esac
sed "s,@PAUSE@,$pause,; s,@VERSION@,$format," "$files/$template" | put /etc/containerd/config.toml
put /usr/lib/systemd/system/kubelet.service <"$files/kubelet.service"
put /usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf <"$files/10-kubeadm.conf"
echo 'KUBELET_EXTRA_ARGS=' | put /etc/default/kubelet
echo 'runtime-endpoint: unix:///run/containerd/containerd.sock' | put /etc/crictl.yaml
echo "$version" | put /etc/kubernetes-version
printf '%s\n' overlay br_netfilter | put /etc/modules-load.d/kubernetes.conf
printf '%s = 1\n' net.ipv4.ip_forward net.bridge.bridge-nf-call-ip{,6}tables | put /etc/sysctl.d/99-kubernetes.conf
systemctl --quiet --root="$root" enable containerd kubelet
# Masters that share an address start a unit of their own.
systemctl --quiet --root="$root" mask keepalived.service
