//! Creates a baymodel, a bay on the local Docker Engine, and a container in the bay.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use super::{Demo, owner, until};
use crate::{
    console::{chapter, line, quote, took},
    docker,
    rest::{ACT, RestRequest, text},
};

/// Time limit for creating a bay. That is quick on an existing engine, unless the engine is under load.
const BAY: Duration = Duration::from_secs(60);

/// The number of additional bays.
const OTHERS: usize = 5;

/// The container's command, which prints a line every second.
const COMMAND: &str =
    "sh -c 'n=0; while true; do n=$((n+1)); echo \"line $n from $(hostname)\"; sleep 1; done'";

/// Sends a POST request.
async fn post(demo: &mut Demo, path: &str, body: Value) -> Result<Value> {
    let address = demo.any()?;
    line(&format!("POST {path} {body}"));
    demo.rest
        .expect(
            &address,
            &RestRequest { method: "POST", path, body: Some(&body), ..RestRequest::default() },
            ACT,
        )
        .await
}

pub(super) async fn make(demo: &mut Demo) -> Result<()> {
    chapter("2. A bay on the local Docker Engine");
    let started = Instant::now();
    let model = post(
        demo,
        "/v1/baymodels",
        json!({
            "name": "swarm-model",
            "coe": "swarm",
            "image_id": "jeroboam/busybox:1",
            "keypair_id": "demo",
        }),
    );
    let model = text(&model.await?, "uuid")?.to_owned();
    let bay =
        post(demo, "/v1/bays", json!({"name": "demo-bay", "baymodel_id": model, "node_count": 1})).await?;
    let bay = text(&bay, "uuid")?.to_owned();
    demo.bay = Some(bay.clone());
    let rest = demo.rest.clone();
    let address = demo.any()?;
    let path = format!("/v1/bays/{bay}");
    let mut seen = String::new();
    let done = until(BAY, "CREATE_COMPLETE", async || {
        let answer = rest.get(&address, &path).await.ok()?;
        let status = text(&answer, "status").ok()?.to_owned();
        if status != seen {
            took(&format!("bay {bay} is {status}"), started.elapsed());
            seen = status;
        }
        (!seen.ends_with("IN_PROGRESS")).then_some(answer)
    })
    .await?;
    ensure!(
        seen == "CREATE_COMPLETE",
        "the bay is {seen}: {}",
        done.get("status_reason").unwrap_or(&Value::Null)
    );
    let (member, epoch) = owner(&rest, &address, &bay).await.context("the bay has no owner")?;
    line(&format!(
        "member {member} owns it in epoch {epoch}; its engine listens at {}",
        done.get("api_address").unwrap_or(&Value::Null)
    ));
    for network in docker::networks(&bay).await? {
        line(&format!("docker network ls: {network}"));
    }
    share_out(demo, &model).await
}

/// Creates more bays, which the leader distributes over the members.
async fn share_out(demo: &mut Demo, model: &str) -> Result<()> {
    let started = Instant::now();
    for number in 1..=OTHERS {
        let spec = json!({"name": format!("crew-{number}"), "baymodel_id": model, "node_count": 1});
        let bay = post(demo, "/v1/bays", spec).await?;
        demo.others.push(text(&bay, "uuid")?.to_owned());
    }
    let rest = demo.rest.clone();
    let address = demo.any()?;
    for bay in &demo.others {
        let path = format!("/v1/bays/{bay}");
        until(BAY, "every bay to reach CREATE_COMPLETE", async || {
            let answer = rest.get(&address, &path).await.ok()?;
            text(&answer, "status").ok().filter(|status| *status == "CREATE_COMPLETE").map(drop)
        })
        .await?;
    }
    took(&format!("{OTHERS} more bays created; the leader has assigned an owner to each"), started.elapsed());
    Ok(())
}

pub(super) async fn run_container(demo: &mut Demo) -> Result<()> {
    chapter("3. A container in the bay");
    let started = Instant::now();
    let bay = demo.bay()?;
    let spec = json!({
        "name": "hello",
        "image": "jeroboam/busybox:1",
        "bay_uuid": bay,
        "command": COMMAND,
        "memory": "64m",
    });
    let container = post(demo, "/v1/containers", spec).await?;
    demo.container = text(&container, "uuid")?.to_owned();
    took("created, not started", started.elapsed());
    let rest = demo.rest.clone();
    let address = demo.any()?;
    let path = format!("/v1/containers/{}", demo.container);
    rest.call(&address, "PUT", &format!("{path}/start")).await?;
    took("started", started.elapsed());
    let logs = until(Duration::from_secs(20), "two lines in the container's log", async || {
        let answer = rest.get(&address, &format!("{path}/logs")).await.ok()?;
        let output = text(&answer, "output").ok()?.to_owned();
        (output.lines().count() >= 2).then_some(output)
    })
    .await?;
    line(&format!("GET {path}/logs"));
    quote(&logs);
    line(&format!("PUT {path}/execute?command=uname+-a"));
    quote(&execute(&rest, &address, &path, "uname+-a").await?);
    let all = docker::containers(&bay).await?;
    let [one] = all.as_slice() else { bail!("Docker lists {} containers of the bay, expected 1", all.len()) };
    line(&format!(
        "docker ps -a: {} ({})",
        one.chars().take(12).collect::<String>(),
        docker::process_info(one).await?
    ));
    Ok(())
}

/// Runs a command in the container through a member.
pub(super) async fn execute(
    rest: &crate::rest::Rest,
    address: &str,
    path: &str,
    command: &str,
) -> Result<String> {
    Ok(text(&rest.call(address, "PUT", &format!("{path}/execute?command={command}")).await?, "output")?
        .to_owned())
}
