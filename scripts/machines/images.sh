#!/usr/bin/env bash
# Builds the server images of the test cloud as root file systems in $JEROBOAM_CACHE/machines/images. usage: images.sh [NAME…]
# An image is built again when the recipe has changed.
. "$(dirname "$0")/../env.sh"
. scripts/machines/programs.sh
. scripts/machines/preload.sh

previous=1.33.4 current=1.34.0 next=1.34.3
images="$JEROBOAM_CACHE/machines/images"
guest=scripts/machines/guest
recipe=$(cat deploy/node-image/{install.sh,packages.txt,files/*} scripts/machines/{images.sh,programs.sh,preload.sh,guest/*,wrappers/*} \
    scripts/boot/stand-ins/* | sha256sum)

# in_root ROOT COMMAND…
in_root() {
    # shellcheck disable=SC2016 # for the inner shell
    unshare --mount --pid --fork bash -ec 'mount -t proc proc "$0/proc"; exec chroot "$0" "$@"' "$@"
}

# The recipe's Debian, and what it takes to boot it as a container.
build_debian() {
    local root=$1 mirror
    mirror=$(debian_mirror)
    unshare --mount mmdebstrap --quiet --variant=apt --mode=root --include="$(paste -sd, deploy/node-image/packages.txt),busybox" \
        --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*/*' \
        bookworm "$root" "deb $mirror bookworm main"
    install -t "$root/usr/local/sbin" $guest/{container-init,disk-added}
    install -m644 $guest/cloud.cfg "$root/etc/cloud/cloud.cfg.d/90-test-cloud.cfg"
    # A server cannot load modules into its host's kernel.
    ln -s /bin/true "$root/usr/local/sbin/modprobe"
    systemctl -q --root="$root" mask systemd-{binfmt,pstore,modules-load,udevd}.service proc-sys-fs-binfmt_misc.automount getty.target \
        {apt-daily,apt-daily-upgrade,e2scrub_all,fstrim}.timer e2scrub_reap.service
    # The hypervisor configures the interfaces, and cloud-init would wait a minute for a DHCP server.
    rm "$root/usr/sbin/dhclient"
    : >"$root/etc/machine-id"
    rm -f "$root/etc/hostname" "$root/var/lib/dbus/machine-id"
    echo '127.0.0.1 localhost' >"$root/etc/hosts"
}

# install_node ROOT VERSION: the operator's recipe, then the wrappers.
install_node() {
    local root=$1 name
    node_programs "$2"
    deploy/node-image/install.sh "$root" "$programs/node-$2"
    mkdir -p "$root/usr/lib/test-cloud"
    for name in kubeadm kubelet; do
        mv "$root/usr/bin/$name" "$root/usr/lib/test-cloud/"
        install "$guest/$name" "$root/usr/bin"
    done
    # Lowering a process's OOM score takes CAP_SYS_RESOURCE, which servers do not have.
    sed -i '/sandbox_image/a\  restrict_oom_score_adj = true' "$root/etc/containerd/config.toml"
}

build_kubernetes() {
    need debian
    cp -a "$images/debian" "$1"
    install_node "$1" "$current"
    node_programs "$previous"
    node_programs "$next"
    fetch_etcd
    preload "$1" "$previous" "$current" "$next"
}

# The variants share files with `kubernetes` through hard links, so they replace files and never write into one.
build_kubernetes-next() {
    need kubernetes
    cp -al "$images/kubernetes" "$1"
    install_node "$1" "$next"
}

build_kubernetes-previous() {
    need kubernetes
    cp -al "$images/kubernetes" "$1"
    install_node "$1" "$previous"
}

build_kubernetes-broken() {
    need kubernetes-next
    cp -al "$images/kubernetes-next" "$1"
    install $guest/kubelet-broken "$1/usr/bin/kubelet"
}

# The control plane as programs of the host, without kubeadm.
build_kubernetes-classic() {
    need kubernetes
    cp -al "$images/kubernetes" "$1"
    systemctl -q --root="$1" disable kubelet
    rm -r "$1"/usr/{bin,lib/test-cloud}/kubeadm "$1"/usr/lib/systemd/system/kubelet.service{,.d}
    install -t "$1/usr/local/bin" "$programs/$current"/bin/kube-{apiserver,controller-manager,scheduler} "$programs/etcd/usr/bin/etcd" \
        scripts/boot/stand-ins/{flanneld,kube-proxy}
    install -D -t "$1/opt/kubernetes" "$programs/$current/bin/kube-proxy"
}

build_swarm() {
    need debian
    cp -a "$images/debian" "$1"
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$1/usr/sbin/policy-rc.d"
    cp -L /etc/resolv.conf "$1/etc/resolv.conf"
    in_root "$1" env DEBIAN_FRONTEND=noninteractive sh -ec \
        'apt-get -qq update; apt-get -qq install --no-install-recommends docker.io; apt-get clean; rm -r /var/lib/apt/lists/*' >/dev/null
    pack "$1" busybox:1 ''
    mkdir -p "$1/etc/systemd/system/docker.service.d"
    printf '[Service]\nExecStartPost=/usr/bin/docker -H unix:///var/run/docker.sock load -q -i /images/busybox:1.tar\n' \
        >"$1/etc/systemd/system/docker.service.d/busybox.conf"
}

# need NAME: builds the image unless it is up to date.
need() {
    local root="$images/$1"
    [ "$(cat "$root.recipe" 2>/dev/null)" != "$recipe" ] || return 0
    declare -F "build_$1" >/dev/null || fail "there is no image $1"
    rm -rf "$root.new"
    "build_$1" "$root.new"
    rm -rf "$root"
    mv "$root.new" "$root"
    echo "$recipe" >"$root.recipe"
    echo "machines: built the image $1"
}

mkdir -p "$images" "$programs"
[ $# -gt 0 ] || set -- kubernetes kubernetes-{previous,next,broken,classic} swarm
for image; do need "$image"; done
