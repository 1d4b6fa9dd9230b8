//! Creates a Kubernetes on this host, runs pods, rotates its CA and resizes it while its owner is killed.
//!
//! Results are checked against the host's Docker and against the bay's API server, using kubeconfigs issued
//! by the members. The owner is killed in both rotation phases that the nodes see. A certificate of the old
//! CA must be accepted until the master enters the second phase and never afterwards, and no container may
//! stop.

pub(super) mod user;

use std::{collections::BTreeSet, time::Duration};

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use self::user::User;
use super::{Harness, Options};
use crate::{
    Error, Wait,
    check::coverage::Coverage,
    docker,
    report::{Progress, Summary, Table},
    rest::{Request, cluster},
};

const PHASES: u64 = 7;
/// Time limit for any step. A control plane starts slowly on a busy machine.
const WORK: Duration = Duration::from_secs(600);
const POLL_MS: u64 = 500;
/// The address of the service.
const SERVICE: &str = "10.254.0.80";
const PODS: &str = "namespaces/default/pods";

struct Run<'a> {
    harness: &'a mut Harness,
    bay: String,
    progress: Progress,
    /// Those that are behind it, and when the last one ended.
    phases: (u64, Instant),
    /// The number of requests served with the old CA's certificate during the rotation.
    served: u64,
    table: Table,
    summary: Summary,
}

/// Runs the campaign with machines of this image.
pub async fn run(options: &Options, image: &str) -> Result<Summary, Error> {
    if !docker::has_image(image).await {
        return Err(Error::Setup(format!(
            "Docker has no node image {image}; build it with cargo xtask node-image kubernetes"
        )));
    }
    let mut harness =
        Harness::set(options, "local", 3, &[("conductor.look_min", "2s"), ("conductor.look_max", "5s")])
            .await?;
    let fields = json!({
        "name": "machines",
        "image_id": image,
        "keypair_id": "chaos",
        "coe": "kubernetes",
        "driver": "local",
    });
    let request = cluster::template(fields, harness.rng.key());
    let fields = json!({
        "name": "local",
        "cluster_template_id": harness.api_client.create(&request).await?,
        "node_count": 1,
    });
    let request = cluster::create(fields, harness.rng.key());
    let bay = harness.api_client.create(&request).await?;
    let progress = Progress::new("local", PHASES);
    let table = Table::new("Kubernetes on this host", &["phase", "correct", "took, s"]);
    let mut run = Run {
        harness: &mut harness,
        bay,
        progress,
        phases: (0, Instant::now()),
        served: 0,
        table,
        summary: Summary::default(),
    };
    let outcome = Box::pin(run.life()).await;
    let Run { bay, phases: (phases, _), served, table, mut summary, .. } = run;
    docker::sweep(&bay).await?;
    summary.table(table);
    summary.add("local", outcome.map(|()| Summary::default()));
    summary.coverage(
        "local",
        Coverage::default().with("phases", phases, PHASES).with(
            "requests served during the rotation",
            served,
            1,
        ),
    );
    harness.finish(None, summary).await
}

