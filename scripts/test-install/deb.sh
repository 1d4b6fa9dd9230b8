# shellcheck shell=bash disable=SC2154 # the variables are those of test-install.sh
# The Debian package; members are services of systemd in three containers with a minimal Debian.

inside() { docker exec "$name-$1" "${@:2}"; }

# The release of this machine, from the mirrors that its apt uses.
import_debian() {
    local release archive sources
    release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    archive="$JEROBOAM_CACHE/debian-$release.tar"
    if [ ! -e "$archive" ]; then
        mapfile -t sources < <(find /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources -size +0 2>/dev/null)
        as_root timeout 900 mmdebstrap --quiet --variant=apt --format=tar --include=systemd,adduser,ca-certificates \
            --aptopt="Acquire::Retries \"3\"; $(apt-config dump Acquire::http Acquire::https)" "$release" "$archive.new" "${sources[@]}"
        mv "$archive.new" "$archive"
    fi
    docker import "$archive" "$name" >/dev/null
}

install_members() {
    local package member
    package=$(newest '*.deb')
    import_debian
    for member in 1 2 3; do
        # systemd needs its own cgroups and, for the unit's sandbox, mount namespaces.
        docker run --detach --tty --name "$name-$member" --network host --cgroupns private --cap-add SYS_ADMIN --tmpfs /run \
            --security-opt seccomp=unconfined --security-opt apparmor=unconfined -e container=docker \
            -v "$package:/jeroboam.deb:ro" -v "$work:$work" -v /var/run/docker.sock:/docker.sock "$name" \
            sh -c 'findmnt -rno TARGET -R /sys/fs/cgroup | xargs -n 1 mount -o remount,bind,rw; exec /lib/systemd/systemd --unit=basic.target' \
            >/dev/null
        eventually "systemd runs on machine $member" inside "$member" systemctl is-active basic.target
        inside "$member" dpkg -i /jeroboam.deb >/dev/null
        inside "$member" groupadd --non-unique --gid "$(stat -c %g /var/run/docker.sock)" docker
        inside "$member" usermod -aG docker jeroboam
    done
    # shellcheck disable=SC2034 # read by test-install.sh
    socket=/docker.sock
    expect "the service waits for its configuration" inactive "$(inside 1 systemctl is-active jeroboam)"
}

etc() { echo /etc/jeroboam; }

jeroboam_on() { inside "$(($1 > 0 ? $1 : 1))" jeroboam "${@:2}"; }

start_member() {
    inside "$1" cp -r "$work/$1/." /etc/jeroboam
    inside "$1" chown -R jeroboam /etc/jeroboam/tls
    inside "$1" systemctl enable --quiet --now jeroboam || { inside "$1" journalctl -n 20 -u jeroboam >&2; fail "member $1 did not start"; }
    # No polling here: with Type=notify, the port is open when systemctl returns.
    curl -fsS --noproxy '*' -o /dev/null "http://$(address "$1")/livez"
}

kill_member() { inside "$1" systemctl kill --signal=KILL jeroboam; }

revive_member() {
    eventually "systemd has restarted the member" inside "$1" systemctl is-active jeroboam
    expect "it was restarted once" 1 "$(inside "$1" systemctl show --value -p NRestarts jeroboam)"
}

check_installation() {
    local pid
    expect "the state directory is private" "jeroboam 700" "$(inside 1 stat -c '%U %a' /var/lib/jeroboam)"
    inside 1 sh -c 'ls /var/lib/jeroboam-membership/member-1.*.record' >/dev/null || fail "the unit must let a member write its record"
    inside 1 ls /usr/share/man/man1/jeroboam{,-upgrade-finalize}.1.gz /usr/share/bash-completion/completions/jeroboam \
        /usr/share/zsh/vendor-completions/_jeroboam /usr/share/fish/vendor_completions.d/jeroboam.fish >/dev/null
    inside 1 systemd-analyze security --offline=true --threshold=20 /lib/systemd/system/jeroboam.service | tail -n 1
    pid=$(inside 1 systemctl show --value -p MainPID jeroboam)
    expect "the system call filter is active" 2 "$(inside 1 sed -n 's/^Seccomp:\s*//p' "/proc/$pid/status")"
    inside 1 dpkg -i /jeroboam.deb >/dev/null
    expect "a package upgrade restarts nothing" "$pid" "$(inside 1 systemctl show --value -p MainPID jeroboam)"
    inside 2 systemctl stop jeroboam
    expect "the service stops gracefully" success "$(inside 2 systemctl show --value -p Result jeroboam)"
    inside 1 dpkg --purge jeroboam >/dev/null
    inside 1 test ! -e "/proc/$pid" -a -e /var/lib/jeroboam/IDENTITY || fail "a purge must stop the member and keep its data"
    echo "ok: a purge stops the member and keeps its data"
}

remove_members() {
    docker rm -fv "$name"-{1,2,3}
    docker rmi "$name"
} >/dev/null 2>&1
