#!/usr/bin/env bash
# Builds a Debian 12 node image for amd64 virtual machines with BIOS firmware. PROGRAMS is the directory that download.sh made.
set -euo pipefail
fail() { echo "build.sh: $*" >&2; exit 1; }
[ $# = 2 ] || fail "usage: build.sh PROGRAMS OUTPUT.qcow2"
[ "$(id -u)" = 0 ] || fail "it needs root, for a loop device"
[ -x "$1/bin/kubeadm" ] || fail "$1 has no bin/kubeadm; run download.sh first"
for program in mmdebstrap qemu-img sfdisk mkfs.ext4 systemctl; do
    command -v $program >/dev/null || fail "$program is missing: apt-get install mmdebstrap qemu-utils fdisk e2fsprogs systemd"
done
# In a mount namespace of its own, nothing stays mounted after a failure.
[ -n "${NODE_IMAGE_UNSHARED:-}" ] || NODE_IMAGE_UNSHARED=1 exec unshare --mount "$0" "$@"

programs=$1 output=$2 here=$(dirname "$(realpath "$0")")
# cloud-init sets routes with net-tools' `route`, and grows the root partition with cloud-guest-utils' `growpart`, which calls `sfdisk`.
virtual_machine=linux-image-cloud-amd64,grub-pc,cloud-guest-utils,fdisk,ifupdown,net-tools,openssh-server,sudo,systemd-timesyncd
work=$(mktemp -d "$(dirname "$output")/node-image.XXXXXX")
work=$(realpath "$work") root=$work/root loop=''
clean_up() {
    ! mountpoint -q "$root" || umount --recursive "$root"
    [ -z "$loop" ] || losetup --detach "$loop"
    rm -rf --one-file-system "$work"
}
trap clean_up EXIT

truncate --size=4G "$work/disk"
echo 'start=2048, type=83, bootable' | sfdisk --quiet "$work/disk"
loop=$(losetup --find --show --partscan "$work/disk")
# Some kernels cannot read this partition table themselves.
partx --update "$loop"
mkfs.ext4 -q -L root "${loop}p1"
mkdir "$root"
mount "${loop}p1" "$root"

# Without a mirror, mmdebstrap takes Debian's own with the security updates.
mmdebstrap --variant=apt --mode=root --architectures=amd64 --include="$(paste -sd, "$here/packages.txt"),$virtual_machine" \
    bookworm "$root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"}
"$here/install.sh" "$root" "$programs"

echo 'LABEL=root / ext4 defaults 0 1' >"$root/etc/fstab"
echo '127.0.0.1 localhost' >"$root/etc/hosts"
echo 'datasource_list: [ConfigDrive, OpenStack, None]' >"$root/etc/cloud/cloud.cfg.d/90-openstack.cfg"
# Each node makes its own identity.
: >"$root/etc/machine-id"
: >"$root/etc/resolv.conf"
rm -f "$root"/etc/{hostname,ssh/ssh_host_*} "$root/var/lib/dbus/machine-id"

# Without this GRUB would name the loop device as the root file system.
cat >"$root/etc/default/grub.d/node.cfg" <<'GRUB'
GRUB_TIMEOUT=0
GRUB_DEVICE=LABEL=root
GRUB_DISABLE_LINUX_UUID=true
GRUB_CMDLINE_LINUX="console=tty0 console=ttyS0,115200"
GRUB
for directory in dev proc sys; do mount --bind "/$directory" "$root/$directory"; done
chroot "$root" grub-install --target=i386-pc --modules=part_msdos "$loop"
chroot "$root" update-grub
umount --recursive "$root"
qemu-img convert -O qcow2 "$work/disk" "$output"
echo "build.sh: wrote $output"
