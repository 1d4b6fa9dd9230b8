
# A machine of the coe swarm: an engine that stands alone.
boot() { docker_engine; }
