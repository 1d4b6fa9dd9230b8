# Sourced: an image out of the programs that this machine has, with the libraries that they need and nothing else. It grows in $root.

copy() {
    mkdir -p "$root$(dirname "$1")"
    [ -e "$root$1" ] || cp -L "$1" "$root$1"
}

# libraries FILE…: all that these are linked to. One that is linked to nothing is no failure.
libraries() {
    { ldd "$@" 2>/dev/null || true; } | awk '{ for (i = 1; i <= NF; i++) if ($i ~ /^\/.*[^:]$/) print $i }' | sort -u |
        while read -r library; do copy "$library"; done
}

# bring PROGRAM…: they go before those of BusyBox.
bring() {
    local name program
    for name in "$@"; do
        program=$(type -P "$name") || fail "$name is missing: scripts/install.sh brings it"
        cp -L "$program" "$root/usr/bin/$name"
        libraries "$program"
    done
}

# begin_image GUEST…: BusyBox, containerd, a packet filter, and these images for the machine's engine.
begin_image() {
    local name
    root=$(mktemp -d)
    trap 'rm -rf "$root"' EXIT
    mkdir -p "$root"/{bin,usr/bin,etc,proc,sys,dev,tmp,run,var/lib,var/log,images}
    ln -s /run "$root/var/run"
    cp /bin/busybox "$root/bin/busybox"
    for name in $("$root/bin/busybox" --list); do [ "$name" = busybox ] || ln -s busybox "$root/bin/$name"; done
    bring containerd containerd-shim-runc-v2 ctr runc {iptables,ip6tables}{,-save,-restore}
    for name in /usr/lib/*/xtables/*.so; do copy "$name"; done
    libraries /usr/lib/*/xtables/*.so
    printf 'root:x:0:0:root:/:/bin/sh\n' >"$root/etc/passwd"
    printf 'root:x:0:\ndocker:x:999:\n' >"$root/etc/group"
    printf 'passwd: files\ngroup: files\nhosts: files dns\n' >"$root/etc/nsswitch.conf"
    copy /etc/ssl/certs/ca-certificates.crt
    as_root docker save "$@" >"$root/images/guests.tar"
}

# end_image NAME OPTION…: options are those of `docker import`.
end_image() { as_root tar -C "$root" -c . | as_root docker import "${@:2}" - "$1" >/dev/null; }

# Tells containerd where the plugins of CNI are, and of a sandbox that needs no registry.
configure_containerd() {
    mkdir -p "$root/etc/containerd"
    cat >"$root/etc/containerd/config.toml" <<'CONFIG'
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "jeroboam-pause:1"
restrict_oom_score_adj = true
cni.bin_dir = "/usr/lib/cni"
CONFIG
}
