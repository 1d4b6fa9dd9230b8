
# The master of the coe mesos: ZooKeeper out of its package, which needs no settings where there is one, Mesos, and Marathon.
boot() {
    local here="zk://$ADDRESS:2181"
    need mesos-master marathon
    systemctl cat zookeeper >/dev/null || fail "the image lacks the service zookeeper"
    retire mesos-master mesos-slave mesos-agent marathon zookeeper
    keep /var/lib/zookeeper /var/lib/mesos
    systemctl enable -q --now zookeeper
    service mesos "$(command -v mesos-master)" "--zk=$here/mesos" --quorum=1 --work_dir=/var/lib/mesos "--ip=$ADDRESS" "--hostname=$ADDRESS" "--cluster=$CLUSTER"
    service marathon "$(command -v marathon)" --master "$here/mesos" --zk "$here/marathon" --hostname "$ADDRESS" --http_port "$API_PORT"
    await 900 Marathon curl -sSf --noproxy '*' "http://$ADDRESS:$API_PORT/v2/info"
}
