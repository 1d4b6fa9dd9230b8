#!/usr/bin/env bash
# Makes NVIDIA's runtime the default in a root file system that has NVIDIA's driver, after install.sh.
# TOOLKIT holds the Debian packages of the NVIDIA Container Toolkit.
set -euo pipefail
fail() { echo "nvidia.sh: $*" >&2; exit 1; }
[ $# = 2 ] || fail "usage: nvidia.sh ROOT TOOLKIT"
root=$1 toolkit=$2

compgen -G "$root/lib/modules/*/updates/dkms/nvidia*.ko*" >/dev/null || fail "DKMS has not built the driver for the image's kernel"
install -Dm644 -t "$root/tmp/toolkit" "$toolkit"/*.deb
chroot "$root" dpkg --install --recursive /tmp/toolkit
rm -r "$root/tmp/toolkit"
[ -x "$root/usr/bin/nvidia-container-runtime" ] || fail "no package in $toolkit has nvidia-container-runtime"
# DKMS made this key to sign the modules, and all nodes would share it.
rm -f "$root"/var/lib/dkms/mok.{key,pub}

config=$root/etc/containerd/config.toml plugin=io.containerd.cri.v1.runtime
! grep -qx 'version = 2' "$config" || plugin=io.containerd.grpc.v1.cri
# Not in conf.d, because some versions of containerd replace a plugin's whole section with an imported one.
cat >>"$config" <<CONFIG
[plugins."$plugin".containerd]
  default_runtime_name = "nvidia"
[plugins."$plugin".containerd.runtimes.nvidia]
  runtime_type = "io.containerd.runc.v2"
[plugins."$plugin".containerd.runtimes.nvidia.options]
  BinaryName = "/usr/bin/nvidia-container-runtime"
  SystemdCgroup = true
CONFIG
