# shellcheck shell=bash disable=SC2154 # the variables are machines.sh's
# Sourced by machines.sh: the namespaces that hold the whole test cloud.

# The first process names the state directory, so a reused process id is not taken for it.
is_first_process() { grep -qsxzF "$run" "/proc/$1/cmdline"; }
is_inside() { is_first_process 1; }
running() { is_inside || { [ -s "$run/init.pid" ] && is_first_process "$(cat "$run/init.pid")"; }; }

# inside COMMAND…: proxies of the caller cannot be reached from there.
inside() {
    running || fail "the test cloud is not running; start it with: scripts/machines.sh up"
    local variables enter=()
    mapfile -t variables < <(settings)
    is_inside || enter=(nsenter --target "$(cat "$run/init.pid")" --net --mount --pid --wd="$PWD")
    "${enter[@]}" env -u http_proxy -u https_proxy -u HTTP_PROXY -u HTTPS_PROXY -u all_proxy -u ALL_PROXY "${variables[@]}" "$@"
}

create_namespaces() {
    setsid unshare --net --mount --pid --fork --mount-proc bash -c 'while :; do sleep 3600; done' "$run" >/dev/null 2>&1 </dev/null &
    local parent=$!
    for _ in $(seq 100); do
        tr -d ' ' <"/proc/$parent/task/$parent/children" >"$run/init.pid"
        if running && [ "$(cat "/proc/$(cat "$run/init.pid")/comm")" = bash ]; then break; fi
        sleep 0.1
    done
    # The agent plugs `uplink` into the external network. The APIs listen on loopback, and are forwarded from the outside address.
    inside bash -es <<SCRIPT
mkdir -p /run/netns
mount -t tmpfs tmpfs /run/netns
ip link set lo up
ip link add outside up type veth peer name uplink
ip address add $outside/24 dev outside
sysctl -q net.ipv4.ip_forward=0 net.ipv4.conf.outside.route_localnet=1
for chain in PREROUTING OUTPUT; do
    iptables -t nat -A \$chain -d $outside -p tcp -m multiport --dports 15035,15514:15521 -j DNAT --to 127.0.0.1
done
SCRIPT
}

# Every process in a process namespace ends with its first.
destroy_namespaces() {
    local pid
    pid=$(cat "$run/init.pid")
    kill -KILL "$pid"
    for _ in $(seq 300); do [ ! -d "/proc/$pid" ] || sleep 0.1; done
}

# background NAME COMMAND…: starts a process inside, with $run/NAME.log and $run/NAME.pid. The process id is valid inside only.
background() {
    # shellcheck disable=SC2016 # for the inner shell
    inside bash -c 'setsid "$@" >>"$0.log" 2>&1 </dev/null & echo $! >"$0.pid"' "$run/$1" "${@:2}"
}

is_alive() { [ -s "$1" ] && inside test -d "/proc/$(cat "$1")"; }

# stop_process PID-FILE: kills its process group.
stop_process() {
    is_alive "$1" || return 0
    # shellcheck disable=SC2016 # for the inner shell
    inside bash -c 'kill -KILL -- "-$0"; for _ in $(seq 100); do [ ! -d "/proc/$0" ] || sleep 0.1; done' "$(cat "$1")"
    rm "$1"
}
