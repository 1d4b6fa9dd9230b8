//! Installs Jeroboam outside the checkout as a user would, starts three members, and runs a real container
//! through a kill of the leader.
//!
//! Starting the members is part of each method under test, so this does not use the test kit.

mod deb;
mod git;
mod image;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::expect;
use crate::{
    command::Command,
    files,
    services::docker::{self, BUSYBOX, docker},
    tasks::Usage,
    wait::{Cleanup, until},
};

/// The file in the cache in which the method `git` leaves its binary.
pub(crate) const RELEASE: &str = "jeroboam-release";

/// A way to install and to run members.
trait Method: Sync {
    fn install(&self, dist: &str) -> Result<()>;
    /// The directory `WORK/MEMBER` and the Docker socket, as the member sees them.
    fn paths(&self, member: u64) -> (String, &'static str);
    /// The CLI as on this member's machine. Member 0 is the operator's.
    fn jeroboam(&self, member: u64) -> Command;
    fn start(&self, member: u64) -> Result<()>;
    fn kill(&self, member: u64) -> Result<()>;
    fn revive(&self, member: u64) -> Result<()>;
    /// Checks the details of this method, at the end.
    fn check(&self) -> Result<()>;
    fn remove(&self) -> Result<()>;
}

/// `deb` and `image` take their file from `dist`; `git` installs the commit HEAD.
pub(crate) fn test(method: &str, dist: &str) -> Result<()> {
    let (_directory, work) = files::temporary()?;
    let name = format!("jeroboam-install-{}", std::process::id());
    let installation: Box<dyn Method> = match method {
        "deb" => Box::new(deb::Deb { name, work: work.clone() }),
        "image" => Box::new(image::Image { name, work: work.clone(), image: Default::default() }),
        "git" => Box::new(git::Git { work: work.clone() }),
        _ => return Err(Usage.into()),
    };
    let _files = Cleanup::new(|| cmd!("rm -rf {work}").privileged().quietly());
    // The members stop before their cluster's containers are removed.
    let mut _cluster = Cleanup::default();
    let _members = Cleanup::new(|| installation.remove());
    files::set_mode(&work, 0o755)?;
    files::create_directory(&format!("{work}/pki"))?;
    installation.install(dist)?;
    start_members(&*installation, &work)?;
    api(
        2,
        "POST",
        "baymodels",
        Some(json!({"name": "small", "coe": "swarm", "image_id": "none", "keypair_id": "none"})),
    )?;
    let cluster = api(3, "POST", "bays", Some(json!({"name": "web", "baymodel_id": "small"})))?["uuid"]
        .as_str()
        .context("no uuid")?
        .to_owned();
    let label = format!("jeroboam.cluster={cluster}");
    _cluster = Cleanup::new(move || docker::clear(&label));
    failover(&*installation, &cluster)?;
    installation.check()?;
    say!("test-install: PASS ({method})");
    Ok(())
}

fn address(member: u64, offset: u64) -> String {
    format!("127.0.0.1:{}", 19600 + 10 * member + offset)
}

fn api(member: u64, method: &str, path: &str, body: Option<Value>) -> Result<Value> {
    let address = address(member, 0);
    let body = body.into_iter().flat_map(|body| ["-d".to_owned(), body.to_string()]);
    let response = cmd!(
        "curl -sS --noproxy * --fail-with-body --max-time 60 -X {method} -HX-Auth-Token:install
         -HContent-Type:application/json {body...} http://{address}/v1/{path}"
    );
    Ok(serde_json::from_str(&response.read()?).unwrap_or_default())
}

fn shows(condition: &str, member: u64, path: &str, holds: impl Fn(&Value) -> bool) -> Result<()> {
    until(condition, 60, || {
        api(member, "GET", path, None).and_then(|body| holds(&body).then_some(()).context(body))
    })?;
    say!("ok: {condition}");
    Ok(())
}

fn length(list: &Value) -> Option<u64> {
    list.as_array().map(|list| list.len() as u64)
}

/// The latest file of `dist` with this ending.
fn newest(dist: &str, ending: &str) -> Result<String> {
    let modified = |path: &String| std::fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    files::list(dist)
        .into_iter()
        .filter(|path| path.ends_with(ending))
        .max_by_key(modified)
        .with_context(|| format!("no *{ending} in {dist}; run: make package"))
}

fn start_members(installation: &dyn Method, work: &str) -> Result<()> {
    let version = installation.jeroboam(0).args(["--version"]).read()?;
    let commit = version
        .split_once(" (")
        .map_or("", |(_, commit)| commit.trim_end_matches(')').trim_end_matches("-dirty"));
    ensure!(
        commit.len() >= 7 && commit.bytes().all(|byte| byte.is_ascii_hexdigit()),
        "--version names no commit: {version}"
    );
    say!("ok: installed {version}");
    let pki = format!("{work}/pki");
    installation.jeroboam(0).args(["pki", "init", "--dir", &pki]).quietly()?;
    installation.jeroboam(0).args(["pki", "member", "1", "2", "3", "--dir", &pki]).quietly()?;
    cmd!("chown -R --reference={work} {pki}").privileged().quietly()?;
    for member in 1..=3 {
        let entry = match member {
            1 => "bootstrap = true".to_owned(),
            _ => format!("token = {:?}", installation.jeroboam(1).args(["member", "add", "--quiet"]).read()?),
        };
        let (etc, socket) = installation.paths(member);
        let api = address(member, 0);
        let peer = address(member, 1);
        let values =
            [("api", api.as_str()), ("peer", &peer), ("etc", &etc), ("entry", &entry), ("socket", socket)];
        files::write(
            &format!("{work}/{member}/jeroboam.toml"),
            files::template("installed-member.toml", &values)?,
        )?;
        files::write(
            &format!("{work}/{member}/tokens.toml"),
            "[[token]]\ntoken = 'install'\nproject_id = 'p'\nuser_id = 'u'\nroles = ['admin']\n",
        )?;
        files::rename(&format!("{pki}/member-{member}"), &format!("{work}/{member}/tls"))?;
        installation.start(member)?;
        shows(&format!("member {member} votes"), member, "jeroboam/status", |status| {
            length(&status["voters"]) == Some(member)
        })?;
    }
    Ok(())
}

fn failover(installation: &dyn Method, cluster: &str) -> Result<()> {
    shows("the cluster is complete", 1, "bays/web", |bay| bay["status"] == "CREATE_COMPLETE")?;
    let before = api(1, "GET", "jeroboam/status", None)?;
    let leader = before["leader"].as_u64().context("no leader")?;
    let survivor = leader % 3 + 1;
    let running = || docker!("ps -q --no-trunc --filter label=jeroboam.cluster={cluster}").read();
    let run_container = |name: &str| {
        api(
            survivor,
            "POST",
            "containers",
            Some(json!({"name": name, "image": BUSYBOX, "bay_uuid": cluster, "command": "sleep 1000"})),
        )?;
        api(survivor, "PUT", &format!("containers/{name}/start"), None)
    };
    installation.jeroboam(survivor).args(["ownership", "pin", "web", &leader.to_string()]).quietly()?;
    shows("the leader owns the cluster", survivor, "jeroboam/ownership", |map| {
        map["ownership"][0]["member"] == leader
    })?;
    run_container("before")?;
    let container = running()?;
    expect("Docker runs one container", container.lines().count(), 1)?;

    installation.kill(leader)?;
    let elected =
        |status: &Value| status["term"].as_u64() > before["term"].as_u64() && !status["leader"].is_null();
    shows("a leader is elected after the kill", survivor, "jeroboam/status", elected)?;
    let executed = api(survivor, "PUT", "containers/before/execute?command=echo+alive", None)?;
    expect("a command runs in the container", executed["output"].as_str().map(str::trim_end), Some("alive"))?;
    expect("the container is the same one", running()?, container)?;
    run_container("after")?;
    expect("Docker runs two containers", running()?.lines().count(), 2)?;
    installation.revive(leader)?;
    shows("the killed member serves both containers", leader, "containers", |page| {
        length(&page["containers"]) == Some(2)
    })?;

    api(leader, "DELETE", "bays/web", None)?;
    shows("the cluster is deleted", leader, "bays", |page| length(&page["bays"]) == Some(0))?;
    expect("its containers are gone", running()?, "")
}
