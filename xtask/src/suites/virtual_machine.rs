//! Builds the node image with its published recipe, and boots it in QEMU through its boot loader to the end
//! of cloud-init.

use std::{fs::File, os::unix::fs::FileExt};

use anyhow::{Context, Result, ensure};

use super::expect;
use crate::{
    command::{self, Command},
    files::{self, cache},
    install,
    machines::{disk_image, images::CURRENT},
};

/// Each line shows one property of the node on the serial console.
const USER_DATA: &str = r#"#cloud-config
ssh_genkeytypes: [ed25519]
runcmd:
  - |
    exec >/dev/ttyS0
    echo "check host=$(hostname)"
    echo "check kubeadm=$(kubeadm version -o short)"
    echo "check containerd=$(ctr version | sed -n '/Server/,$s/ *Version: *v*//p' | cut -d . -f 1)"
    echo "check cri=$(ctr plugins list id==cri | awk 'NR > 1 {print $4}')"
    echo "check keepalived=$(systemctl is-active keepalived)"
    echo "check firmware=$([ -d /sys/firmware/efi ] && echo uefi || echo bios)"
    echo "check drive=$(blkid --label config-2)"
    echo "check dns=$(sed -n 's/^nameserver //p' /etc/resolv.conf)"
    echo "check bridge-filter=$(cat /proc/sys/net/bridge/bridge-nf-call-iptables)"
    echo "check address=$(ip -4 -o address show scope global | grep -o '10.0.2.[0-9]*')"
    echo "check grown=$([ "$(df --output=size -BG / | tr -dc 0-9)" -gt 6 ] && echo yes)"
final_message: check cloud-init=finished
power_state: {mode: poweroff}
"#;

const STATIC_NETWORK: &str = r#"{
    "links": [{"id": "port", "type": "phy", "ethernet_mac_address": "52:54:00:00:00:01"}],
    "networks": [{"id": "provider", "link": "port", "type": "ipv4", "ip_address": "10.0.2.77", "netmask": "255.255.255.0"}],
    "services": [{"type": "dns", "address": "10.0.2.53"}]
}"#;

/// Emulated, because /dev/kvm can exist and not work. The network has DHCP, and leads nowhere. GRUB needs a
/// video card.
const MACHINE: &str = "-machine q35 -nodefaults -vga std -display none -no-reboot -m 2048 -accel \
                       tcg,tb-size=1024
    -cpu qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt -netdev user,id=n,restrict=on -device virtio-rng-pci";

pub(crate) fn run() -> Result<()> {
    if !command::is_root() || install::architecture()? != "amd64" {
        skip!("building the node image needs root on amd64; run: sudo -E cargo xtask test-node-image");
    }
    install::debian(&["genisoimage"])?;
    let qemu = install_qemu()?;
    let work = cache("node-image");
    files::clear(&work)?;
    disk_image::build(&format!("{work}/node.qcow2"))?;
    cmd!("qemu-img resize {work}/node.qcow2 8G").quietly()?;
    as_virtual_machine(&qemu, &work)?;
    as_bare_metal(&qemu, &work)?;
    files::remove(&work)
}

/// BIOS, virtio and DHCP, with the config drive on SATA.
fn as_virtual_machine(qemu: &[String], work: &str) -> Result<()> {
    let drive = config_drive(work)?;
    let machine = cmd!(
        "env {qemu...} -drive file={work}/node.qcow2,if=virtio,snapshot=on
         -drive file={drive},media=cdrom,if=ide -device virtio-net-pci,netdev=n,romfile=
         -smbios 'type=1,product=OpenStack Nova'"
    );
    boot(
        machine,
        &format!("{work}/virtual.log"),
        &[("firmware", "bios"), ("drive", "/dev/sr0"), ("address", "10.0.2.15")],
    )
}

