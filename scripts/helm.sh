#!/usr/bin/env bash
# Tests the Helm chart on a one-node Kubernetes with a real kubelet, kube-proxy and CoreDNS. The node is a runc container with its own
# namespaces and cgroups and no route out. It needs root, and micromamba for the first run. docs/operating/helm.md lists the checks.
caller=$PWD
. "$(dirname "$0")/env.sh"
. scripts/machines/programs.sh

usage="usage: helm.sh [test [BINARY] | up [BINARY] | in COMMAND… | down]"
kubernetes=1.34.0
home="$JEROBOAM_CACHE/helm"
bundle="$home/node"
# Also the name of its cgroups, which must differ between caches.
node="jeroboam-helm-$(cksum <<<"$home" | cut -d' ' -f1)"

runtime() { runc --root "$home/runc" "$@"; }
inside() { runtime exec "$node" "$@"; }

# Packs BusyBox as the pods' sandbox image, because there is no registry.
sandbox_image() {
    local work="$bundle/sandbox"
    mkdir -p "$work"
    tar -C /bin -chf "$work/layer.tar" busybox
    jq -n --arg architecture "$(dpkg --print-architecture)" --arg layer "sha256:$(sha256sum "$work/layer.tar" | cut -d' ' -f1)" '{
        architecture: $architecture, os: "linux", rootfs: {type: "layers", diff_ids: [$layer]},
        config: {Entrypoint: ["/busybox", "sleep", "2147483647"]}
    }' >"$work/config.json"
    echo '[{"Config": "config.json", "RepoTags": ["localhost/sandbox:1"], "Layers": ["layer.tar"]}]' >"$work/manifest.json"
    tar -C "$work" -cf "$bundle/root/images/sandbox.tar" manifest.json config.json layer.tar
}

# The image of `make package`, from the given binary.
member_image() {
    strip -o "$bundle/jeroboam" "$1"
    SOURCE_DATE_EPOCH=$(date +%s) scripts/package/image.sh "$bundle/jeroboam" "$bundle/image" "$bundle/root/images" >/dev/null
    rm -r "$bundle/image" "$bundle/jeroboam"
}

# The node sees the host's programs and this clone, read-only, and none of the host's sockets.
runtime_spec() {
    jq -n --arg node "$node" --arg clone "$PWD" --arg kubernetes "$(realpath "$programs/$kubernetes")" \
        --arg tools "$(realpath "$programs/tools")" --arg etcd "$(realpath "$programs/etcd")" '
        def fresh($path; $type; $options): {destination: $path, type: $type, source: $type, options: $options};
        def shared($path; $source): {destination: $path, type: "bind", source: $source, options: ["bind", "ro"]};
        ("CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP SETFCAP NET_BIND_SERVICE NET_ADMIN NET_RAW " +
            "SYS_CHROOT SYS_PTRACE SYS_ADMIN SYS_NICE MKNOD AUDIT_WRITE" | split(" ") | map("CAP_" + .)) as $capabilities | {
        ociVersion: "1.0.2", root: {path: "root"}, hostname: "node",
        process: {
            user: {uid: 0, gid: 0}, cwd: "/clone", args: ["scripts/helm/node.sh"],
            env: ["PATH=/opt/kubernetes/bin:/opt/etcd/usr/bin:/usr/sbin:/usr/bin:/opt/tools/bin", "HOME=/root", "KUBECONFIG=/pki/admin.kubeconfig"],
            capabilities: {bounding: $capabilities, effective: $capabilities, permitted: $capabilities}
        },
        mounts: [
            fresh("/proc"; "proc"; []), fresh("/dev"; "tmpfs"; ["mode=755"]), fresh("/dev/pts"; "devpts"; ["newinstance", "ptmxmode=0666"]),
            fresh("/dev/shm"; "tmpfs"; []), fresh("/sys"; "sysfs"; ["ro"]), fresh("/sys/fs/cgroup"; "cgroup"; ["rw"]),
            fresh("/run"; "tmpfs"; ["mode=755"]), shared("/usr"; "/usr"), shared("/etc/alternatives"; "/etc/alternatives"),
            shared("/etc/ssl"; "/etc/ssl"), shared("/clone"; $clone), shared("/opt/kubernetes"; $kubernetes), shared("/opt/tools"; $tools),
            shared("/opt/etcd"; $etcd)
        ],
        linux: {cgroupsPath: $node, namespaces: ["pid", "mount", "ipc", "uts", "cgroup", "network"] | map({type: .})}
    }' >"$bundle/config.json"
}

up() {
    local binary="$CARGO_TARGET_DIR/debug/jeroboam" name
    [ "$(id -u)" = 0 ] || lack "the test of the Helm chart needs root"
    [ ! -e "$bundle" ] || fail "the node exists already; remove it with: scripts/helm.sh down"
    if [ -n "${1:-}" ]; then
        binary=$(cd "$caller" && realpath -e "$1")
    else
        scripts/install.sh
        scripts/cargo.sh build --workspace --bins --locked
    fi
    node_programs "$kubernetes"
    fetch_etcd
    mkdir -p "$bundle"/root/{etc,images,root,tmp,var/log}
    for name in bin sbin lib lib64; do ln -s "usr/$name" "$bundle/root/$name"; done
    sandbox_image
    member_image "$binary"
    runtime_spec
    runtime run --detach --bundle "$bundle" "$node" >"$bundle/root/var/log/node.log" 2>&1 </dev/null ||
        fail "runc failed: $(tail -n 3 "$bundle/root/var/log/node.log")"
    for _ in $(seq 900); do
        [ ! -e "$bundle/root/ready" ] || return 0
        [ "$(runtime state "$node" | jq -r .status)" = running ] || break
        sleep 1
    done
    fail "the node did not start: $(tail -n 5 "$bundle/root/var/log/node.log")"
}

# Every process and mount of the node ends with its first process. The logs are kept in $home/log.
down() {
    [ -e "$bundle" ] || return 0
    runtime kill "$node" KILL 2>/dev/null || true
    for _ in $(seq 60); do
        [ "$(runtime state "$node" 2>/dev/null | jq -r .status)" = running ] || break
        sleep 1
    done
    runtime delete --force "$node"
    rm -rf "$home/log"
    mv "$bundle/root/var/log" "$home/log"
    rm -rf --one-file-system "$bundle"
}

case "${1:-test}" in
    test)
        down
        trap down EXIT
        up "${2:-}"
        inside scripts/helm/test.sh || fail "the test failed; the logs are in $home/log"
        ;;
    up) up "${2:-}" ;;
    in) inside "${@:2}" ;;
    down) down ;;
    *) fail "$usage" ;;
esac
