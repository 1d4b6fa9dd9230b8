//! Container images from packaged or hand-built programs, under the names that kubeadm would pull.

use anyhow::Result;
use serde_json::json;

use super::programs::{self, Release};
use crate::{
    files::{self, base_name},
    node_image::{libraries, xtables},
    package::oci,
};

const SEARCH_PATH: &str = "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin";

/// Copies files of `root` into `tree`, with their libraries.
fn add_programs(root: &str, tree: &str, paths: &[String]) -> Result<()> {
    let mut all = paths.iter().cloned().chain(libraries(root, paths)?);
    all.try_for_each(|path| {
        files::copy(
            &format!("{root}{}", cmd!("chroot {root} realpath {path}").read()?),
            &format!("{tree}{path}"),
        )
    })
}

/// Writes an image to `ROOT/images`. Its `PATH` has only programs that the upstream image has; the wrappers'
/// shell is in `/opt/shell`.
pub(super) fn pack(root: &str, name: &str, release: &Release) -> Result<()> {
    let (_directory, tree) = files::temporary()?;
    let program = base_name(name).split(':').next().unwrap_or(name);
    let bin = format!("{tree}/usr/local/bin/");
    files::create_directories(&tree, &["tmp", "etc", "run", "opt", "usr/local/bin"])?;
    files::set_mode(&tree, 0o755)?;
    files::set_mode(&format!("{tree}/tmp"), 0o1777)?;
    let runtime = ["libpthread.so.0", "libdl.so.2", "libm.so.6"]
        .map(|name| format!("/lib/{}-linux-gnu/{name}", std::env::consts::ARCH));
    add_programs(root, &tree, &[&runtime[..], &["/bin/busybox".to_owned()]].concat())?;
    let shell = if program == "busybox" { "/bin" } else { "/opt/shell" };
    if program != "busybox" {
        files::rename(&format!("{tree}/bin/busybox"), &format!("{tree}{shell}/busybox"))?;
    }
    cmd!("chroot {tree} {shell}/busybox --install -s {shell}").quietly()?;
    let mut config = json!({"Env": [SEARCH_PATH]});
    // The real program goes to /opt, and a wrapper takes its place.
    let wrap = |path: String| {
        files::copy(&path, &format!("{tree}/opt/"))?;
        files::copy("scripts/machines/guest/container-wrapper", &format!("{bin}{}", base_name(&path)))
    };
    let is_hand_built = matches!(release, Release::HandBuilt(_));
    let programs = release.programs()?;
    match program {
        "busybox" => config["Cmd"] = json!(["sh"]),
        "pause" | "coredns" if is_hand_built => {
            files::copy(&format!("{programs}/{program}"), &format!("{tree}/"))?;
            config["Entrypoint"] = json!([format!("/{program}")]);
        }
        "etcd" if is_hand_built => {
            for name in ["etcd", "etcdctl", "etcdutl"] {
                files::copy(&format!("{programs}/{name}"), &bin)?;
            }
            // These settings suit a host whose cores are all busy.
            config["Env"] = json!([
                SEARCH_PATH,
                "ETCD_UNSAFE_NO_FSYNC=true",
                "ETCD_HEARTBEAT_INTERVAL=500",
                "ETCD_ELECTION_TIMEOUT=5000",
            ]);
        }
        "pause" => config["Entrypoint"] = json!(["/opt/shell/sleep", "2147483647"]),
        "etcd" => {
            wrap(programs::etcd()? + "/usr/bin/etcd")?;
            let tag = name.rsplit(':').next().unwrap_or_default();
            let numbers =
                Vec::from_iter(tag.split(['.', '-']).take(3).filter_map(|number| number.parse::<u32>().ok()));
            let etcdctl = programs::etcd()? + "/usr/bin/etcdctl";
            let is_3_5 = tag.starts_with("3.5.");
            if is_3_5 { files::copy(&etcdctl, &bin) } else { wrap(etcdctl) }?;
            // Kubernetes built the earlier images itself, without this program.
            if numbers >= if is_3_5 { vec![3, 5, 23] } else { vec![3, 6, 5] } {
                files::copy(&(programs::etcd()? + "/usr/bin/etcdutl"), &bin)?;
            }
        }
        "coredns" => {
            wrap(programs::tools()? + "/bin/coredns")?;
            config["Entrypoint"] = json!(["/usr/local/bin/coredns"]);
        }
        "kube-proxy" => {
            wrap(format!("{programs}/kube-proxy"))?;
            add_programs(
                root,
                &tree,
                &[
                    xtables(root),
                    vec!["/usr/sbin/xtables-nft-multi".to_owned(), "/usr/sbin/conntrack".to_owned()],
                ]
                .concat(),
            )?;
            for name in ["iptables", "ip6tables"]
                .into_iter()
                .flat_map(|name| ["", "-save", "-restore"].map(|suffix| format!("{name}{suffix}")))
            {
                files::link("xtables-nft-multi", &format!("{tree}/usr/sbin/{name}"))?;
            }
        }
        _ => files::copy(&format!("{programs}/{program}"), &bin)?,
    }
    oci::pack(&tree, name, config, &format!("{root}/images/{}.tar", base_name(name)))
}

/// Unpacks the images of these Kubernetes versions into containerd's store. During an upgrade a node runs
/// pods of two versions.
pub(super) fn preload(root: &str, releases: &[Release]) -> Result<()> {
    for release in releases {
        let programs = release.programs()?;
        let version = release.version();
        for name in cmd!("{programs}/kubeadm config images list --kubernetes-version v{version}")
            .read()?
            .lines()
            .chain(["registry.k8s.io/busybox:1"])
        {
            if !files::exists(&format!("{root}/images/{}.tar", base_name(name))) {
                pack(root, name, release)?;
            }
        }
    }
    let enter = r#"mount --bind "$0" "$0"; mount -t proc proc "$0/proc"; mount -t tmpfs tmpfs "$0/run"; exec chroot "$0" bash -ec "$1""#;
    // The packed layers would double the store, which a node with a volume copies. Debian 12's containerd
    // cannot discard them. Deleting a lease waits for the garbage collector.
    let import = r#"containerd >/run/containerd.log 2>&1 &
        for _ in $(seq 300); do [ -S /run/containerd/containerd.sock ] || sleep 0.2; done
        [ ! -e /usr/local/bin/ctr ] || options=(--local --discard-unpacked-layers)
        for archive in /images/*.tar; do ctr -n k8s.io images import "${options[@]}" "$archive"; done
        ctr -n k8s.io leases create --id last; ctr -n k8s.io leases delete --sync last
        kill $!; wait"#;
    cmd!("unshare --mount --net --pid --fork --kill-child bash -ec {enter} {root} {import}").quietly()?;
    files::remove(&format!("{root}/images"))
}
