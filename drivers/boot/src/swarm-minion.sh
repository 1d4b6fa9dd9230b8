
boot() {
    docker_engine
    await 1800 "the swarm of the masters" join worker
}
