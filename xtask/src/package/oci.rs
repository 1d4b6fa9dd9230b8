//! Image archives, built without a registry or a daemon.

use anyhow::Result;
use serde_json::{Value, json};

use super::{Build, XTERM_LICENSE, install, tar};
use crate::{
    files,
    install::{architecture, sha256},
    node_image::libraries,
};

const USER: &str = "9511";
const VOLUMES: [&str; 2] = ["/var/lib/jeroboam", "/var/lib/jeroboam-membership"];

/// The image of the binary and this machine's C runtime. Returns the archive's path.
pub(crate) fn build(Build { binary, version, commit, time }: &Build, output: &str) -> Result<String> {
    let (_directory, work) = files::temporary()?;
    let root = format!("{work}/root");
    let layer = format!("{work}/layer.tar");
    install(binary, &format!("{root}/usr/bin/jeroboam"), 0o755)?;
    for file in libraries("/", &[binary])?
        .iter()
        .map(String::as_str)
        .chain(["/etc/ssl/certs/ca-certificates.crt", "/etc/os-release"])
    {
        files::copy(file, &format!("{root}{file}"))?;
    }
    // Licences, and the package records that vulnerability scanners read.
    for package in ["libc6", "libgcc-s1", "ca-certificates"] {
        install(
            &format!("/usr/share/doc/{package}/copyright"),
            &format!("{root}/usr/share/doc/{package}/copyright"),
            0o644,
        )?;
        files::write(
            &format!("{root}/var/lib/dpkg/status.d/{package}"),
            cmd!("dpkg-query --status {package}").read_verbosely()?,
        )?;
    }
    install("LICENSE", &format!("{root}/usr/share/doc/jeroboam/LICENSE"), 0o644)?;
    install(XTERM_LICENSE, &format!("{root}/usr/share/doc/jeroboam/xterm-LICENSE.txt"), 0o644)?;
    files::write(
        &format!("{root}/etc/passwd"),
        format!("jeroboam:x:{USER}:{USER}::/var/lib/jeroboam:/sbin/nologin\n"),
    )?;
    files::write(&format!("{root}/etc/group"), format!("jeroboam:x:{USER}:\n"))?;
    files::write(&format!("{root}/etc/nsswitch.conf"), "hosts: files dns\n")?;
    files::create_directories(&root, &["etc/jeroboam", "tmp"])?;
    files::set_mode(&format!("{root}/tmp"), 0o1777)?;
    tar(&root, time, "0", &["-cf", &layer, "."])?;
    for volume in VOLUMES {
        cmd!("install -d -m 700 {root}{volume}").quietly()?;
        tar(&root, time, USER, &["-rf", &layer, &format!(".{volume}")])?;
    }
    let label = |name: &str, value: &str| (format!("org.opencontainers.image.{name}"), json!(value));
    let labels = [
        label("title", "jeroboam"),
        label("licenses", "Apache-2.0 AND MIT"),
        label("version", version),
        label("revision", commit),
    ];
    let config = json!({
        "User": format!("{USER}:{USER}"),
        "Env": ["PATH=/usr/bin"],
        "Entrypoint": ["jeroboam"],
        "Cmd": ["server"],
        "ExposedPorts": {"9511/tcp": {}, "9512/tcp": {}},
        "Volumes": {VOLUMES[0]: {}, VOLUMES[1]: {}},
        "Labels": Value::from_iter(labels),
    });
    let path = format!("{output}/jeroboam_{version}_{}.oci.tar", architecture()?);
    cmd!("gzip -nk {layer}").quietly()?;
    archive(&Image { name: &format!("localhost/jeroboam:{version}"), layer: &layer, config, time }, &path)?;
    Ok(path)
}

/// Packs a root directory as an image for a test's nodes.
pub(crate) fn pack(root: &str, name: &str, config: Value, path: &str) -> Result<()> {
    let (_directory, work) = files::temporary()?;
    let layer = format!("{work}/layer.tar");
    tar(root, "0", "0", &["-cf", &layer, "."])?;
    archive(&Image { name, layer: &layer, config, time: "0" }, path)
}

struct Image<'a> {
    name: &'a str,
    /// A tar file. If there is a compressed copy beside it, the archive holds that.
    layer: &'a str,
    config: Value,
    time: &'a str,
}

fn archive(Image { name, layer, config, time }: &Image<'_>, path: &str) -> Result<()> {
    let (_directory, layout) = files::temporary()?;
    // Each returns the blob's descriptor and its path in the archive.
    let blob = |kind: &str, file: &str| {
        let digest = sha256(file)?;
        let size = std::fs::metadata(file)?.len();
        files::rename(file, &format!("{layout}/blobs/sha256/{digest}"))?;
        let descriptor = json!({
            "mediaType": format!("application/vnd.oci.image.{kind}"),
            "digest": format!("sha256:{digest}"),
            "size": size,
        });
        anyhow::Ok((descriptor, format!("blobs/sha256/{digest}")))
    };
    let write = |name: &str, value: Value| {
        files::write(&format!("{layout}/{name}"), format!("{value:#}\n")).map(|()| format!("{layout}/{name}"))
    };
    let created = cmd!("date -u -d @{time} +%FT%TZ").read()?;
    let compressed = format!("{layer}.gz");
    let rootfs = json!({"type": "layers", "diff_ids": [format!("sha256:{}", sha256(layer)?)]});
    let config = json!({
        "created": created,
        "architecture": architecture()?,
        "os": "linux",
        "rootfs": rootfs,
        "config": config,
    });
    let config = blob("config.v1+json", &write("new", config)?)?;
    let layer = if files::exists(&compressed) {
        blob("layer.v1.tar+gzip", &compressed)?
    } else {
        blob("layer.v1.tar", layer)?
    };
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config.0,
        "layers": [layer.0],
    });
    let (mut manifest, _) = blob("manifest.v1+json", &write("new", manifest)?)?;
    manifest["annotations"] = json!({
        "org.opencontainers.image.ref.name": name.rsplit(':').next(),
        "io.containerd.image.name": name,
    });
    write("index.json", json!({"schemaVersion": 2, "manifests": [manifest]}))?;
    write("oci-layout", json!({"imageLayoutVersion": "1.0.0"}))?;
    // Docker before version 25 reads this file instead of the index.
    write("manifest.json", json!([{"Config": config.1, "RepoTags": [name], "Layers": [layer.1]}]))?;
    files::create_directory(path.rsplit_once('/').map_or(".", |(directory, _)| directory))?;
    tar(&layout, time, "0", &["-cf", path, "blobs", "index.json", "manifest.json", "oci-layout"])
}
