
# A machine of the coe swarm-mode. The first master begins the swarm; every other machine asks a master for the token with which it joins.

# at ADDRESS COMMAND…: Docker on a master, which knows this machine by its certificate.
at() {
    local address="$1"
    shift
    timeout 20 docker -H "tcp://$address:$API_PORT" --tlsverify --tlscacert "$folder/ca.crt" --tlscert "$folder/engine.crt" --tlskey "$folder/engine.key" "$@"
}

# Whether this machine is in a swarm: active, inactive, or on its way.
state() { docker info --format '{{.Swarm.LocalNodeState}}'; }

# What the swarm remembers under the name of this machine is over: it has another image since.
forget() {
    local former
    for former in $(at "$1" node ls -q --filter "name=$(name)"); do
        at "$1" node demote "$former" || true
        at "$1" node rm --force "$former" || true
    done
}

# join worker|manager: by any master that can say how.
join() {
    local address token state
    state=$(state)
    [ "$state" = inactive ] || { [ "$state" = active ]; return; }
    for address in $MASTERS; do
        token=$(at "$address" swarm join-token -q "$1") || continue
        forget "$address"
        docker swarm join --advertise-addr "$ADDRESS" --token "$token" "$address:2377"
        return
    done
    return 1
}
