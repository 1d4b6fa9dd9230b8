//! The recipe of the node image, on a mirror with the publishers' file names and stubs for their programs.

use std::{
    fs,
    path::Path,
    process::{Command, Output},
};

const MIRROR: &str = r#"
stub() { printf '#!/bin/sh\n%s\n' "$2" | install -Dm755 /dev/stdin "$1"; }
pack() {
    for name in "${@:3}"; do stub "files/$name" "echo upstream"; done
    mkdir -p "${1%/*}" && tar -C files -czf "$1" "${@:3}" && sha256sum "$1" >"$1$2"
}
for file in v1.35.0/bin/linux/amd64/kube{adm,let,ctl}; do
    stub "$file" '[ "$1" = version ] && echo v1.35.0 || echo mirror.test/pause:3' && sha256sum "$file" >"$file.sha256"
done
pack kubernetes-sigs/cri-tools/releases/download/v1.35.0/crictl-v1.35.0-linux-amd64.tar.gz .sha256 crictl
pack containernetworking/plugins/releases/download/v1.7.1/cni-plugins-linux-amd64-v1.7.1.tgz .sha256 bridge
pack ./helm-v3.19.0-linux-amd64.tar.gz .sha256sum linux-amd64/helm
pack containerd/containerd/releases/download/v2.3.4/containerd-2.3.4-linux-amd64.tar.gz .sha256sum bin/{containerd{,-shim-runc-v2},ctr}
runc=opencontainers/runc/releases/download/v1.4.0/runc
stub $runc.arm64 'echo other' && stub $runc.amd64 'echo upstream' && sha256sum $runc.{arm64,amd64} >$runc.sha256sum
stub host/systemctl true && stub host/chroot '[ "$3" = config ] && echo version = 4 || echo containerd containerd.io 1.6.20~ds1'
mkdir -p root/usr/{local/,}bin
"#;

fn shell(directory: &Path, script: &str) -> Output {
    let setup = r#"export {KUBERNETES,GITHUB,HELM}_URL="file://$PWD" PATH="$PWD/host:$0/../deploy/node-image:$PATH";"#;
    Command::new("bash")
        .args(["-ec", &format!("{setup}{script}"), env!("CARGO_MANIFEST_DIR")])
        .current_dir(directory)
        .output()
        .unwrap()
}

#[test]
fn kubernetes_1_35_gets_upstreams_containerd_and_never_debians() {
    let directory = tempfile::tempdir().unwrap();
    let check = "download.sh v1.35.0 programs; install.sh root programs; root/usr/local/bin/containerd; \
                 root/usr/local/bin/runc";
    let built = shell(directory.path(), &format!("{MIRROR}{check}"));
    assert_eq!(built.stdout, b"upstream\nupstream\n", "{built:?}");
    let unit = fs::read_to_string(
        directory.path().join("root/usr/lib/systemd/system/containerd.service.d/10-local.conf"),
    )
    .unwrap();
    assert!(unit.ends_with("ExecStart=/usr/local/bin/containerd\n"), "{unit}");
    let config = fs::read_to_string(directory.path().join("root/etc/containerd/config.toml")).unwrap();
    assert!(
        config.starts_with("version = 4\n") && config.contains(r#"sandbox = "mirror.test/pause:3""#),
        "{config}"
    );
    for (script, reason) in [
        ("rm -r programs/runtime; install.sh root programs", "does not support Kubernetes v1.35.0"),
        (
            "echo >>opencontainers/*/*/*/*/runc.amd64; download.sh v1.35.0 programs",
            "runc.amd64 does not match its checksum",
        ),
    ] {
        let refused = shell(directory.path(), script);
        assert!(
            !refused.status.success() && String::from_utf8_lossy(&refused.stderr).contains(reason),
            "{refused:?}"
        );
    }
}
