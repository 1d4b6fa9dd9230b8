//! The directory of `jeroboam setup` in a fixture: the release writes it, and a later build continues in it.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Result, ensure};
use serde_json::json;
use testkit::{
    Cli,
    backend::{Backend, cloud::PASSWORD},
    process::{run, stdout},
};

use crate::{
    group::{LIMIT, host},
    read,
};

const SITE: &str = "site";
/// Lies beside the site, and has the URL of the Keystone for which that was written.
const KEYSTONE: &str = "keystone.url";

/// Archives the directory of a first run, whose member never starts.
pub(crate) async fn record(binary: &Path, subnet: u32, archive: &Path) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let backend = cloud().await?;
    let member = host(subnet, 200);
    let url = format!("https://{member}:19511");
    setup(binary, &backend, directory.path(), &["--members", &member, "--api-url", &url]).await?;
    fs::write(directory.path().join(KEYSTONE), backend.identity())?;
    tar(archive, directory.path(), "-czf", &["--sort=name", "--owner=0", "--group=0", SITE, KEYSTONE]).await
}

/// Repeats the setup without options, on a cloud that lacks its accounts. It must create them with the stored
/// password, and keep every file. The program must also accept the members' configuration.
pub(crate) async fn check(binary: &Path, archive: &Path) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let site = directory.path().join(SITE);
    let backend = cloud().await?;
    tar(archive, directory.path(), "-xzf", &["--no-same-owner"]).await?;
    // The fake cloud gets another port each time, and the setup refuses another cloud.
    let recorded_keystone = read(&directory.path().join(KEYSTONE))?;
    for (path, text) in files(&site)? {
        fs::write(path, text.replace(&recorded_keystone, &backend.identity()))?;
    }

    let before = files(&site)?;
    setup(binary, &backend, directory.path(), &[]).await?;
    let after = files(&site)?;
    for (path, text) in &before {
        ensure!(after.get(path) == Some(text), "the setup has changed {}", path.display());
    }
    let password = read(&site.join("etc/service.password"))?;
    let users = backend.cloud(|cloud| cloud.resources.list("users").to_vec());
    ensure!(
        users.iter().any(|user| user["name"] == "jeroboam" && user["password"] == password),
        "the setup has not created its user with the stored password"
    );

    let installed = read(&site.join("etc/jeroboam.toml"))?
        .replace("MEMBER_ADDRESS", "127.0.0.1")
        .replace("/etc/jeroboam/tls", &site.join("pki/member-1").display().to_string())
        .replace("/etc/jeroboam", &site.join("etc").display().to_string());
    let config = directory.path().join("member.toml");
    fs::write(&config, installed)?;
    Cli::new(binary).with("--config", &config).run(&["config", "show"], LIMIT).await?;
    Ok(())
}

async fn cloud() -> Result<Backend> {
    let backend = Backend::start_cloud().await?;
    backend.cloud(|cloud| {
        cloud.add_test_resources();
        for name in ["admin", "member"] {
            cloud.resources.add("roles", json!({"name": name}));
        }
    });
    Ok(backend)
}

async fn setup(binary: &Path, backend: &Backend, directory: &Path, options: &[&str]) -> Result<()> {
    let mut command = Cli::new(binary).command(&["setup", "--yes"]);
    command.args(options).arg("--dir").arg(directory.join(SITE)).env_clear();
    command.env("OS_AUTH_URL", backend.identity());
    command.envs([("OS_USERNAME", "admin"), ("OS_PROJECT_NAME", "admin"), ("OS_PASSWORD", PASSWORD)]);
    stdout(command, LIMIT).await?;
    Ok(())
}

async fn tar(archive: &Path, directory: &Path, mode: &str, further: &[&str]) -> Result<()> {
    let archive = archive.display().to_string();
    let directory = directory.display().to_string();
    run(Path::new("tar"), &[&[mode, &archive, "-C", &directory], further].concat(), LIMIT).await?;
    Ok(())
}

/// Returns the text of each file in a tree.
fn files(directory: &Path) -> Result<BTreeMap<PathBuf, String>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(files(&path)?);
        } else {
            let text = read(&path)?;
            found.insert(path, text);
        }
    }
    Ok(found)
}
