//! Containers get a volume of the real Cinder and give it back, while the owner of their bay is killed in the midst of each: one volume, attached once,
//! and none in the end. The engine that would mount it is the scripted one.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    Cloud, LEFT, WORK, boot, client,
    engine::{DOCKER, PORT},
    services::{VOLUME, text},
};
use crate::{
    Error,
    chaos::{Options, Stage, stage::sound},
    check::coverage::Coverage,
    report::{Summary, Table},
    rest::{Hopper, Request, baymodel, cluster, container},
    workload::Load,
};

/// For each container: its owner is killed as soon as Cinder shows its volume in one of these states, when it comes and when it goes.
const MOMENTS: [(&[&str], &[&str]); 2] =
    [(&["creating", "available"], &["detaching", "available"]), (&["reserved", "attaching", "in-use"], &["deleting", NONE])];
/// What stands for the state where there is no volume.
const NONE: &str = "none";

struct Run<'a> {
    stage: &'a mut Stage,
    cloud: &'a Cloud,
    client: Hopper,
    bay: String,
    /// Owners that were killed before the request was answered.
    kills: u64,
    table: Table,
}

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud) -> Result<Summary, Error> {
    let mut stage = cloud.stage(options, "volumes", &[]).await?;
    let mut engine = cloud.engine(&stage, DOCKER).await?;
    let client = client(&mut stage, &cloud.user("demo").await?)?.with_attempt(LEFT).with_patience(WORK);
    let (mut summary, before) = (Summary::default(), cloud.things().await?);
    let bay = ask_for_bay(&mut stage, cloud, &client, &mut summary).await;
    let Some(bay) = bay else { return Ok(summary) };
    engine.stand_in(&client, &bay).await?;
    let mut load = Load::default();
    load.add(boot(cloud.stacks.clone(), vec![bay.clone()], load.stop_signal()));
    let made = cluster::rested(client.roster(), &bay, WORK).await;
    load.stop().await;
    made?;

    let table = Table::new("volumes of containers in a real Cinder", &["request", "owner killed -9 at", "in the end"]);
    let mut run = Run { stage: &mut stage, cloud, client, bay, kills: 0, table };
    for moments in MOMENTS {
        run.container(moments, &mut summary).await?;
    }
    let Run { client, bay, kills, table, .. } = run;
    sound(&client, &cluster::delete(&bay, stage.chance.key()), &mut summary).await;
    cluster::rested(client.roster(), &bay, WORK).await?;
    cloud.gone(&bay, &before, &mut summary).await?;
    summary.table(table);
    summary.coverage("volumes", Coverage::default().with("owners killed at work", kills, 3));
    stage.last_questions(&mut summary).await?;
    stage.cluster.stop().await?;
    Ok(summary)
}

async fn ask_for_bay(stage: &mut Stage, cloud: &Cloud, client: &Hopper, summary: &mut Summary) -> Option<String> {
    let mut template = cloud.template("volumes");
    let own = [("coe", json!("swarm")), ("volume_driver", json!("cinder")), ("apiserver_port", json!(PORT))];
    template.as_object_mut()?.extend(own.map(|(name, value)| (name.to_owned(), value)));
    let model = sound(client, &cluster::template(template, stage.chance.key()), summary).await?;
    let fields = json!({"name": "volumes", "cluster_template_id": baymodel::uuid(&model)?, "node_count": 1});
    baymodel::uuid(&sound(client, &cluster::create(fields, stage.chance.key()), summary).await?).map(str::to_owned)
}

impl Run<'_> {
    async fn container(&mut self, (coming, going): (&[&str], &[&str]), summary: &mut Summary) -> Result<(), Error> {
        let body = json!({"name": "db", "image": "db", "bay_uuid": self.bay, "volumes": [{"mount_path": "/data", "size": 1}]});
        let create = Request::change(Method::POST, "/v1/containers", Some(body), self.stage.chance.key());
        if let Some(uuid) = self.struck(&create, coming, "in-use", summary).await? {
            let delete = container::delete(&uuid, self.stage.chance.key());
            self.struck(&delete, going, NONE, summary).await?;
        }
        Ok(())
    }

    /// Sends a request, kills the owner at its moment, and holds Cinder to the state that is wanted; the uuid in the answer.
    async fn struck(&mut self, request: &Request, moment: &[&str], wanted: &str, summary: &mut Summary) -> Result<Option<String>, Error> {
        let client = self.client.clone();
        let asked = async { (sound(&client, request, summary).await, Instant::now()) };
        let ((reply, answered), killed) = tokio::join!(asked, self.kill_at(moment));
        let (at, killed) = killed?;
        self.kills += u64::from(killed < answered);
        let state = self.state().await?;
        if state != wanted {
            summary.finding(format!("after {} {} the volume should be {wanted}, and is {state}", request.method, request.path));
        }
        self.table.row(&[request.method.to_string(), at, state]);
        Ok(reply.as_ref().and_then(baymodel::uuid).map(str::to_owned))
    }

    /// In which state it was done, and when. A moment that was missed is not waited for without end.
    async fn kill_at(&mut self, moment: &[&str]) -> Result<(String, Instant), Error> {
        let began = Instant::now();
        loop {
            let (state, now) = (self.state().await?, Instant::now());
            if moment.contains(&state.as_str()) || now > began + LEFT {
                self.stage.fail_over(&self.bay).await?;
                return Ok((state, now));
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// The states of all volumes of containers: of two, both.
    async fn state(&self) -> Result<String, Error> {
        let all = self.cloud.stacks.list(VOLUME, "/volumes/detail", "volumes").await?;
        let of_container = |volume: &&Value| volume.pointer("/metadata/jeroboam.container").is_some();
        let states: Vec<&str> = all.iter().filter(of_container).map(|volume| text(volume, "status")).collect();
        Ok(if states.is_empty() { NONE.to_owned() } else { states.join(" and ") })
    }
}
