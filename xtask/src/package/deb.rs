//! The Debian package.

use anyhow::Result;

use super::{Build, XTERM_LICENSE, install};
use crate::files::{self, variable};

const FILES: [(&str, &str, u32); 6] = [
    ("deploy/jeroboam.service", "lib/systemd/system/jeroboam.service", 0o644),
    ("deploy/debian/jeroboam.toml", "etc/jeroboam/jeroboam.toml", 0o644),
    ("deploy/haproxy.cfg", "usr/share/doc/jeroboam/examples/haproxy.cfg", 0o644),
    ("deploy/debian/postinst", "DEBIAN/postinst", 0o755),
    ("deploy/debian/prerm", "DEBIAN/prerm", 0o755),
    ("deploy/debian/postrm", "DEBIAN/postrm", 0o755),
];
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "bash-completion/completions/jeroboam"),
    ("zsh", "zsh/vendor-completions/_jeroboam"),
    ("fish", "fish/vendor_completions.d/jeroboam.fish"),
];
const COPYRIGHT: &str =
    "Copyright The Jeroboam authors\n\nLicense: Apache-2.0, see /usr/share/common-licenses/Apache-2.0.\n";

/// Returns the package's path.
pub(super) fn build(Build { binary, version, commit, time }: &Build, output: &str) -> Result<String> {
    let (_directory, work) = files::temporary()?;
    let root = format!("{work}/root");
    for (from, to, mode) in FILES.into_iter().chain([(binary.as_str(), "usr/bin/jeroboam", 0o755)]) {
        install(from, &format!("{root}/{to}"), mode)?;
    }
    for file in
        cmd!("find site.yml roles -type f").directory(&files::checkout("deploy/ansible")).read()?.lines()
    {
        install(
            &format!("deploy/ansible/{file}"),
            &format!("{root}/usr/share/jeroboam/ansible/{file}"),
            0o644,
        )?;
    }
    files::write(&format!("{root}/DEBIAN/conffiles"), "/etc/jeroboam/jeroboam.toml\n")?;
    let copyright = format!(
        "{COPYRIGHT}\nThe web console includes xterm.js, under the MIT license:\n\n{}",
        files::read(XTERM_LICENSE)?
    );
    files::write(&format!("{root}/usr/share/doc/jeroboam/copyright"), copyright)?;
    cmd!("{binary} man {root}/usr/share/man/man1").quietly()?;
    cmd!("gzip -9nr {root}/usr/share/man/man1").quietly()?;
    for (shell, path) in COMPLETIONS {
        files::write(
            &format!("{root}/usr/share/{path}"),
            cmd!("{binary} completion {shell}").read_verbosely()?,
        )?;
    }

    // dpkg-shlibdeps insists on a source tree.
    files::write(&format!("{work}/debian/control"), "")?;
    // A development build may use conda-forge's RocksDB, and its package then works only where that is.
    let lenient = cmd!("ldd {binary}").read()?.contains(&files::cache("")).then_some("--ignore-missing-info");
    // A newer compiler's runtime may come first on this machine, and belongs to no package.
    let of_debian = crate::node_image::library_directory();
    let libraries = cmd!("dpkg-shlibdeps {lenient...} -l{of_debian} -O {root}/usr/bin/jeroboam")
        .directory(&work)
        .read()?;
    // The time orders the builds between two releases; a commit hash would not.
    let version = format!("{version}+git{}", cmd!("date -u -d @{time} +%Y%m%d%H%M%S").read()?);
    let architecture = crate::install::architecture()?;
    let size = cmd!("du -sk {root}").read()?;
    let name = variable("DEBFULLNAME");
    let email = variable("DEBEMAIL");
    let values = [
        ("version", version.as_str()),
        ("architecture", &architecture),
        ("name", name.as_deref().unwrap_or("The Jeroboam authors")),
        ("email", email.as_deref().unwrap_or("jeroboam@example.invalid")),
        ("size", size.split('\t').next().unwrap_or_default()),
        ("libraries", libraries.trim_start_matches("shlibs:Depends=")),
        ("commit", commit),
    ];
    files::write(&format!("{root}/DEBIAN/control"), files::template("debian-control", &values)?)?;
    let paths = cmd!("find usr lib -type f").directory(&root).read()?;
    let paths: std::collections::BTreeSet<_> = paths.lines().collect();
    files::write(
        &format!("{root}/DEBIAN/md5sums"),
        cmd!("md5sum {paths...}").directory(&root).read_verbosely()?,
    )?;

    let package = format!("{output}/jeroboam_{version}_{architecture}.deb");
    cmd!("dpkg-deb --root-owner-group -Zxz -z3 --build {root} {package}")
        .env("SOURCE_DATE_EPOCH", time)
        .quietly()?;
    Ok(package)
}
