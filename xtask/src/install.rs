//! Installs what is missing: Debian's packages on the machine, and those of conda-forge and npm in the cache.

use anyhow::{Context, Result, ensure};

use crate::{
    command::{self, Command, search_path, which},
    files::{self, cache},
    wait::Cleanup,
};

/// Seconds for one installation.
pub(crate) const LIMIT: u64 = 900;
/// The major version of Node.js, as in `tests/console/package.json`.
const NODE: u32 = 26;

/// For packages that have no program of their name: a program or a file that shows them to be there, from
/// Debian or elsewhere.
const PROBES: &[(&str, &str)] = &[
    ("ansible-core", "ansible-playbook"),
    ("busybox-static", "/bin/busybox"),
    ("ca-certificates", "/etc/ssl/certs/ca-certificates.crt"),
    ("containernetworking-plugins", "/usr/lib/cni/bridge"),
    ("docker.io", "dockerd"),
    ("dpkg-dev", "dpkg-shlibdeps"),
    ("e2fsprogs", "mkfs.ext4"),
    ("etcd-server", "etcd"),
    ("fdisk", "sfdisk"),
    ("golang-1.19-go", "/usr/lib/go-1.19/bin/go"),
    (
        "golang-github-modern-go-reflect2-dev",
        "/usr/share/gocode/src/github.com/modern-go/reflect2/go_above_118.go",
    ),
    ("iproute2", "ip"),
    ("libvirt-dev", "/usr/include/libvirt/libvirt.h"),
    ("mariadb-client-core", "mariadb"),
    ("mariadb-server-core", "mariadbd"),
    ("procps", "sysctl"),
    ("qemu-utils", "qemu-img"),
    ("rabbitmq-server", "/usr/lib/rabbitmq"),
    ("redis-tools", "redis-check-rdb"),
    ("systemd", "/lib/systemd/systemd"),
];

fn is_present(package: &str) -> bool {
    match (package, PROBES.iter().find(|(name, _)| *name == package).map_or(package, |(_, probe)| probe)) {
        // libclang-cpp does not serve bindgen.
        ("libclang-dev", _) => {
            let directories = files::list("/usr/lib").into_iter().filter(|path| path.contains("/llvm-"));
            directories
                .flat_map(|path| files::list(&format!("{path}/lib")))
                .any(|path| files::base_name(&path).starts_with("libclang.so"))
        }
        (_, probe) if probe.starts_with('/') => files::exists(probe),
        (_, program) => which(program).is_some(),
    }
}

pub(crate) fn apt_get() -> Command {
    cmd!("apt-get -y -q -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3")
        .env("DEBIAN_FRONTEND", "noninteractive")
        .limit(LIMIT)
}

pub(crate) fn debian(packages: &[&str]) -> Result<()> {
    // Steps run side by side, and each must see what the other has installed.
    let lock = std::fs::File::create(cache("apt.lock"))?;
    lock.lock()?;
    let missing: Vec<_> = packages.iter().copied().filter(|package| !is_present(package)).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let names = missing.join(" ");
    if which("apt-get").is_none() || !(command::is_root() || which("sudo").is_some()) {
        skip!("packages are missing; as root, run: apt-get install {names}");
    }
    say!("installing {names} (apt-get)");
    // Servers that only tests start must not be left running as services of the system. Docker's is started
    // on demand.
    let policy = "/usr/sbin/policy-rc.d";
    let mut _policy = Cleanup::default();
    if !files::exists(policy) {
        _policy = Cleanup::new(|| cmd!("rm -f {policy}").privileged().quietly());
        cmd!("sh -c 'cat >$0 && chmod 755 $0' {policy}")
            .input("#!/bin/sh\nexit 101\n")
            .privileged()
            .quietly()?;
    }
    apt_get().args(["update"]).privileged().quietly()?;
    apt_get().args(["install", "--no-install-recommends"]).args(missing).privileged().quietly()
}

/// The URL of the Debian mirror that this machine uses.
pub(crate) fn debian_mirror() -> Result<String> {
    let mirror =
        || cmd!("apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Identifier: Packages'").read();
    if mirror()?.is_empty() {
        apt_get().args(["update"]).privileged().quietly()?;
    }
    mirror()?.lines().next().map(str::to_owned).context("apt knows no Debian mirror")
}

/// Runs apt-get in `directory` on one line of `sources.list`, with package lists of its own, so that the
/// machine's stay as they are.
pub(crate) fn download(directory: &str, source: &str, arguments: &[&str]) -> Result<()> {
    let (_lists, lists) = files::temporary()?;
    files::create_directories(&lists, &["lists/partial", "none"])?;
    files::write(&format!("{lists}/sources.list"), source)?;
    let places = [
        ("Etc::SourceList", "sources.list"),
        ("Etc::SourceParts", "none"),
        ("State::Lists", "lists"),
        ("Cache", "none"),
    ];
    let options = places.map(|(option, name)| format!("-oDir::{option}={lists}/{name}"));
    let apt = || {
        apt_get()
            .args(&options)
            .args(["-oAcquire::Languages=none", "-oAPT::Sandbox::User=root"])
            .directory(directory)
    };
    apt().args(["update"]).quietly()?;
    apt().args(arguments).quietly()
}

