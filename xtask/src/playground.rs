//! `make up` and `make down`: three members behind a load balancer, to try things by hand.

use anyhow::Result;
use serde_json::{Value, json};

use crate::{
    cargo,
    daemon::Daemon,
    files::{self, variable},
    members,
    services::docker,
};

fn directory() -> String {
    variable("JEROBOAM_RUN").unwrap_or_else(|| files::checkout(".run"))
}

pub(crate) fn up() -> Result<()> {
    let run = directory();
    let jeroboam = cargo::program("jeroboam");
    docker::up()?.cancel();
    cargo::build(&["jeroboam", "testkit"])?;
    // The user may have edited the tokens.
    let tokens = format!("{run}/tokens.toml");
    let token = |user: &str, role: &str| {
        json!({
            "token": format!("{user}-token"),
            "project": user,
            "user": user,
            "role": role,
        })
    };
    let fresh = json!({"tokens": [token("admin", "admin"), token("demo", "member")]});
    members::start(
        &jeroboam,
        &run,
        [9521, 9531, 9541],
        if files::exists(&tokens) { json!({"settings": {"api.tokens": tokens}}) } else { fresh },
    )?;
    for number in 1..=3 {
        files::link(&format!("member-{number}.pid"), &format!("{run}/{number}.pid"))?;
    }
    let addresses =
        [("JEROBOAM_FRONT", 9511), ("JEROBOAM_1", 9521), ("JEROBOAM_2", 9531), ("JEROBOAM_3", 9541)];
    let haproxy = cmd!("haproxy -db -f deploy/haproxy.cfg")
        .envs(&addresses.map(|(name, port)| (name, format!("127.0.0.1:{port}"))));
    Daemon::new(&run, "haproxy")
        .start(haproxy)?
        .wait(30, || cmd!("curl -fsS --noproxy * http://127.0.0.1:9511/healthcheck").quietly())?;
    cmd!("{jeroboam} status --data-dir {run}/member-1").run()?;
    print!("{}", files::template("playground.txt", &[("jeroboam", &jeroboam), ("run", &run)])?);
    Ok(())
}

pub(crate) fn down() -> Result<()> {
    let run = directory();
    let jeroboam = cargo::program("jeroboam");
    if !files::exists(&run) {
        say!("down: nothing runs");
        return docker::down();
    }
    // Only the members know which containers, volumes and networks are theirs. `status` prints its report
    // even when it fails.
    let status = |number| {
        cmd!(
            "sh -c '\"$0\" status --json --bays 10000 --data-dir \"$1\" || true' {jeroboam}
             {run}/member-{number}"
        )
        .read()
    };
    let report = ["1", "2", "3"].into_iter().find_map(|number| {
        serde_json::from_str::<Value>(&status(number).ok()?).ok().filter(|report| report["bays"].is_array())
    });
    if report.is_none() {
        say!(
            "down: no member lists the clusters; to find what remains of them: docker ps -a --filter \
             label=jeroboam.cluster"
        );
    }
    Daemon::all(&run).iter().try_for_each(Daemon::stop)?;
    for cluster in report
        .iter()
        .flat_map(|report| report["bays"].as_array())
        .flatten()
        .filter_map(|cluster| cluster["id"].as_str())
    {
        docker::clear(&format!("jeroboam.cluster={cluster}"))?;
    }
    files::remove(&run)?;
    say!("down: three members stopped, {run} is gone");
    docker::down()
}
