//! A Kubernetes of machines on this host: it is made, runs pods, gets another authority, grows and shrinks, while its owner is killed.
//!
//! The judges are this host's Docker and the bay's own API server, asked with the kubeconfigs that the members hand out. In the rotation the owner
//! is killed in both phases that machines know. Until the master is told of the second one, a user of the old authority must be served every time;
//! afterwards never, and no container may have stopped.

mod user;

use std::{collections::BTreeSet, time::Duration};

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use self::user::User;
use super::{Options, Stage, failover::made};
use crate::{
    Error,
    check::coverage::Coverage,
    docker,
    report::{Progress, Summary, Table},
    rest::{Answer, Request, cluster},
};

const PHASES: u64 = 7;
/// How long anything may take: a control plane starts slowly on a busy machine.
const WORK: Duration = Duration::from_secs(600);
const LOOK: Duration = Duration::from_millis(500);
/// The address of the service.
const SERVICE: &str = "10.254.0.80";
const PODS: &str = "namespaces/default/pods";

struct Run<'a> {
    stage: &'a mut Stage,
    bay: String,
    progress: Progress,
    /// Those that are behind it, and when the last one ended.
    phases: (u64, Instant),
    /// How often a user of the old authority was served during the rotation.
    served: u64,
    table: Table,
    summary: Summary,
}

/// Runs the campaign with machines of this image.
pub async fn run(options: &Options, image: &str) -> Result<Summary, Error> {
    if !docker::has_image(image).await {
        return Err(Error::Setup(format!("Docker has no image {image}: scripts/kubernetes-node.sh makes one for machines")));
    }
    let mut stage = Stage::set(options, "local", 3, &[("conductor.look_min", "2s"), ("conductor.look_max", "5s")]).await?;
    let fields = json!({"name": "machines", "image_id": image, "keypair_id": "chaos", "coe": "kubernetes", "driver": "local"});
    let request = cluster::template(fields, stage.chance.key());
    let fields = json!({"name": "local", "cluster_template_id": made(&stage, request).await?, "node_count": 1});
    let request = cluster::create(fields, stage.chance.key());
    let (bay, progress) = (made(&stage, request).await?, Progress::new("local", PHASES));
    let table = Table::new("a Kubernetes on this host", &["phase", "as it should be", "took, s"]);
    let mut run = Run { stage: &mut stage, bay, progress, phases: (0, Instant::now()), served: 0, table, summary: Summary::default() };
    let outcome = Box::pin(run.life()).await;
    let Run { bay, phases: (phases, _), served, table, mut summary, .. } = run;
    docker::sweep(&bay).await?;
    summary.table(table);
    summary.add("local", outcome.map(|()| Summary::default()));
    summary.coverage("local", Coverage::default().with("phases", phases, PHASES).with("served during the rotation", served, 1));
    stage.last_questions(&mut summary).await?;
    stage.cluster.stop().await?;
    Ok(summary)
}

