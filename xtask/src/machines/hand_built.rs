//! The directory of programs that no package has. docs/internals/testing.md describes its layout.
//!
//! `TEST_CLOUD_PROGRAMS` names it when the cloud is installed. Later commands and the tests follow a link in
//! the cache, which exists only if the cloud has these programs.

use anyhow::{Context, Result, ensure};

use super::{namespace, programs::Release};
use crate::files::{self, cache};

const VARIABLE: &str = "TEST_CLOUD_PROGRAMS";
const RUNTIME: [&str; 3] = ["containerd", "containerd-shim-runc-v2", "ctr"];
const OF_A_RELEASE: [&str; 12] = [
    "kubeadm",
    "kubelet",
    "kubectl",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kube-proxy",
    "etcd",
    "etcdctl",
    "etcdutl",
    "coredns",
    "pause",
];

pub(super) fn directory() -> String {
    cache("machines/hand-built")
}

/// Makes the link agree with the variable. A running cloud keeps the directory that it has.
pub(super) fn choose() -> Result<()> {
    let link = directory();
    let Some(asked) = files::variable(VARIABLE) else {
        return if namespace::exists() { Ok(()) } else { files::remove(&link) };
    };
    let path = std::fs::canonicalize(files::argument(&asked))
        .with_context(|| format!("{VARIABLE} is {asked}, which does not exist"))?;
    if namespace::exists() {
        ensure!(
            std::fs::read_link(&link).is_ok_and(|linked| linked == path),
            "the test cloud runs without {VARIABLE}={asked}; stop it with: cargo xtask machines down"
        );
        return Ok(());
    }
    let path = path.display().to_string();
    check(&path).with_context(|| format!("{VARIABLE} is {asked}, which lacks the documented layout"))?;
    files::link(&path, &link)
}

fn check(directory: &str) -> Result<()> {
    let versions = versions(directory)?;
    if versions.is_empty() {
        let has_other = ["programs", "mesos", "terraform"]
            .iter()
            .any(|name| files::exists(&format!("{directory}/{name}")));
        ensure!(has_other, "it has no directory kubernetes/vX.Y.Z, programs, mesos or terraform");
        return Ok(());
    }
    let mut paths = RUNTIME.map(|name| format!("runtime/{name}")).to_vec();
    for version in versions {
        paths.extend(OF_A_RELEASE.map(|name| format!("kubernetes/v{version}/{name}")));
    }
    for path in paths {
        ensure!(files::exists(&format!("{directory}/{path}")), "it has no {path}");
    }
    Ok(())
}

/// The numbers of a name such as `v1.36.3`.
fn numbers(name: &str) -> Option<[u32; 3]> {
    let parts = name.strip_prefix('v')?.split('.');
    let numbers: Vec<u32> = parts.map(|part| part.parse().ok()).collect::<Option<_>>()?;
    numbers.try_into().ok()
}

/// Oldest first, without the `v`.
fn versions(directory: &str) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for path in files::list(&format!("{directory}/kubernetes")) {
        let name = files::base_name(&path);
        found.push(numbers(name).with_context(|| format!("kubernetes/{name} is not named vX.Y.Z"))?);
    }
    found.sort_unstable();
    Ok(found.iter().map(|[major, minor, patch]| format!("{major}.{minor}.{patch}")).collect())
}

/// Oldest first. There are none without the directory.
pub(super) fn releases() -> Result<Vec<Release>> {
    Ok(versions(&directory())?.into_iter().map(Release::HandBuilt).collect())
}

/// A text that changes when a file in one of these subdirectories does.
pub(super) fn fingerprint(subdirectories: &[&str]) -> Result<String> {
    let mut paths = Vec::from_iter(subdirectories.iter().map(|name| format!("{}/{name}", directory())));
    paths.retain(|path| files::exists(path));
    if paths.is_empty() {
        return Ok(String::new());
    }
    let format = r"%p %s %T@\n";
    let listing = cmd!("find -L").args(paths).args(["-type", "f", "-printf", format]).read()?;
    cmd!("sha256sum").input(listing).read()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_in_numeric_order_and_a_missing_program_is_named() {
        let (_directory, path) = files::temporary().unwrap();
        assert_eq!(
            check(&path).unwrap_err().to_string(),
            "it has no directory kubernetes/vX.Y.Z, programs, mesos or terraform"
        );
        files::create_directories(&path, &["charts", "programs"]).unwrap();
        check(&path).unwrap();
        files::create_directories(&path, &["kubernetes/v1.35.10", "kubernetes/v1.35.9"]).unwrap();
        assert_eq!(versions(&path).unwrap(), ["1.35.9", "1.35.10"]);
        assert_eq!(check(&path).unwrap_err().to_string(), "it has no runtime/containerd");
        files::create_directories(&path, &["kubernetes/1.36"]).unwrap();
        assert_eq!(check(&path).unwrap_err().to_string(), "kubernetes/1.36 is not named vX.Y.Z");
    }
}
