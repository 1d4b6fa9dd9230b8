//! Builds the node image with its published recipe, and boots it in QEMU through its boot loader to the end of cloud-init.

use anyhow::{Context, Result, ensure};

use super::expect;
use crate::{
    command,
    files::{self, cache},
    install,
    machines::{images::CURRENT, programs},
};

/// Each line shows one property of the node on the serial console.
const USER_DATA: &str = r#"#cloud-config
ssh_genkeytypes: [ed25519]
locale: false
runcmd:
  - |
    exec >/dev/ttyS0
    echo "check host=$(hostname)"
    echo "check kubeadm=$(kubeadm version -o short)"
    echo "check containerd=$(systemctl is-active containerd)"
    echo "check bridge-filter=$(cat /proc/sys/net/bridge/bridge-nf-call-iptables)"
    echo "check address=$(ip -4 -o address show scope global | grep -o '10.0.2.15')"
    echo "check grown=$([ "$(df --output=size -BG / | tr -dc 0-9)" -gt 6 ] && echo yes)"
final_message: check cloud-init=finished
power_state: {mode: poweroff}
"#;

pub(crate) fn run() -> Result<()> {
    if !command::is_root() || install::architecture()? != "amd64" {
        skip!("building the node image needs root on amd64; run: sudo -E cargo xtask test-node-image");
    }
    install::debian(&["mmdebstrap", "qemu-utils", "fdisk", "e2fsprogs", "systemd", "genisoimage"])?;
    let (programs, qemu, work) = (programs::node(CURRENT)?, install_qemu()?, cache("node-image"));
    files::clear(&work)?;
    let mirror = format!("deb {} bookworm main", install::debian_mirror()?);
    cmd!("deploy/node-image/build.sh {programs} {work}/node.qcow2").env("DEBIAN_MIRROR", &mirror).limit(1800).quietly()?;
    cmd!("qemu-img resize {work}/node.qcow2 8G").quietly()?;

    files::write(&format!("{work}/drive/openstack/latest/meta_data.json"), r#"{"uuid": "1", "hostname": "node-1"}"#)?;
    files::write(&format!("{work}/drive/openstack/latest/user_data"), USER_DATA)?;
    cmd!("genisoimage -quiet -R -J -V config-2 -o {work}/drive.iso {work}/drive").quietly()?;
    // Emulated, because /dev/kvm can exist and not work. The network has DHCP, and leads nowhere. GRUB needs a video card.
    let boot = cmd!(
        "env {qemu...} -nodefaults -vga std -display none -no-reboot -serial file:{work}/console.log -m 2048 -accel tcg,tb-size=1024
         -cpu qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt -drive file={work}/node.qcow2,if=virtio,cache=unsafe
         -drive file={work}/drive.iso,media=cdrom,if=ide -netdev user,id=n,restrict=on -device virtio-net-pci,netdev=n,romfile=
         -device virtio-rng-pci -smbios 'type=1,product=OpenStack Nova'"
    );
    let console = format!("{work}/console.log");
    boot.limit(1200).run().with_context(|| files::tail(&console, 30))?;

    let (output, version) = (String::from_utf8_lossy(&std::fs::read(&console)?).into_owned(), format!("v{CURRENT}"));
    let checks = [("host", "node-1"), ("kubeadm", &version), ("containerd", "active"), ("bridge-filter", "1"), ("address", "10.0.2.15")];
    for (name, value) in checks.into_iter().chain([("grown", "yes"), ("cloud-init", "finished")]) {
        let found = output.split(&format!("check {name}=")).nth(1).and_then(|rest| rest.split(char::is_whitespace).next());
        expect(name, found, Some(value)).with_context(|| format!("see {console}"))?;
    }
    ensure!(!output.contains("Traceback"), "a module of cloud-init failed; see {console}");
    files::remove(&work)
}

/// Returns the arguments for `env`. QEMU is unpacked into the cache, because Debian's package would downgrade a backported `qemu-utils`.
fn install_qemu() -> Result<Vec<String>> {
    let root = cache("qemu");
    let arguments = ["install", "--download-only", "--reinstall", "--no-install-recommends", "qemu-system-x86"];
    install::once(&root, "qemu-system-x86", || install::unpack(&root, "bookworm", &arguments))?;
    let libraries = format!("LD_LIBRARY_PATH={root}/usr/lib/x86_64-linux-gnu:{root}/lib/x86_64-linux-gnu");
    let modules = format!("QEMU_MODULE_DIR={root}/usr/lib/x86_64-linux-gnu/qemu");
    let firmware = ["seabios", "qemu"].into_iter().flat_map(|name| ["-L".to_owned(), format!("{root}/usr/share/{name}")]);
    Ok([libraries, modules, format!("{root}/usr/bin/qemu-system-x86_64")].into_iter().chain(firmware).collect())
}
