# Sourced by boot.sh: machines that are containers, on a network that leads nowhere but to this host.

# What a machine sees of this host; none of it can be changed from there.
shared=(-v /usr:/usr:ro -v /etc/alternatives:/etc/alternatives:ro -v /etc/ssl:/etc/ssl:ro -v "$PWD/scripts/boot:/boot:ro")
search=/boot/stand-ins:/opt/kubernetes:/usr/local/bin:/usr/sbin:/usr/bin

# A system without programs, and with the units of its engine alone. Each service writes a file in /var/log.
make_image() {
    local root="$work/root" name
    local units="$root/etc/systemd/system"
    mkdir -p "$units/service.d" "$root"/{etc/{modules-load,sysctl}.d,var/lib,var/log,root,run,tmp,proc,sys,dev,usr}
    for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
    ln -s /run "$root/var/run"
    ln -s /usr/lib/os-release "$root/etc/os-release"
    printf 'root:x:0:0:root:/root:/bin/bash\n' >"$root/etc/passwd"
    printf 'root:x:0:\ndocker:x:999:\n' >"$root/etc/group"
    for name in sysinit basic multi-user; do echo '[Unit]' >"$units/$name.target"; done
    printf '[Service]\nStandardOutput=append:/var/log/%%N.log\nEnvironment=PATH=%s\n' "$search" >"$units/service.d/machine.conf"
    cp /lib/systemd/system/containerd.service "$units"
    furnish "$root"
    tar -C "$root" -c . | as_root docker import --change "ENV PATH=$search" - "$word" >/dev/null
}

make_network() { as_root docker network create --internal --subnet "$range.0/24" --gateway "$gate" "$word" >/dev/null; }

# inside MACHINE COMMAND…
inside() { as_root docker exec "$word-$1" "${@:2}"; }

logs() { inside "$1" bash -c 'tail -n 8 /var/log/*.log' >&2 || as_root docker logs "$word-$1" >&2 || true; }

# soon WHAT COMMAND…: until the command succeeds, for two minutes.
soon() {
    local end=$((SECONDS + 120))
    until "${@:2}" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$end" ] || { logs master; logs minion; fail "it did not come to this: $1"; }
        sleep 1
    done
}

# machine ROLE ADDRESS: starts it, and does what cloud-init does.
machine() {
    birth "$1" "$2" >"$work/$1"
    # As the machines of a local swarm have it: all that a host which is a container itself can give.
    as_root docker run --detach --tty --name "$word-$1" --hostname "$1" --network "$word" --ip "$2" --cap-add ALL --cap-drop SYS_RESOURCE \
        --security-opt seccomp=unconfined --security-opt apparmor=unconfined --security-opt systempaths=unconfined --device-cgroup-rule 'a *:* rwm' \
        --cgroupns private --tmpfs /run:exec -v /var/lib "${shared[@]}" -v "$work:/machine:ro" "$word" /boot/init >/dev/null
    soon "systemd runs on the $1" inside "$1" systemctl is-active multi-user.target
    as_root docker exec --detach "$word-$1" bash "/machine/$1"
}

remove_machines() {
    as_root docker rm -fv "$word-master" "$word-minion" || true
    as_root docker network rm "$word" || true
    as_root docker rmi "$word" || true
} >/dev/null 2>&1
