//! Attaches and releases a real Cinder volume for a container, killing the bay's owner during each action.
//!
//! Exactly one volume must be created and attached, and none may remain. The Docker Engine is the scripted
//! one.

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    Cloud, LEFT, VOLUME, WORK, boot, client,
    engine::{DOCKER, PORT},
    text,
};
use crate::{
    Error, Wait,
    chaos::{Harness, Options},
    check::coverage::Coverage,
    report::{Summary, Table},
    rest::{ApiClient, Request, baymodel, cluster, container},
};

/// Per container, the volume states in which the owner is killed: during the create, and during the delete.
const MOMENTS: [(&[&str], &[&str]); 2] = [
    (&["creating", "available"], &["detaching", "available"]),
    (&["reserved", "attaching", "in-use"], &["deleting", NONE]),
];
/// The pseudo-state for a missing volume.
const NONE: &str = "none";

struct Run<'a> {
    harness: &'a mut Harness,
    cloud: &'a Cloud,
    client: ApiClient,
    bay: String,
    /// Owners killed before the request completed.
    kills: u64,
    table: Table,
}

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud) -> Result<Summary, Error> {
    let mut harness = cloud.harness(options, "volumes", &[]).await?;
    let mut engine = cloud.engine(&harness, DOCKER).await?;
    let client = client(&mut harness, &cloud.user("demo").await?)?.with_attempt(LEFT).with_retry_limit(WORK);
    let mut summary = Summary::default();
    let before = cloud.things().await?;
    let bay = ask_for_bay(&mut harness, cloud, &client, &mut summary).await;
    let Some(bay) = bay else { return Ok(summary) };
    engine.stand_in(&client, &bay).await?;
    let load = boot(&cloud.stacks, &bay);
    let made = cluster::wait_until_idle(client.roster(), &bay, WORK).await;
    load.stop().await;
    made?;

    let table = Table::new(
        "container volumes on a real Cinder",
        &["request", "kill -9 of the owner at", "final state"],
    );
    let mut run = Run { harness: &mut harness, cloud, client, bay, kills: 0, table };
    for moments in MOMENTS {
        run.container(moments, &mut summary).await?;
    }
    let Run { client, bay, kills, table, .. } = run;
    client.expect_success(&cluster::delete(&bay, harness.rng.key()), &mut summary).await;
    cluster::wait_until_idle(client.roster(), &bay, WORK).await?;
    cloud.gone(&bay, &before, &mut summary).await?;
    summary.table(table);
    summary.coverage("volumes", Coverage::default().with("owners killed mid-operation", kills, 3));
    harness.finish(None, summary).await
}

async fn ask_for_bay(
    harness: &mut Harness,
    cloud: &Cloud,
    client: &ApiClient,
    summary: &mut Summary,
) -> Option<String> {
    let mut template = cloud.template("volumes");
    let own = [("coe", json!("swarm")), ("volume_driver", json!("cinder")), ("apiserver_port", json!(PORT))];
    template.as_object_mut()?.extend(own.map(|(name, value)| (name.to_owned(), value)));
    let model = client.expect_created(&cluster::template(template, harness.rng.key()), summary).await?;
    let fields = json!({"name": "volumes", "cluster_template_id": model, "node_count": 1});
    client.expect_created(&cluster::create(fields, harness.rng.key()), summary).await
}

impl Run<'_> {
    async fn container(
        &mut self,
        (coming, going): (&[&str], &[&str]),
        summary: &mut Summary,
    ) -> Result<(), Error> {
        let body = json!({
            "name": "db",
            "image": "db",
            "bay_uuid": self.bay,
            "volumes": [{"mount_path": "/data", "size": 1}],
        });
        let create = Request::change(Method::POST, "/v1/containers", Some(body), self.harness.rng.key());
        if let Some(uuid) = self.kill_during(&create, coming, "in-use", summary).await? {
            let delete = container::delete(&uuid, self.harness.rng.key());
            self.kill_during(&delete, going, NONE, summary).await?;
        }
        Ok(())
    }

    /// Sends a request, kills the owner at the given volume state, and checks the final state in Cinder.
    /// Returns the uuid in the response.
    async fn kill_during(
        &mut self,
        request: &Request,
        moment: &[&str],
        wanted: &str,
        summary: &mut Summary,
    ) -> Result<Option<String>, Error> {
        let client = self.client.clone();
        let asked = async { (client.expect_success(request, summary).await, Instant::now()) };
        let ((reply, answered), killed) = tokio::join!(asked, self.kill_at(moment));
        let (at, killed) = killed?;
        self.kills += u64::from(killed < answered);
        let state = self.state().await?;
        if state != wanted {
            summary.finding(format!(
                "after {} {} the volume should be {wanted}, but is {state}",
                request.method, request.path
            ));
        }
        self.table.row(&[request.method.to_string(), at, state]);
        Ok(reply.as_ref().and_then(baymodel::uuid).map(str::to_owned))
    }

    /// Kills the owner and returns the volume state and the time of the kill. The wait for a missed state is
    /// bounded.
    async fn kill_at(&mut self, moment: &[&str]) -> Result<(String, Instant), Error> {
        let state = Wait::every_ms(100, LEFT)
            .last(async || self.state().await, |state| moment.contains(&state.as_str()))
            .await?;
        let now = Instant::now();
        self.harness.fail_over(&self.bay).await?;
        Ok((state, now))
    }

    /// Returns the states of all container volumes, so that a duplicate shows.
    async fn state(&self) -> Result<String, Error> {
        let all = self.cloud.stacks.list(VOLUME, "/volumes/detail", "volumes").await?;
        let of_container = |volume: &&Value| volume.pointer("/metadata/jeroboam.container").is_some();
        let states: Vec<&str> =
            all.iter().filter(of_container).map(|volume| text(volume, "status")).collect();
        Ok(if states.is_empty() { NONE.to_owned() } else { states.join(" and ") })
    }
}
