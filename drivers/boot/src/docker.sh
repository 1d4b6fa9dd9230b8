
# Disks that are attached from now on are volumes of containers, which the engine mounts by their ids: a new one gets a file system at once.
volumes() {
    # shellcheck disable=SC2016 # that of the unit
    { declare -f format && echo 'format "$1"'; } >"$folder/volume"
    cat >/etc/systemd/system/jeroboam-volume@.service <<UNIT
[Unit]
Description=A file system for the volume %I, if it has none
[Service]
Type=oneshot
ExecStart=$(command -v bash) $folder/volume /dev/%I
UNIT
    mkdir -p /etc/udev/rules.d
    cat >/etc/udev/rules.d/90-jeroboam.rules <<'RULES'
ACTION=="add", SUBSYSTEM=="block", ENV{DEVTYPE}=="disk", ENV{ID_SERIAL}=="?*", ENV{SYSTEMD_WANTS}+="jeroboam-volume@%k.service"
RULES
    systemctl daemon-reload
}

# A Docker Engine that answers over the network: through its door, where the cluster has an authority, and otherwise to whoever gets there.
docker_engine() {
    local open=''
    need dockerd docker
    retire docker.socket docker
    keep /var/lib/docker
    volumes
    [ -s "$folder/ca.key" ] || open="-H tcp://0.0.0.0:$API_PORT"
    mkdir -p /etc/systemd/system/docker.service.d
    cat >/etc/systemd/system/docker.service.d/jeroboam.conf <<UNIT
[Service]
EnvironmentFile=-$folder/proxy
ExecStart=
ExecStart=$(command -v dockerd) -H unix:///var/run/docker.sock $open
UNIT
    systemctl daemon-reload
    systemctl enable -q docker
    systemctl restart docker
    await 120 "the Docker Engine" docker info
    [ -n "$open" ] || open_door
}
