
# A minion of the coe mesos: an agent that runs containers with a Docker Engine which only this machine reaches.

is_known() { [[ $(curl -sSf --noproxy '*' "http://$MASTERS:5050/slaves") == *"\"hostname\":\"$ADDRESS\""* ]]; }

boot() {
    local agent
    need docker
    # Its name of old.
    agent=$(command -v mesos-agent || command -v mesos-slave) || fail "the image lacks the program mesos-agent"
    # Otherwise the agent would exit at each start, and the boot would only time out.
    if [ -e /sys/fs/cgroup/cgroup.controllers ] && [[ $("$agent" --version) =~ \ 1\.([0-9]|1[01])\. ]]; then
        fail "Mesos up to 1.11 needs cgroups version 1; boot the image with systemd.unified_cgroup_hierarchy=0"
    fi
    retire mesos-master mesos-slave mesos-agent marathon zookeeper docker.socket docker
    keep /var/lib/docker /var/lib/mesos
    mkdir -p /etc/systemd/system/docker.service.d
    printf '[Service]\nEnvironmentFile=-%s\n' "$folder/proxy" >/etc/systemd/system/docker.service.d/jeroboam.conf
    systemctl daemon-reload
    systemctl enable -q --now docker
    service mesos "$agent" "--master=zk://$MASTERS:2181/mesos" --containerizers=docker,mesos --work_dir=/var/lib/mesos "--ip=$ADDRESS" \
        "--hostname=$ADDRESS" --executor_registration_timeout=10mins "--attributes=jeroboam.node:$(name)"
    await 900 "the Mesos master, or its word of this machine," is_known
}