/// UEFI, a SATA disk, an Intel adapter and a static address. The config drive is a partition at the disk's
/// end, where Ironic puts it.
fn as_bare_metal(qemu: &[String], work: &str) -> Result<()> {
    files::write(&format!("{work}/drive/openstack/latest/network_data.json"), STATIC_NETWORK)?;
    let drive = config_drive(work)?;
    let disk = format!("{work}/node.raw");
    let firmware = cache("qemu/usr/share/ovmf/OVMF.fd");
    cmd!("qemu-img convert -O raw {work}/node.qcow2 {disk}").quietly()?;
    cmd!("sfdisk --relocate gpt-bak-std {disk}").quietly()?;
    cmd!("sfdisk --append {disk}").input("start=8100MiB, size=64MiB\n").quietly()?;
    File::options()
        .write(true)
        .open(&disk)?
        .write_all_at(&std::fs::read(drive)?, disk_image::last_partition_offset(&disk)?)?;
    let machine = cmd!(
        "env {qemu...} -bios {firmware} -drive file={disk},format=raw,if=ide,cache=unsafe
         -device e1000e,netdev=n,mac=52:54:00:00:00:01,romfile="
    );
    let checks =
        [("firmware", "uefi"), ("drive", "/dev/sda4"), ("address", "10.0.2.77"), ("dns", "10.0.2.53")];
    boot(machine, &format!("{work}/metal.log"), &checks)
}

fn config_drive(work: &str) -> Result<String> {
    files::write(
        &format!("{work}/drive/openstack/latest/meta_data.json"),
        r#"{"uuid": "1", "hostname": "node-1"}"#,
    )?;
    files::write(&format!("{work}/drive/openstack/latest/user_data"), USER_DATA)?;
    cmd!("genisoimage -quiet -R -J -V config-2 -o {work}/drive.iso {work}/drive").quietly()?;
    Ok(format!("{work}/drive.iso"))
}

fn boot(machine: Command, console: &str, checks: &[(&str, &str)]) -> Result<()> {
    let machine = machine.args(MACHINE.split_whitespace()).args(["-serial", &format!("file:{console}")]);
    machine.limit(1200).run().with_context(|| files::tail(console, 30))?;

    let output = String::from_utf8_lossy(&std::fs::read(console)?).into_owned();
    let version = format!("v{CURRENT}");
    let node = [
        ("kubeadm", version.as_str()),
        ("containerd", "2"),
        ("cri", "ok"),
        ("keepalived", "inactive"),
        ("bridge-filter", "1"),
    ];
    for (name, value) in
        [checks, &node, &[("host", "node-1"), ("grown", "yes"), ("cloud-init", "finished")]].concat()
    {
        let found = output
            .split(&format!("check {name}="))
            .nth(1)
            .and_then(|rest| rest.split(char::is_whitespace).next());
        expect(name, found, Some(value)).with_context(|| format!("see {console}"))?;
    }
    ensure!(
        !output.contains("Traceback") && !output.contains("[WARNING]: Running module"),
        "a module of cloud-init failed; see {console}"
    );
    Ok(())
}

/// Returns the arguments for `env`. QEMU is unpacked into the cache, because Debian's package would downgrade
/// a backported `qemu-utils`.
fn install_qemu() -> Result<Vec<String>> {
    let root = cache("qemu");
    let arguments =
        ["install", "--download-only", "--reinstall", "--no-install-recommends", "qemu-system-x86", "ovmf"];
    install::once(&root, "qemu-system-x86 ovmf", || install::unpack(&root, "bookworm", &arguments))?;
    let libraries = format!("LD_LIBRARY_PATH={root}/usr/lib/x86_64-linux-gnu:{root}/lib/x86_64-linux-gnu");
    let modules = format!("QEMU_MODULE_DIR={root}/usr/lib/x86_64-linux-gnu/qemu");
    let firmware = ["seabios", "qemu"]
        .into_iter()
        .flat_map(|name| ["-L".to_owned(), format!("{root}/usr/share/{name}")]);
    Ok([libraries, modules, format!("{root}/usr/bin/qemu-system-x86_64")]
        .into_iter()
        .chain(firmware)
        .collect())
}