impl Run<'_> {
    async fn life(&mut self) -> Result<(), Error> {
        self.struck("CREATE_COMPLETE").await?;
        let old = self.kubeconfig().await?;
        let user = User::new(&old, &old)?;
        self.agreed("two machines are made", &user, 2).await?;
        self.serve().await?;
        self.call("a pod reaches another through a service", &user, "before", 0).await?;
        let user = self.rotate(&old).await?;
        self.resize(2).await?;
        self.agreed("one more, under the new authority", &user, 3).await?;
        self.call("a pod on that one reaches the first", &user, "after", 2).await?;
        self.resize(1).await?;
        self.agreed("two again", &user, 2).await?;
        self.change(Method::DELETE, format!("/v1/clusters/{}", self.bay), None).await?;
        self.struck("").await?;
        let left = docker::machines(&self.bay).await?.len() + docker::networks(&self.bay).await?.len();
        self.row("nothing is left", left == 0);
        Ok(())
    }

    /// Replaces the authorities; a user of the new one.
    async fn rotate(&mut self, old: &Value) -> Result<User, Error> {
        let (user, containers) = (User::new(old, old)?, "/status/containerStatuses/0/containerID");
        let (before, master) = (user.column(PODS, containers).await?, self.machine(0).await?);
        self.change(Method::PATCH, format!("/v1/certificates/{}", self.bay), None).await?;
        let (asked, killed) = tokio::join!(ask_until_new(&user, &master), async {
            for phase in ["both", "new"] {
                until(&format!("the phase {phase}"), async || Ok(is_told(&master, phase).await)).await?;
                self.stage.fail_over(&self.bay).await?;
            }
            self.rested("UPDATE_COMPLETE").await
        });
        killed?;
        self.served = asked.iter().filter(|served| **served).count() as u64;
        let new = self.kubeconfig().await?;
        let (user, former) = (User::new(&new, &new)?, User::new(old, &new)?);
        let promises = [
            (!asked.contains(&false), "a user of the old authority is served while both are trusted"),
            (former.get("namespaces/default").await?.0 == 401, "the old certificate is refused afterwards"),
            (user.is_served().await, "the new one is served"),
            (before.len() == 2 && user.column(PODS, containers).await? == before, "containers go on"),
        ];
        promises.iter().filter(|(kept, _)| !kept).for_each(|(_, words)| self.summary.finding(format!("it is not so that {words}")));
        self.row("another authority", promises.iter().all(|(kept, _)| *kept));
        Ok(user)
    }

    /// A pod that tells its name, behind a service.
    async fn serve(&mut self) -> Result<(), Error> {
        self.pod("web", &self.machine(1).await?, "exec httpd -f -h /etc").await?;
        self.put("services", "web", json!({"clusterIP": SERVICE, "selector": {"app": "web"}, "ports": [{"port": 80}]})).await
    }

    /// A pod on this machine asks the service, and has the answer in its log.
    async fn call(&mut self, phase: &str, user: &User, name: &str, machine: usize) -> Result<(), Error> {
        let ask = format!("until timeout 3 wget -qO- http://{SERVICE}/hostname 2>/dev/null; do sleep 1; done; exec sleep 100000");
        self.pod(name, &self.machine(machine).await?, &ask).await?;
        until(phase, async || Ok(user.get(&format!("{PODS}/{name}/log")).await?.1.lines().any(|line| line == "web"))).await?;
        self.row(phase, true);
        Ok(())
    }

    async fn pod(&mut self, name: &str, machine: &str, command: &str) -> Result<(), Error> {
        let container = json!({"name": name, "image": "jeroboam/busybox:1", "command": ["sh", "-c", command]});
        let place = json!({"kubernetes.io/hostname": machine});
        self.put("pods", name, json!({"nodeSelector": place, "tolerations": [{"operator": "Exists"}], "containers": [container]})).await
    }

    async fn put(&mut self, collection: &str, name: &str, spec: Value) -> Result<(), Error> {
        let manifest = json!({"metadata": {"name": name, "labels": {"app": name}}, "spec": spec}).to_string();
        self.change(Method::POST, format!("/v1/{collection}"), Some(json!({"bay_uuid": self.bay, "manifest": manifest}))).await
    }

    async fn resize(&mut self, nodes: usize) -> Result<(), Error> {
        self.change(Method::POST, format!("/v1/clusters/{}/actions/resize", self.bay), Some(json!({"node_count": nodes}))).await?;
        self.struck("UPDATE_COMPLETE").await
    }

    /// This host and the API server have so many machines, the same ones, and the members say that all are well.
    async fn agreed(&mut self, phase: &str, user: &User, count: usize) -> Result<(), Error> {
        let (here, nodes) = (self.machines().await?, user.column("nodes", "/metadata/name").await?);
        let shown = async || cluster::show(self.stage.hopper.roster(), &self.bay).await.map(Option::unwrap_or_default);
        until("the bay's health", async || Ok(cluster::text(&shown().await?, "health_status") == "HEALTHY")).await?;
        self.row(phase, here.len() == count && here == nodes);
        Ok(())
    }

    async fn machines(&self) -> Result<BTreeSet<String>, Error> {
        Ok(docker::machines(&self.bay).await?.into_iter().map(|machine| machine.name).collect())
    }

    /// The name of one; the master is the first.
    async fn machine(&self, place: usize) -> Result<String, Error> {
        self.machines().await?.into_iter().nth(place).ok_or_else(|| Error::Setup(format!("the bay has no machine {place}")))
    }

    async fn struck(&mut self, status: &str) -> Result<(), Error> {
        self.stage.fail_over(&self.bay).await?;
        self.rested(status).await
    }

    /// Waits until the work is done; with another status than this there is no use in going on.
    async fn rested(&mut self, status: &str) -> Result<(), Error> {
        let shown = cluster::rested(self.stage.hopper.roster(), &self.bay, WORK).await?.unwrap_or_default();
        if cluster::text(&shown, "status") == status {
            return Ok(());
        }
        self.summary.finding(format!("the bay should be {status:?}: {shown}"));
        Err(Error::Setup("the bay has failed".to_owned()))
    }

    async fn kubeconfig(&self) -> Result<Value, Error> {
        self.send(Request::get(format!("/v1/clusters/{}/kubeconfig", self.bay))).await
    }

    async fn change(&mut self, method: Method, path: String, body: Option<Value>) -> Result<(), Error> {
        let request = Request::change(method, path, body, self.stage.chance.key());
        self.send(request).await.map(drop)
    }

    async fn send(&self, request: Request) -> Result<Value, Error> {
        let request = request.newest();
        match self.stage.hopper.with_attempt(WORK / 10).with_patience(WORK).send(&request).await {
            Answer::Done(reply) => Ok(reply.body),
            other => Err(Error::Setup(format!("{} {} was not served: {other:?}", request.method, request.path))),
        }
    }

    fn row(&mut self, phase: &str, right: bool) {
        let (behind, began) = self.phases;
        self.table.row(&[phase.to_owned(), (if right { "yes" } else { "no" }).to_owned(), began.elapsed().as_secs().to_string()]);
        if !right {
            self.summary.finding(format!("not as it should be: {phase}"));
        }
        self.phases = (behind + 1, Instant::now());
        self.progress.at(behind + 1, phase);
    }
}

/// Whether the user was served, for each question that was over before the master was told of the new authority alone.
async fn ask_until_new(user: &User, master: &str) -> Vec<bool> {
    let (mut asked, end) = (Vec::new(), Instant::now() + WORK);
    loop {
        let served = user.is_served().await;
        if is_told(master, "new").await || Instant::now() > end {
            return asked;
        }
        asked.push(served);
        sleep(LOOK).await;
    }
}

/// Whether a machine is told this phase of a rotation now.
async fn is_told(machine: &str, phase: &str) -> bool {
    docker::succeeds(machine, &["grep", "-q", &format!("rotation\":\"{phase}"), "/etc/jeroboam/told"]).await
}

/// What cannot be asked now is asked again.
async fn until(what: &str, holds: impl AsyncFn() -> Result<bool, Error>) -> Result<(), Error> {
    let end = Instant::now() + WORK;
    while !holds().await.unwrap_or(false) {
        if Instant::now() > end {
            return Err(Error::late(what.to_owned(), WORK));
        }
        sleep(LOOK).await;
    }
    Ok(())
}