impl Run<'_> {
    async fn life(&mut self) -> Result<(), Error> {
        self.struck("CREATE_COMPLETE").await?;
        let old = self.kubeconfig().await?;
        let user = User::new(&old, &old)?;
        self.agreed("create two nodes", &user, 2).await?;
        self.serve().await?;
        self.call("a pod reaches another through a service", &user, "before", 0).await?;
        let user = self.rotate(&old).await?;
        self.resize(2).await?;
        self.agreed("add a node under the new CA", &user, 3).await?;
        self.call("a pod on the new node reaches the first", &user, "after", 2).await?;
        self.resize(1).await?;
        self.agreed("scale down to two nodes", &user, 2).await?;
        self.change(Method::DELETE, format!("/v1/clusters/{}", self.bay), None).await?;
        self.struck("").await?;
        let left = docker::machines(&self.bay).await?.len() + docker::networks(&self.bay).await?.len();
        self.row("delete", left == 0);
        Ok(())
    }

    /// Rotates the CAs and returns a user with a certificate from the new one.
    async fn rotate(&mut self, old: &Value) -> Result<User, Error> {
        let user = User::new(old, old)?;
        let containers = "/status/containerStatuses/0/containerID";
        let before = user.column(PODS, containers).await?;
        let master = self.machine(0).await?;
        self.change(Method::PATCH, format!("/v1/certificates/{}", self.bay), None).await?;
        let (asked, killed) = tokio::join!(ask_until_new(&user, &master), async {
            for phase in ["both", "new"] {
                until(&format!("rotation phase {phase}"), async || {
                    Ok(is_in_rotation_phase(&master, phase).await)
                })
                .await?;
                self.harness.fail_over(&self.bay).await?;
            }
            self.wait_until_idle("UPDATE_COMPLETE").await
        });
        killed?;
        self.served = asked.iter().filter(|served| **served).count() as u64;
        let new = self.kubeconfig().await?;
        let user = User::new(&new, &new)?;
        let former = User::new(old, &new)?;
        let promises = [
            (!asked.contains(&false), "a certificate of the old CA is accepted while both CAs are trusted"),
            (former.get("namespaces/default").await?.0 == 401, "the old certificate is refused afterwards"),
            (user.is_served().await, "the new certificate is accepted"),
            (before.len() == 2 && user.column(PODS, containers).await? == before, "containers keep running"),
        ];
        promises
            .iter()
            .filter(|(kept, _)| !kept)
            .for_each(|(_, words)| self.summary.finding(format!("expected: {words}")));
        self.row("rotate the CA", promises.iter().all(|(kept, _)| *kept));
        Ok(user)
    }

    /// Creates a pod that serves its hostname, and a service for it.
    async fn serve(&mut self) -> Result<(), Error> {
        self.pod("web", &self.machine(1).await?, "exec httpd -f -h /etc").await?;
        self.put(
            "services",
            "web",
            json!({"clusterIP": SERVICE, "selector": {"app": "web"}, "ports": [{"port": 80}]}),
        )
        .await
    }

    /// Starts a pod on this machine that calls the service, and checks the response in its log.
    async fn call(&mut self, phase: &str, user: &User, name: &str, machine: usize) -> Result<(), Error> {
        let ask = format!(
            "until timeout 3 wget -qO- http://{SERVICE}/hostname 2>/dev/null; do sleep 1; done; exec sleep \
             100000"
        );
        self.pod(name, &self.machine(machine).await?, &ask).await?;
        until(phase, async || {
            Ok(user.get(&format!("{PODS}/{name}/log")).await?.1.lines().any(|line| line == "web"))
        })
        .await?;
        self.row(phase, true);
        Ok(())
    }

    async fn pod(&mut self, name: &str, machine: &str, command: &str) -> Result<(), Error> {
        let container =
            json!({"name": name, "image": "jeroboam/busybox:1", "command": ["sh", "-c", command]});
        let place = json!({"kubernetes.io/hostname": machine});
        self.put(
            "pods",
            name,
            json!({
                "nodeSelector": place,
                "tolerations": [{"operator": "Exists"}],
                "containers": [container],
            }),
        )
        .await
    }

    async fn put(&mut self, collection: &str, name: &str, spec: Value) -> Result<(), Error> {
        let manifest = json!({"metadata": {"name": name, "labels": {"app": name}}, "spec": spec}).to_string();
        self.change(
            Method::POST,
            format!("/v1/{collection}"),
            Some(json!({"bay_uuid": self.bay, "manifest": manifest})),
        )
        .await
    }

    async fn resize(&mut self, nodes: usize) -> Result<(), Error> {
        self.change(
            Method::POST,
            format!("/v1/clusters/{}/actions/resize", self.bay),
            Some(json!({"node_count": nodes})),
        )
        .await?;
        self.struck("UPDATE_COMPLETE").await
    }

    /// Checks that Docker and the API server have the same `count` machines, and that the bay is healthy.
    async fn agreed(&mut self, phase: &str, user: &User, count: usize) -> Result<(), Error> {
        let here = self.machines().await?;
        let nodes = user.column("nodes", "/metadata/name").await?;
        let shown = async || {
            cluster::show(self.harness.api_client.roster(), &self.bay).await.map(Option::unwrap_or_default)
        };
        until("the bay to be healthy", async || {
            Ok(cluster::text(&shown().await?, "health_status") == "HEALTHY")
        })
        .await?;
        self.row(phase, here.len() == count && here == nodes);
        Ok(())
    }

    async fn machines(&self) -> Result<BTreeSet<String>, Error> {
        Ok(docker::machines(&self.bay).await?.into_iter().map(|machine| machine.name).collect())
    }

    /// Returns the name of a machine. The master is the first.
    async fn machine(&self, place: usize) -> Result<String, Error> {
        self.machines()
            .await?
            .into_iter()
            .nth(place)
            .ok_or_else(|| Error::Setup(format!("the bay has no node {place}")))
    }

    async fn struck(&mut self, status: &str) -> Result<(), Error> {
        self.harness.fail_over(&self.bay).await?;
        self.wait_until_idle(status).await
    }

    /// Waits until the work is done; with another status than this there is no use in going on.
    async fn wait_until_idle(&mut self, status: &str) -> Result<(), Error> {
        let shown = cluster::wait_until_idle(self.harness.api_client.roster(), &self.bay, WORK)
            .await?
            .unwrap_or_default();
        if cluster::text(&shown, "status") == status {
            return Ok(());
        }
        self.summary.finding(format!("the bay should be {status:?}: {shown}"));
        Err(Error::Setup("the bay failed".to_owned()))
    }

    async fn kubeconfig(&self) -> Result<Value, Error> {
        self.send(Request::get(format!("/v1/clusters/{}/kubeconfig", self.bay))).await
    }

    async fn change(&mut self, method: Method, path: String, body: Option<Value>) -> Result<(), Error> {
        let request = Request::change(method, path, body, self.harness.rng.key());
        self.send(request).await.map(drop)
    }

    async fn send(&self, request: Request) -> Result<Value, Error> {
        self.harness.api_client.with_attempt(WORK / 10).with_retry_limit(WORK).must(&request.newest()).await
    }

    fn row(&mut self, phase: &str, right: bool) {
        let (behind, began) = self.phases;
        self.table.row(&[
            phase.to_owned(),
            (if right { "yes" } else { "no" }).to_owned(),
            began.elapsed().as_secs().to_string(),
        ]);
        if !right {
            self.summary.finding(format!("phase failed: {phase}"));
        }
        self.phases = (behind + 1, Instant::now());
        self.progress.at(behind + 1, phase);
    }
}

/// Sends requests until the master trusts only the new CA. Returns the success of each one that finished
/// before then.
async fn ask_until_new(user: &User, master: &str) -> Vec<bool> {
    let mut asked = Vec::new();
    let end = Instant::now() + WORK;
    loop {
        let served = user.is_served().await;
        if is_in_rotation_phase(master, "new").await || Instant::now() > end {
            return asked;
        }
        asked.push(served);
        sleep(Duration::from_millis(POLL_MS)).await;
    }
}

/// Returns whether a machine is currently configured for this rotation phase.
async fn is_in_rotation_phase(machine: &str, phase: &str) -> bool {
    docker::succeeds(machine, &["grep", "-q", &format!("rotation\":\"{phase}"), "/etc/jeroboam/told"]).await
}

/// Polls a condition, retrying after errors.
async fn until(what: &str, holds: impl AsyncFn() -> Result<bool, Error>) -> Result<(), Error> {
    Wait::every_ms(POLL_MS, WORK).until(what, async || Ok(holds().await.unwrap_or(false))).await
}
