#!/usr/bin/env bash
# The image of the machines of a local bay of the coe swarm-mode: a Docker Engine out of the packages that this machine has installed, with the
# libraries that it needs and nothing else. Its engine answers on port 2375, without TLS. Imported under the name that is printed, unless it
# is there already; `swarm-node.sh anew` makes it again.
. "$(dirname "$0")/env.sh"
. scripts/image.sh

image=jeroboam/swarm-node:1

# What a machine does: processes go out of the way of the control groups that its engine is to manage, then the engine starts, with
# less and less until it can; then it is given the images that came with it.
init() {
    cat <<'INIT'
#!/bin/sh
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
group=/sys/fs/cgroup
if [ -f $group/cgroup.controllers ]; then
    mkdir -p $group/machine
    for pid in $(cat $group/cgroup.procs); do echo "$pid" >$group/machine/cgroup.procs 2>/dev/null; done
    for controller in $(cat $group/cgroup.controllers); do echo "+$controller" >$group/cgroup.subtree_control 2>/dev/null; done
fi
# Of the older kind they are shown read-only to a container that is not privileged.
for controller in $group/*; do mount -o remount,bind,rw "$controller" 2>/dev/null; done
mkdir -p /run /tmp
engine() {
    dockerd -H tcp://0.0.0.0:2375 -H unix:///var/run/docker.sock --tls=false "$@" &
    pid=$!
    for _ in $(seq 60); do
        docker info >/dev/null 2>&1 && return 0
        kill -0 $pid 2>/dev/null || return 1
        sleep 0.5
    done
    kill $pid
    return 1
}
engine || engine --iptables=false --ip6tables=false || engine --iptables=false --ip6tables=false --storage-driver=vfs || exit 1
for archive in /images/*.tar; do [ -e "$archive" ] && docker load -i "$archive"; done
trap 'kill $pid' TERM
wait $pid
INIT
}

make() {
    begin_image jeroboam/busybox:1
    bring dockerd docker docker-init docker-proxy
    init >"$root/init"
    chmod +x "$root/init"
    end_image "$image" --change 'ENTRYPOINT ["/init"]'
}

"$(dirname "$0")/docker.sh" up >&2
if [ "${1:-}" = anew ] || ! as_root docker image inspect "$image" >/dev/null 2>&1; then
    make
fi
echo "$image"
