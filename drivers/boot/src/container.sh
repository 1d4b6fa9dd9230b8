
# A machine of Kubernetes that is a container has no systemd, no kernel of its own and no cloud. These take the place of the functions that need
# one; the whole text runs at each of its starts. Its provisioner calls those at the end.

ADDRESS=$(hostname -i | cut -d' ' -f1)
MASTERS=$ADDRESS
pause=2
# The size of the table of connections is the host's matter.
proxy_flags=(--conntrack-max-per-core=0)
# The disk is the host's. By default, a kubelet would run no pod, and delete its images, unless a tenth of that disk is free.
kubelet_flags=('--eviction-hard=memory.available<100Mi' --image-gc-high-threshold=100)

name() { hostname; }

# By name: a container may have another address at its next start.
server() { echo "https://$MASTER:$API_PORT"; }

metadata() { cat "$folder/told" 2>/dev/null; }

signal() { echo "$1 $2" >"$folder/said.$SIGNAL_TOKEN"; }

retire() { :; }

service() {
    printf '%q ' exec "${@:2}" >"/run/$1.service"
    restart "$1"
}

restart() {
    [ -e "/run/$1.service" ] || return 0
    [ ! -e "/run/$1.pid" ] || kill -KILL -- "-$(cat "/run/$1.pid")" || true
    setsid bash -c "while :; do bash /run/$1.service; sleep 2; done" >"/var/log/jeroboam-$1.log" 2>&1 </dev/null &
    echo $! >"/run/$1.pid"
}

# Of control groups of the newer kind, one that has others below it has no processes.
make_room() {
    local groups=/sys/fs/cgroup each
    [ -f $groups/cgroup.controllers ] || return 0
    mkdir -p $groups/machine
    for each in $(<$groups/cgroup.procs); do echo "$each" >$groups/machine/cgroup.procs || true; done
    for each in $(<$groups/cgroup.controllers); do echo "+$each" >$groups/cgroup.subtree_control || true; done
}

prepare() {
    need curl openssl iptables ip mount setsid ctr
    [ ! -e /run/prepared ] || return 0
    # These name the address of its last start.
    rm -rf "$folder"/{said.boot,api.crt,etcd.crt} /etc/cni/net.d /var/lib/cni
    confine
    make_room
    touch /run/prepared
}

prepare_kernel() { echo 1 >/proc/sys/net/ipv4/ip_forward; }

# With the images that came with it.
start_containerd() {
    local archive
    service containerd containerd
    await 60 containerd ctr version
    for archive in /images/*.tar; do [ ! -e "$archive" ] || ctr --namespace k8s.io images import "$archive"; done
}

# All machines are on one bridge, so routes will do: the pods of each have the last number of its address in theirs.
join_pods() {
    local last pods="${PODS%.*.*}"
    for last in $(seq 2 254); do
        [ "$last" = "${ADDRESS##*.}" ] || echo "route replace $pods.$last.0/24 via ${ADDRESS%.*}.$last dev eth0 onlink"
    done | ip -batch -
    iptables -w -t nat -A POSTROUTING -s "$PODS" ! -d "$PODS" -j MASQUERADE
    FLANNEL_SUBNET="$pods.${ADDRESS##*.}.1/24" FLANNEL_MTU=$(</sys/class/net/eth0/mtu)
}

# said TOKEN: what the machine has signalled under it. If nothing yet, what stands in $TOLD becomes its metadata.
said() {
    cat "$folder/said.$1" 2>/dev/null && return
    [ -n "$TOLD" ] || return 0
    echo "$TOLD" >"$folder/told.$$"
    mv "$folder/told.$$" "$folder/told"
}

join_token() { echo "SUCCESS $JOIN_TOKEN"; }

# keep_nodes NAME…: the cluster forgets all others, and runs their pods elsewhere.
keep_nodes() {
    local known each
    known=$(ask /api/v1/nodes -f) || return
    for each in $(grep -o '"kubernetes.io/hostname": *"[^"]*' <<<"$known" | sed 's/.*"//'); do
        [[ " $* " == *" $each "* ]] || ask "/api/v1/nodes/$each" -f -X DELETE -o /dev/null || return
    done
    echo SUCCESS
}
