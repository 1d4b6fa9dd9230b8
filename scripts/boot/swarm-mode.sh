# Sourced by boot.sh: two machines become one swarm. Then the bay gets another authority, phase by phase, and the engines go on.

api=2376

script() { cat common.sh authorities.sh door.sh docker.sh swarm.sh "swarm-$1.sh"; }

# An engine in a container may lack packet filters and overlays.
furnish() {
    mkdir -p "$1/etc/docker"
    echo '{"iptables": false, "ip6tables": false, "storage-driver": "vfs"}' >"$1/etc/docker/daemon.json"
    cp /lib/systemd/system/docker.{service,socket} "$1/etc/systemd/system"
}

# heard CLIENT AUTHORITY: whether the engines of both machines hear this client, and are known by this authority.
heard() {
    local address who=(--cacert "$work/$2.crt" --cert "$work/$1-client.crt" --key "$work/$1-client.key")
    for address in "$first" "$second"; do
        [ "$(curl -s --noproxy '*' "${who[@]}" "https://$address:$api/_ping")" = OK ] || return 1
    done
}

nodes() { inside master docker node ls --format '{{.Hostname}} {{.Status}}'; }

judge() {
    local engine client
    [ "$(nodes | grep -c ' Ready$')" = 2 ] || fail "two machines should be ready: $(nodes)"
    echo "boot: both machines are one swarm"
    engine=$(inside master cat /run/docker.pid)
    heard old old || fail "a client of the authority should be heard"
    ! heard new old || fail "a stranger should not be heard"
    rotate both "$work/old.key" "$work/old.crt" "$work/new.crt"
    for client in old new; do heard "$client" old || fail "a client of the $client authority should be heard, and find the engine it knows"; done
    rotate new "$work/new.key" "$work/new.crt"
    heard new new || fail "a client of the new authority should be heard"
    ! heard old new || fail "a client of the old authority should not be heard any more"
    [ "$(inside master cat /run/docker.pid)" = "$engine" ] || fail "the engine should have gone on"
    [ "$(nodes | grep -c ' Ready$')" = 2 ] || fail "two machines should still be ready: $(nodes)"
    echo "boot: both machines have another authority, and their engines went on"
}
