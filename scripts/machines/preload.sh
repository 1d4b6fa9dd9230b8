# shellcheck shell=bash disable=SC2154 # $programs is programs.sh's
# Sourced by images.sh: container images made from packaged programs, under the names that kubeadm would pull.

# add_programs ROOT TREE FILE…: copies programs of ROOT into TREE with their libraries.
add_programs() {
    local root=$1 tree=$2 file
    shift 2
    for file in "$@" $(chroot "$root" ldd "$@" | grep -oE '/[^ ]+ \(' | tr -d ' (' | sort -u); do
        install -D "$root$(chroot "$root" realpath "$file")" "$tree$file"
    done
}

# pack ROOT NAME VERSION: writes the image NAME to ROOT/images as `docker save` would. Every image has BusyBox and the C library.
pack() {
    local root=$1 name=$2 version=$3 at="$1/pack" tree="$1/pack/tree" program entrypoint=null command=null file
    program=${name##*/} program=${program%:*}
    mkdir -p "$tree"/{tmp,etc,run,opt,usr/local/bin} "$root/images"
    chmod 1777 "$tree/tmp"
    add_programs "$root" "$tree" /bin/busybox
    cp -L "$root"/lib/*-linux-gnu/lib{pthread.so.0,dl.so.2,m.so.6} "$tree"/lib/*-linux-gnu/
    chroot "$tree" /bin/busybox --install -s /bin
    case $program in
        busybox) command='["sh"]' ;;
        pause) entrypoint='["/bin/sleep","2147483647"]' ;;
        etcd)
            install "$programs/etcd/usr/bin/etcd" "$tree/opt"
            install "$programs/etcd/usr/bin/etcdctl" "$tree/usr/local/bin"
            ;;
        coredns)
            install "$programs/tools/bin/coredns" "$tree/opt"
            entrypoint='["/usr/local/bin/coredns"]'
            ;;
        kube-proxy)
            install "$programs/$version/bin/kube-proxy" "$tree/opt"
            # shellcheck disable=SC2046 # the paths have no spaces
            add_programs "$root" "$tree" /usr/sbin/{xtables-nft-multi,conntrack} $(chroot "$root" sh -c 'ls /usr/lib/*/xtables/*.so')
            for file in ip{,6}tables{,-save,-restore}; do ln -s xtables-nft-multi "$tree/usr/sbin/$file"; done
            ;;
        *) install "$programs/$version/bin/$program" "$tree/usr/local/bin" ;;
    esac
    [ ! -e "scripts/machines/wrappers/$program" ] || install "scripts/machines/wrappers/$program" "$tree/usr/local/bin"
    tar -C "$tree" -cf "$at/layer.tar" .
    cat >"$at/config.json" <<JSON
{"architecture": "$(dpkg --print-architecture)", "os": "linux",
 "config": {"Entrypoint": $entrypoint, "Cmd": $command, "Env": ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(openssl dgst -sha256 -r "$at/layer.tar" | cut -c-64)"]}}
JSON
    echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$name\"], \"Layers\": [\"layer.tar\"]}]" >"$at/manifest.json"
    tar -C "$at" -cf "$root/images/${name##*/}.tar" manifest.json config.json layer.tar
    rm -rf "$at"
}

# preload ROOT VERSION…: unpacks the images of these Kubernetes versions into containerd's store. There is no registry, and during an upgrade
# a node runs pods of both versions.
preload() {
    local root=$1 version name
    shift
    for version; do
        for name in $("$programs/$version/bin/kubeadm" config images list --kubernetes-version "v$version") registry.k8s.io/busybox:1; do
            [ -e "$root/images/${name##*/}.tar" ] || pack "$root" "$name" "$version"
        done
    done
    # shellcheck disable=SC2016 # for the inner shells
    unshare --mount --net --pid --fork bash -ec 'mount --bind "$0" "$0"; mount -t proc proc "$0/proc"; mount -t tmpfs tmpfs "$0/run"
        exec chroot "$0" bash -es' "$root" <<'SCRIPT'
containerd >/run/containerd.log 2>&1 </dev/null &
for _ in $(seq 300); do [ -S /run/containerd/containerd.sock ] || sleep 0.2; done
for archive in /images/*.tar; do ctr -n k8s.io images import "$archive" >/dev/null </dev/null; done
kill $!
wait
SCRIPT
    rm -rf "$root/images"
}
