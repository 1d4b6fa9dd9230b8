
# The API's virtual IP; openstack/src/keepalived.rs renders the configuration.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

# A service. An interface may have another name after a reboot.
run_keepalived() {
    sed "s/INTERFACE/$(node_interface)/" "$folder/keepalived.template" >"$folder/keepalived.conf"
    exec keepalived --dont-fork --vrrp --log-console --no-syslog --use-file "$folder/keepalived.conf"
}

start_keepalived() {
    [ -s "$folder/keepalived.template" ] || return 0
    need keepalived
    daemon keepalived run_keepalived
    # It exits at once if it refuses its configuration.
    sleep 2
    await 30 keepalived systemctl is-active -q jeroboam-keepalived
}

has_counted_vrrp() { iptables -w -t raw -nvxL PREROUTING | awk -v group="$1" '$1 > 0 && index($0, " " group) {found = 1} END {exit !found}'; }

# A master that does not hear the others would take the address from them, although it has no API server yet. So it listens first.
join_keepalived() {
    local group is_heard=true
    [ -s "$folder/keepalived.template" ] || return 0
    group=$(awk '$1 == "vrrp_mcast_group4" {print $2}' "$folder/keepalived.template")
    ip link set "$(node_interface)" allmulticast on
    iptables -w -t raw -I PREROUTING -p 112 -d "$group"
    (await 60 "VRRP of the other masters" has_counted_vrrp "$group") || is_heard=false
    iptables -w -t raw -D PREROUTING -p 112 -d "$group"
    ip link set "$(node_interface)" allmulticast off
    "$is_heard" || fail "keepalived cannot hear the other masters; the network must pass link-local multicast of IP protocol 112"
    start_keepalived
}
