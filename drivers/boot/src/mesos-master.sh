
# The master of the coe mesos: ZooKeeper out of its package, Mesos, and Marathon.

# Debian 12's package stores in /tmp, so a reboot would lose all apps. Upstream's admin server would take Marathon's port.
# An image that has the file elsewhere keeps its own settings.
configure_zookeeper() {
    local config setting
    for config in /etc/zookeeper/conf/zoo.cfg /etc/zookeeper/zoo.cfg; do
        [ -f "$config" ] || continue
        for setting in dataDir=/var/lib/zookeeper admin.enableServer=false autopurge.purgeInterval=24; do
            sed -i --follow-symlinks "/^ *${setting%=*} *=/d" "$config"
            printf '\n%s\n' "$setting" >>"$config"
        done
        # Debian's file has a sentence in place of the number, and the new data directory links to it.
        echo 1 >"${config%/*}/myid"
        return
    done
}

# systemd does not notice the end of a process that an init script has started.
supervise_zookeeper() {
    [ -x /etc/init.d/zookeeper ] || return 0
    mkdir -p /etc/systemd/system/zookeeper.service.d
    printf '%s\n' '[Service]' PIDFile=/run/zookeeper/zookeeper.pid RemainAfterExit=no Restart=always RestartSec=5 \
        >/etc/systemd/system/zookeeper.service.d/jeroboam.conf
}

boot() {
    local here="zk://$ADDRESS:2181"
    need mesos-master marathon
    systemctl cat zookeeper >/dev/null || fail "the image lacks the service zookeeper"
    retire mesos-master mesos-slave mesos-agent marathon zookeeper
    keep /var/lib/zookeeper /var/lib/mesos
    configure_zookeeper
    supervise_zookeeper
    # `enable --now` would not start an init script.
    activate zookeeper
    service mesos "$(command -v mesos-master)" "--zk=$here/mesos" --quorum=1 --work_dir=/var/lib/mesos "--ip=$ADDRESS" "--hostname=$ADDRESS" "--cluster=$CLUSTER"
    # Without the variable, libmesos looks up the host's name, and exits if that fails.
    service marathon /usr/bin/env "LIBPROCESS_IP=$ADDRESS" "$(command -v marathon)" --master "$here/mesos" --zk "$here/marathon" \
        --hostname "$ADDRESS" --http_port "$API_PORT"
    await 900 Marathon curl -sSf --noproxy '*' "http://$ADDRESS:$API_PORT/v2/info"
}
