//! Members that outlive the task. The program `testkit` starts them.

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use crate::{
    cargo,
    command::Variables,
    daemon::Daemon,
    files::{self, checkout, variable},
    services::keystone::PASSWORD,
};

fn testkit() -> String {
    variable("TESTKIT").unwrap_or_else(|| cargo::program("testkit"))
}

/// Builds `testkit` if no earlier task has.
pub(crate) fn build_kit() -> Result<()> {
    if files::exists(&testkit()) { Ok(()) } else { cargo::build(&["testkit"]) }
}

/// Lets a Python test import the kit.
pub(crate) fn kit_variables() -> Variables {
    vec![("TESTKIT", testkit()), ("PYTHONPATH", checkout("tests/kit"))]
}

/// Writes the configuration of members behind a test Keystone, which ends with `further`, and returns its
/// path. `password` lies beside it.
pub(crate) fn configure(directory: &str, keystone: &str, further: &str) -> Result<String> {
    let config = format!("{directory}/jeroboam.toml");
    let password = format!("{directory}/password");
    files::write(&password, PASSWORD)?;
    files::write(
        &config,
        files::template("keystone-members.toml", &[("keystone", keystone), ("password_file", &password)])?
            + further,
    )?;
    Ok(config)
}

/// Starts the kit's Heat, whose Kubernetes stacks have an API, and returns the members' settings for it.
pub(crate) fn start_fake_heat(directory: &str) -> Result<Value> {
    let testkit = testkit();
    let requests = format!("{}\n\"boot-stacks\"", json!({"mock": directory}));
    let response =
        || Ok(serde_json::from_str::<Value>(&files::read(&format!("{directory}/fake-heat.log"))?)?);
    let daemon = Daemon::new(directory, "fake-heat");
    daemon
        .start(cmd!("bash -c 'exec \"$0\" <<<\"$1\"' {testkit} {requests}"))?
        .wait(30, || response().map(drop))?;
    let mut settings = response()?["settings"].take();
    settings
        .as_object_mut()
        .context("the kit's Heat did not start")?
        .retain(|key, _| key.starts_with("drivers.heat."));
    Ok(settings)
}

/// Starts those of three members on loopback that do not run. Their API ports are `ports`, and the peer ports
/// one higher. `group` has the further fields of the kit's description. With `[autoscaler]` in its
/// configuration, that port is three higher.
pub(crate) fn start(binary: &str, directory: &str, ports: [u16; 3], mut group: Value) -> Result<()> {
    let config = group["config"].as_str().map(files::read).transpose()?.unwrap_or_default();
    let listeners = [("api", 0), ("peer", 1)]
        .into_iter()
        .chain(config.contains("\n[autoscaler]\n").then_some(("autoscaler", 3)));
    let addresses = |port: u16| {
        Value::from_iter(
            listeners
                .clone()
                .map(|(name, offset)| (format!("{name}.listen"), format!("127.0.0.1:{}", port + offset))),
        )
    };
    group["binary"] = json!(binary);
    group["directory"] = json!(directory);
    group["members"] = json!(ports.map(addresses));
    let testkit = testkit();
    let requests = format!("{}\n\"start-detached\"\n", json!({ "group": group }));
    for line in cmd!("setsid --wait {testkit}").input(requests).read()?.lines() {
        let response: Value = serde_json::from_str(line)?;
        if let Some(error) = response["error"].as_str() {
            bail!("{error}; the logs are in {directory}");
        }
        for (number, member) in (1..)
            .zip(response.as_array().into_iter().flatten())
            .filter(|(_, member)| !member["pid"].is_null())
        {
            let pid = member["pid"]
                .as_u64()
                .and_then(|pid| pid.try_into().ok())
                .context("testkit printed no pid")?;
            daemon(directory, number).adopt(pid)?;
        }
    }
    Ok(())
}

pub(crate) fn daemon(directory: &str, number: u8) -> Daemon {
    Daemon::new(directory, &format!("member-{number}"))
}

pub(crate) fn kill(directory: &str) -> Result<()> {
    (1..=3).try_for_each(|number| daemon(directory, number).kill())
}
