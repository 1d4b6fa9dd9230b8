#!/usr/bin/env bash
# Builds a Debian 12 node image for amd64 virtual machines and bare metal. PROGRAMS is the directory that download.sh made,
# or one with Mesos and Marathon.
set -euo pipefail
fail() { echo "build.sh: $*" >&2; exit 1; }
[ $# = 2 ] || fail "usage: build.sh PROGRAMS OUTPUT.qcow2|OUTPUT.raw"
[ "$(id -u)" = 0 ] || fail "it needs root, for a loop device"
if [ -d "$1/mesos" ]; then
    [ -z "${NVIDIA_TOOLKIT:-}" ] || fail "NVIDIA_TOOLKIT is only for Kubernetes"
elif [ ! -x "$1/bin/kubeadm" ]; then
    fail "$1 has no bin/kubeadm; run download.sh first. For Mesos it needs the directories mesos and marathon"
fi
[ -z "${NVIDIA_TOOLKIT:-}" ] || compgen -G "$NVIDIA_TOOLKIT/*.deb" >/dev/null || fail "NVIDIA_TOOLKIT names no directory with .deb files"
for program in mmdebstrap qemu-img sfdisk mkfs.ext4 systemctl; do
    command -v $program >/dev/null || fail "$program is missing: apt-get install mmdebstrap qemu-utils fdisk e2fsprogs systemd"
done
# In a mount namespace of its own, nothing stays mounted after a failure.
[ -n "${NODE_IMAGE_UNSHARED:-}" ] || NODE_IMAGE_UNSHARED=1 exec unshare --mount "$0" "$@"

programs=$1 output=$2 here=$(dirname "$(realpath "$0")")
installer=install.sh lists=("$here"/{,machine-}packages.txt) kernel_options='console=tty0 console=ttyS0,115200'
if [ -d "$programs/mesos" ]; then
    installer=mesos.sh lists+=("$here/mesos-packages.txt")
    [ ! -e "$programs/packages.txt" ] || lists+=("$programs/packages.txt")
    # No release of Mesos supports cgroups version 2.
    kernel_options+=' systemd.unified_cgroup_hierarchy=0'
fi
packages=$(grep -hv '^#' "${lists[@]}" | paste -sd,) components=main format=qcow2
[[ $output != *.raw ]] || format=raw
if [ -n "${NVIDIA_TOOLKIT:-}" ]; then
    packages+=,linux-headers-amd64,nvidia-kernel-dkms,nvidia-smi,libcuda1 components+=,contrib,non-free
fi
work=$(mktemp -d "$(dirname "$output")/node-image.XXXXXX")
work=$(realpath "$work") root=$work/root loop=''
clean_up() {
    ! mountpoint -q "$root" || umount --recursive "$root"
    [ -z "$loop" ] || losetup --detach "$loop"
    rm -rf --one-file-system "$work"
}
trap clean_up EXIT

mirror_has_firmware() {
    case ${DEBIAN_MIRROR:-} in
        '') true ;;
        deb\ *) [[ $DEBIAN_MIRROR = *non-free-firmware* ]] ;;
        *://*)
            for name in InRelease Release; do
                /usr/lib/apt/apt-helper -qq -oAPT::Sandbox::User=root download-file "${DEBIAN_MIRROR%/}/dists/bookworm/$name" "$work/Release" && break
            done
            grep -q '^Components:.*non-free-firmware' "$work/Release" ;;
        *) grep -qs non-free-firmware "$DEBIAN_MIRROR" ;;
    esac
}
warning=''
if mirror_has_firmware; then
    packages+=,$(grep -v '^#' "$here/firmware-packages.txt" | paste -sd,) components+=,non-free-firmware
else
    warning='DEBIAN_MIRROR has no component non-free-firmware, so the image lacks the firmware that bare metal may need'
fi

truncate --size=4G "$work/disk"
# GRUB for BIOS, GRUB for UEFI, and the root file system, which is last so that it can grow.
sfdisk --quiet "$work/disk" <<'TABLE'
label: gpt
size=1MiB, type=21686148-6449-6E6F-744E-656564454649
size=64MiB, type=uefi
type=linux
TABLE
loop=$(losetup --find --show --partscan "$work/disk")
# Some kernels cannot read this partition table themselves.
partx --update "$loop"
mkfs.ext4 -q -L root "${loop}p3"
mkdir "$root"
mount "${loop}p3" "$root"

# Without a mirror, mmdebstrap takes Debian's own with the security updates.
mmdebstrap --variant=apt --mode=root --architectures=amd64 --components="$components" --include="$packages" \
    bookworm "$root" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"}
"$here/$installer" "$root" "$programs"
[ -z "${NVIDIA_TOOLKIT:-}" ] || "$here/nvidia.sh" "$root" "$NVIDIA_TOOLKIT"

echo 'LABEL=root / ext4 defaults 0 1' >"$root/etc/fstab"
echo '127.0.0.1 localhost' >"$root/etc/hosts"
echo 'datasource_list: [ConfigDrive, OpenStack, None]' >"$root/etc/cloud/cloud.cfg.d/90-openstack.cfg"
# Otherwise cloud-init fails to set a locale that the image lacks.
echo 'LANG=C.UTF-8' >"$root/etc/default/locale"
# Each node makes its own identity.
: >"$root/etc/machine-id"
ln -sf ../run/resolvconf/resolv.conf "$root/etc/resolv.conf"
rm -f "$root"/etc/{hostname,resolvconf/resolv.conf.d/original,ssh/ssh_host_*} "$root/var/lib/dbus/machine-id"

# Without this GRUB would name the loop device as the root file system.
cat >"$root/etc/default/grub.d/node.cfg" <<GRUB
GRUB_TIMEOUT=0
GRUB_TERMINAL=console
GRUB_DEVICE=LABEL=root
GRUB_DISABLE_LINUX_UUID=true
GRUB_CMDLINE_LINUX="$kernel_options"
GRUB
for directory in dev proc sys; do mount --bind "/$directory" "$root/$directory"; done
chroot "$root" grub-install --target=i386-pc --modules=part_gpt "$loop"
chroot "$root" update-grub
# Firmware without a boot entry starts BOOTX64.EFI. With mtools, the host's kernel needs no FAT.
install -D "$root/usr/lib/grub/x86_64-efi/monolithic/grubx64.efi" "$root/tmp/EFI/BOOT/BOOTX64.EFI"
install -D /dev/stdin "$root/tmp/EFI/debian/grub.cfg" <<GRUB
search --fs-uuid --set=root $(blkid --probe --output value --match-tag UUID "${loop}p3")
configfile /boot/grub/grub.cfg
GRUB
chroot "$root" mformat -i "${loop}p2" -F -v EFI -T "$(blockdev --getsz "${loop}p2")" -h 64 -s 32
chroot "$root" mcopy -i "${loop}p2" -s /tmp/EFI ::
rm -r "$root/tmp/EFI"
# Deleted packages would still take space in the image. Not every file system can free it.
sync --file-system "$root"
fstrim "$root" || true
umount --recursive "$root"
qemu-img convert -f raw -O "$format" "$work/disk" "$output"
[ -z "$warning" ] || echo "build.sh: warning: $warning" >&2
echo "build.sh: wrote $output"
