#!/usr/bin/env bash
# Turns a Debian root file system into a Mesos node. It must have the packages of packages.txt and mesos-packages.txt.
# PROGRAMS holds mesos/, which is Mesos as installed under /usr/local, and marathon/lib/, which has Marathon's jars.
set -euo pipefail
fail() { echo "mesos.sh: $*" >&2; exit 1; }
[ $# = 2 ] || fail "usage: mesos.sh ROOT PROGRAMS"
root=$1 programs=$2
files=$(dirname "$(realpath "$0")")/files

for path in sbin/mesos-master sbin/mesos-agent libexec/mesos/mesos-docker-executor lib/libmesos.so; do
    [ -e "$programs/mesos/$path" ] || fail "$programs has no mesos/$path"
done
compgen -G "$programs/marathon/lib/*marathon*.jar" >/dev/null || fail "$programs has no jar of Marathon in marathon/lib"

cp -RP --preserve=mode "$programs/mesos/." "$root/usr/local"
install -Dm644 -t "$root/opt/marathon/lib" "$programs"/marathon/lib/*.jar
install -m755 "$files/marathon" "$root/usr/local/bin/marathon"
chroot "$root" ldconfig
chroot "$root" /usr/local/sbin/mesos-agent --version ||
    fail "Mesos does not start in the image; list the Debian 12 packages of its libraries in $programs/packages.txt"
# The boot script starts what the node's role needs.
chroot "$root" update-rc.d zookeeper disable
systemctl --quiet --root="$root" mask keepalived.service