/// Unpacks into `root` the packages that apt downloads from a Debian release with these arguments.
pub(crate) fn unpack(root: &str, release: &str, arguments: &[&str]) -> Result<()> {
    let (_directory, packages) = files::temporary()?;
    let archives = format!("-oDir::Cache::Archives={packages}");
    download(
        &packages,
        &format!("deb {} {release} main", debian_mirror()?),
        &[arguments, &[&archives]].concat(),
    )?;
    files::create_directory(root)?;
    files::list(&packages)
        .iter()
        .filter(|path| path.ends_with(".deb"))
        .try_for_each(|path| cmd!("dpkg-deb -x {path} {root}").quietly())
}

/// Fills a directory, unless it was filled completely from the same `recipe`. Returns the directory.
pub(crate) fn once(directory: &str, recipe: &str, fill: impl FnOnce() -> Result<()>) -> Result<String> {
    // A second task would delete the directory that the first is filling.
    let lock = format!("{directory}.lock");
    files::write(&lock, "")?;
    let lock = std::fs::File::open(lock)?;
    lock.lock()?;
    let marker = format!("{directory}/complete");
    // An empty marker dates from before recipes were recorded; such directories have their version in their
    // name.
    if !files::read(&marker).is_ok_and(|recorded| recorded.is_empty() || recorded.trim() == recipe.trim()) {
        say!("installing {}", directory.trim_start_matches(&cache("")).trim_start_matches('/'));
        files::remove(directory)?;
        fill().with_context(|| format!("failed to install {directory}"))?;
        files::write(&marker, recipe)?;
    }
    Ok(directory.to_owned())
}

pub(crate) fn conda_installer() -> Option<String> {
    ["micromamba", "mamba", "conda"].into_iter().find_map(which)
}

/// A conda environment in the cache with these packages of conda-forge.
pub(crate) fn conda(name: &str, packages: &[&str]) -> Result<String> {
    let directory = cache(name);
    let names = packages.join(" ");
    once(&directory, &names, || {
        let Some(installer) = conda_installer() else {
            skip!(
                "installing {names} needs micromamba, mamba or conda; its makers' installer is: bash <(curl \
                 -L micro.mamba.pm/install.sh)"
            );
        };
        cmd!("{installer} create -y -q -p {directory} --override-channels -c conda-forge {packages...}")
            .limit(LIMIT)
            .quietly()
    })
}

/// Installs the pinned npm packages that check the web console, and links them to
/// `tests/console/node_modules`. Returns a `PATH` with the Node.js that they need.
pub(crate) fn npm() -> Result<String> {
    let path = path_with_node()?;
    let directory = cache(&format!("npm-{:.12}", sha256("tests/console/package-lock.json")?));
    once(&directory, "", || {
        ["package.json", "package-lock.json"]
            .iter()
            .try_for_each(|name| files::copy(&format!("tests/console/{name}"), &format!("{directory}/")))?;
        let npm = cmd!("npm ci --ignore-scripts --no-audit --no-fund").env("PATH", &path);
        npm.directory(&directory).limit(LIMIT).quietly()
    })?;
    files::link(&format!("{directory}/node_modules"), "tests/console/node_modules")?;
    Ok(path)
}

/// Takes the machine's Node.js if it is new enough, and otherwise conda-forge's.
fn path_with_node() -> Result<String> {
    let found = cmd!("node --version").read().unwrap_or_default();
    let major = found.trim_start_matches('v').split('.').next().and_then(|number| number.parse().ok());
    if major >= Some(NODE) && which("npm").is_some() {
        return Ok(search_path());
    }
    let prefix = conda("nodejs", &[&format!("nodejs={NODE}")])?;
    Ok(format!("{prefix}/bin:{}", search_path()))
}

pub(crate) fn sha256(path: &str) -> Result<String> {
    Ok(format!("{:.64}", cmd!("sha256sum -- {path}").read()?.trim_start_matches('\\')))
}

pub(crate) fn architecture() -> Result<String> {
    cmd!("dpkg --print-architecture").read()
}

/// A disk that fills up in the middle of a build or a test causes misleading errors.
pub(crate) fn check_free_space() -> Result<()> {
    let directory = cache("");
    let needed = 6;
    let disk = rustix::fs::statvfs(&directory)?;
    let free = (disk.f_bavail * disk.f_frsize) >> 30;
    ensure!(
        free >= needed,
        "{directory} has {free} GiB free and needs {needed}, or 25 from nothing; free some, or set \
         JEROBOAM_CACHE"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;

    #[test]
    fn an_installation_is_repeated_after_a_failure_or_a_new_recipe_only() {
        let (_directory, path) = files::temporary().unwrap();
        let directory = format!("{path}/tool");
        let half = format!("{directory}/half");
        assert!(once(&directory, "1", || files::write(&half, "").and_then(|()| bail!("offline"))).is_err());
        once(&directory, "1", || Ok(())).unwrap();
        assert!(!files::exists(&half));
        once(&directory, "1", || bail!("repeated")).unwrap();
        assert!(once(&directory, "2", || bail!("repeated")).is_err());
    }
}
