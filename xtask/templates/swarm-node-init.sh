#!/bin/sh
# The first process of a Swarm node: leaves the cgroups that Docker manages, starts Docker with fewer and fewer features until it runs, and
# loads the node's images.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
group=/sys/fs/cgroup
if [ -f $group/cgroup.controllers ]; then
    mkdir -p $group/machine
    # shellcheck disable=SC2013 # the file changes while it is read
    for pid in $(cat $group/cgroup.procs); do echo "$pid" >$group/machine/cgroup.procs 2>/dev/null; done
    read -r controllers <$group/cgroup.controllers
    for controller in $controllers; do echo "+$controller" >$group/cgroup.subtree_control 2>/dev/null; done
fi
# Version 1 cgroups are read-only in a container that is not privileged.
for controller in "$group"/*; do mount -o remount,bind,rw "$controller" 2>/dev/null; done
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
