
boot() {
    docker_engine
    if [ "$NUMBER" = 0 ]; then
        [ "$(state)" = active ] || docker swarm init --advertise-addr "$ADDRESS"
    else
        await 1800 "the swarm of the first master" join manager
    fi
}
