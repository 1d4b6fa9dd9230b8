//! Tests bays on the real OpenStack that `cargo xtask openstack up` starts.
//!
//! The harness queries Heat, Neutron, Nova, Cinder, Octavia and Keystone directly to see what the members
//! created or leaked. The machines never boot, so the harness sends their boot signals and `engine` stands in
//! for the masters.
//!
//! * `lives`: bay lifecycles while the owner is killed, then a search for secrets in the members' files.
//! * `doctor`: `jeroboam doctor` accepts this cloud and detects a wrong password.
//! * `tenants`: two projects cannot see, use or delete each other's resources.
//! * `failing_creates` (`--only doomed`): bays that cannot be created report why.
//! * `volumes`: containers acquire and release Cinder volumes while their owner is killed.
//!
//! Each run creates its own projects, so any resource left in them was leaked. The projects and their users
//! are not deleted. If the cloud has Barbican, it holds the bays' CA keys.

mod doctor;
mod engine;
mod failing_creates;
mod lives;
mod tenants;
mod volumes;

use std::{collections::BTreeSet, time::Duration};

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::sleep;

use self::engine::Engine;
use super::{
    Harness, Options,
    openstack::{BALANCER, COMPUTE, HEAT, IDENTITY, KEYS, NETWORK, Service, Session, VOLUME},
};
use crate::{
    Error, RandomSource, Wait, files,
    report::Summary,
    rest::{ApiClient, Endpoint, Roster, cluster::text},
    workload::Load,
};

/// The size of the campaign.
#[derive(Clone, Debug, clap::Args)]
pub struct Plan {
    /// Only this part; may be repeated
    #[arg(long, value_parser = PARTS)]
    pub only: Vec<String>,
    /// Bay lifecycles; up to twice as many run, until there were four mid-operation kills per requested
    /// lifecycle
    #[arg(long, default_value_t = 5)]
    pub lives: u64,
}

/// The prerequisites: a running OpenStack.
#[derive(Clone, Debug)]
pub struct Prerequisites {
    keystone: String,
    password: String,
}

/// The parts.
const PARTS: [&str; 5] = ["doctor", "tenants", "doomed", "volumes", "lives"];
/// The key pair that bays use. Every user has one of this name.
const KEYPAIR: &str = "chaos";
const PUBLIC_KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ1m4sMZzAF8rBLfeFeVGIAyDnA9G3QPJmcfGgm7yPbz test";
/// Time limit for one attempt. The member first calls Keystone and other services.
const ATTEMPT: Duration = Duration::from_secs(20);
/// Time limit for one request, including retries.
const RETRY_LIMIT: Duration = Duration::from_secs(90);
/// Time limit for one cloud operation. A busy machine takes two minutes to create a stack.
const WORK: Duration = Duration::from_secs(900);
/// Time limit for a deleted bay's resources to disappear. Heat deletes its trusts last.
const LEFT: Duration = Duration::from_secs(120);

/// The kinds of resources that a bay could leak, and their list URLs.
const KINDS: [(Service, &str, &str); 10] = [
    (BALANCER, "/lbaas/loadbalancers", "loadbalancers"),
    (NETWORK, "/networks", "networks"),
    (NETWORK, "/subnets", "subnets"),
    (NETWORK, "/routers", "routers"),
    (NETWORK, "/ports", "ports"),
    (NETWORK, "/security-groups", "security_groups"),
    (NETWORK, "/floatingips", "floatingips"),
    (VOLUME, "/volumes", "volumes"),
    (COMPUTE, "/servers", "servers"),
    (HEAT, "/stacks", "stacks"),
];

impl Prerequisites {
    /// Finds the prerequisites in the environment.
    ///
    /// # Errors
    /// Names the missing prerequisite and how to get it.
    pub fn find() -> Result<Self, String> {
        let told = |name: &str| {
            std::env::var(name).map_err(|_| {
                format!(
                    "SKIPPED: no cloud ({name} is not set); `cargo xtask openstack up` starts one, `cargo \
                     xtask openstack env` prints its variables"
                )
            })
        };
        let keystone = told("JEROBOAM_TEST_OPENSTACK")?.trim_end_matches('/').to_owned();
        Ok(Self { keystone, password: told("JEROBOAM_TEST_OPENSTACK_PASSWORD")? })
    }
}

/// Runs the campaign.
pub async fn run(options: &Options, prerequisites: &Prerequisites, plan: &Plan) -> Result<Summary, Error> {
    let mut cloud = Cloud::enter(prerequisites).await?;
    let mut summary = Summary::default();
    for part in
        PARTS.into_iter().filter(|part| plan.only.is_empty() || plan.only.iter().any(|only| only == part))
    {
        // Tokens expire after an hour, so each part gets new ones.
        cloud.renew().await?;
        let result = match part {
            "doctor" => doctor::run(options, &cloud).await,
            "tenants" => tenants::run(options, &cloud).await,
            "doomed" => failing_creates::run(options, &cloud).await,
            "volumes" => volumes::run(options, &cloud).await,
            _ => lives::run(options, &cloud, plan.lives).await,
        };
        summary.add(part, result);
    }
    summary.add("cloud", cloud.leave().await.map(|()| Summary::default()));
    Ok(summary)
}

/// The cloud, with a project for the stacks of this run.
#[derive(Clone, Debug)]
struct Cloud {
    prerequisites: Prerequisites,
    admin: Session,
    /// The members' user, in the project of all stacks.
    stacks: Session,
    /// The unique name of this run's user, project and external network.
    word: String,
    /// The first three parts of the addresses there.
    range: String,
}

impl Cloud {
    async fn enter(prerequisites: &Prerequisites) -> Result<Self, Error> {
        let admin =
            Session::open(&prerequisites.keystone, &prerequisites.password, ("admin", "admin")).await?;
        let word = format!("chaos-{:x}", RandomSource::fresh_seed());
        let stacks = enrol(prerequisites, &admin, &word).await?;
        have_keypair(
            &Session::open(&prerequisites.keystone, &prerequisites.password, ("demo", "demo")).await?,
        )
        .await?;
        // Two runs on one machine must use different ranges.
        let range = format!("127.77.{}", std::process::id() % 250 + 1);
        let network =
            admin.create(NETWORK, "network", json!({"name": word, "router:external": true})).await?;
        let pool = json!([{"start": format!("{range}.10"), "end": format!("{range}.40")}]);
        let subnet = json!({
            "network_id": network,
            "ip_version": 4,
            "cidr": format!("{range}.0/24"),
            "enable_dhcp": false,
            "allocation_pools": pool,
        });
        admin.create(NETWORK, "subnet", subnet).await?;
        Ok(Self { prerequisites: prerequisites.clone(), admin, stacks, word, range })
    }

    async fn renew(&mut self) -> Result<(), Error> {
        self.admin = self.user("admin").await?;
        self.stacks = self.user(&self.word).await?;
        Ok(())
    }

    /// Deletes the external network, which succeeds only if none of its addresses is in use.
    async fn leave(&mut self) -> Result<(), Error> {
        self.renew().await?;
        for network in self.admin.list(NETWORK, &format!("/networks?name={}", self.word), "networks").await? {
            self.admin
                .must(Method::DELETE, NETWORK, &format!("/networks/{}", text(&network, "id")), None)
                .await?;
        }
        Ok(())
    }

    /// Creates a user with a project of the same name.
    async fn user(&self, name: &str) -> Result<Session, Error> {
        Session::open(&self.prerequisites.keystone, &self.prerequisites.password, (name, name)).await
    }

    /// Creates a tenant in whose project the service user may act. Also returns a view of the cloud with that
    /// project as the stack project.
    async fn tenant(&self, name: &str) -> Result<(Session, Self), Error> {
        let name = format!("{}-{name}", self.word);
        let session = enrol(&self.prerequisites, &self.admin, &name).await?;
        admit(&self.admin, &self.stacks.user, &session.project).await?;
        let stacks =
            Session::open(&self.prerequisites.keystone, &self.prerequisites.password, (&self.word, &name))
                .await?;
        Ok((session, Self { stacks, ..self.clone() }))
    }

    /// Starts members that use this cloud's Keystone and Heat, with stacks in this run's project and trusts
    /// enabled.
    async fn harness(&self, options: &Options, name: &str, more: &[(&str, &str)]) -> Result<Harness, Error> {
        let secret =
            files::write(&options.directory.join(name).join("password"), &self.prerequisites.password)?;
        let tuning = [
            ("keystone.auth_url", self.prerequisites.keystone.as_str()),
            ("keystone.username", "admin"),
            ("keystone.password", self.prerequisites.password.as_str()),
            ("keystone.project_name", "admin"),
            ("keystone.trustee_domain_name", "trustees"),
            ("keystone.trustee_domain_admin_name", "trustee-admin"),
            ("keystone.trustee_domain_admin_password", self.prerequisites.password.as_str()),
            ("drivers.heat.auth_url", self.prerequisites.keystone.as_str()),
            ("drivers.heat.user", self.word.as_str()),
            ("drivers.heat.password_file", secret.as_str()),
            ("drivers.heat.project", self.word.as_str()),
            ("drivers.heat.api_cidr", "127.0.0.0/8"),
            ("drivers.heat.poll", "2s"),
            ("drivers.docker.endpoint", ""),
            ("secrets.certificate_store", if self.admin.has(KEYS) { "barbican" } else { "log" }),
            ("conductor.look_min", "2s"),
            ("conductor.look_max", "10s"),
        ];
        let options = Options { token: Some(self.admin.token.clone()), ..options.clone() };
        Harness::set(&options, name, 3, &[&tuning[..], more].concat()).await
    }

    /// Creates the stand-in for the masters.
    async fn engine(&self, harness: &Harness, root: &'static str) -> Result<Engine, Error> {
        let addresses = (10..=40).map(|last| format!("{}.{last}", self.range)).collect();
        Engine::new(&harness.directory, addresses, root, harness.rng.fork("engine")).await
    }

    /// Returns the fields of a template for this cloud's Heat.
    fn template(&self, name: &str) -> Value {
        json!({
            "name": name,
            "coe": "kubernetes",
            "driver": "heat",
            "image_id": "atomic",
            "keypair_id": KEYPAIR,
            "flavor_id": "m1.small",
            "master_flavor_id": "m1.small",
            "external_network_id": self.word,
            "docker_volume_size": 1,
        })
    }

    /// Returns every resource in the stack project with its kind, plus the user's key pairs and Heat's
    /// trusts.
    async fn things(&self) -> Result<BTreeSet<String>, Error> {
        let mut things = BTreeSet::new();
        for (service, path, key) in KINDS.into_iter().filter(|(service, ..)| self.stacks.has(*service)) {
            let own = |row: &Value| {
                row.get("project_id")
                    .and_then(Value::as_str)
                    .is_none_or(|project| project == self.stacks.project)
            };
            let rows = self.stacks.list(service, path, key).await?;
            things.extend(rows.iter().filter(|row| own(row)).map(|row| format!("{key} {}", text(row, "id"))));
        }
        let path = format!("/OS-TRUST/trusts?trustor_user_id={}", self.stacks.user);
        things.extend(
            self.stacks
                .list(IDENTITY, &path, "trusts")
                .await?
                .iter()
                .map(|row| format!("trusts {}", text(row, "id"))),
        );
        let pairs = self.stacks.list(COMPUTE, "/os-keypairs", "keypairs").await?;
        things.extend(
            pairs.iter().filter_map(|row| Some(format!("keypairs {}", text(row.get("keypair")?, "name")))),
        );
        Ok(things)
    }

    /// Stacks that there ever were for a bay, with their states.
    async fn stacks_ever(&self, bay: &str) -> Result<Vec<String>, Error> {
        let listed = self
            .stacks
            .list(HEAT, &format!("/stacks?show_deleted=True&name=jeroboam-{bay}"), "stacks")
            .await?;
        Ok(listed.iter().map(|stack| text(stack, "stack_status").to_owned()).collect())
    }

    /// Counts the trustee users of a bay.
    async fn trustees(&self, bay: &str) -> Result<usize, Error> {
        let mut count = 0;
        for domain in self.admin.list(IDENTITY, "/domains?name=trustees", "domains").await? {
            let users = self
                .admin
                .list(IDENTITY, &format!("/users?domain_id={}", text(&domain, "id")), "users")
                .await?;
            count += users.iter().filter(|user| text(user, "name").contains(bay)).count();
        }
        Ok(count)
    }

    /// Paths of the secrets that Barbican has for a bay.
    async fn keys(&self, bay: &str) -> Result<Vec<String>, Error> {
        if !self.admin.has(KEYS) {
            return Ok(Vec::new());
        }
        let listed =
            self.admin.list(KEYS, &format!("/secrets?limit=100&name=jeroboam-{bay}"), "secrets").await?;
        Ok(listed
            .iter()
            .filter_map(|row| Some(format!("/secrets/{}", text(row, "secret_ref").rsplit_once('/')?.1)))
            .collect())
    }

    /// Waits until the cloud has no resource of a deleted bay. Leaked or duplicated resources are violations.
    async fn gone(&self, bay: &str, before: &BTreeSet<String>, summary: &mut Summary) -> Result<bool, Error> {
        let leaks = async || {
            let now = self.things().await?;
            let trustees = self.trustees(bay).await?;
            let keys = self.keys(bay).await?;
            Ok((trustees, now.difference(before).cloned().chain(keys).collect::<Vec<_>>()))
        };
        let (trustees, left) = Wait::every_ms(1000, LEFT)
            .last(leaks, |(trustees, left)| *trustees == 0 && left.is_empty())
            .await?;
        if trustees > 0 || !left.is_empty() {
            summary.finding(format!("the deleted bay {bay} leaked {trustees} trustees and {left:?}"));
            return Ok(false);
        }
        let ever = self.stacks_ever(bay).await?;
        if ever.len() != 1 {
            summary.finding(format!("expected exactly one stack for bay {bay}, found {ever:?}"));
        }
        Ok(ever.len() == 1)
    }

    /// Returns the trustee passwords that were passed to a bay's machines.
    async fn passwords(&self, bay: &str) -> Result<BTreeSet<String>, Error> {
        let servers = self.stacks.list(COMPUTE, "/servers/detail", "servers").await?;
        let told = servers
            .iter()
            .filter_map(|server| server.get("metadata"))
            .filter(|told| text(told, "jeroboam.cluster") == bay);
        Ok(told
            .map(|told| text(told, "jeroboam.trustee_password").to_owned())
            .filter(|password| !password.is_empty())
            .collect())
    }

    /// Returns the server ids of a bay's workers.
    async fn minions(&self, bay: &str) -> Result<BTreeSet<String>, Error> {
        let begin = format!("jeroboam-{bay}-minion-");
        let servers = self.stacks.list(COMPUTE, "/servers", "servers").await?;
        Ok(servers
            .iter()
            .filter(|server| text(server, "name").starts_with(&begin))
            .map(|server| text(server, "id").to_owned())
            .collect())
    }
}

/// Creates a project and a user of this name.
async fn enrol(prerequisites: &Prerequisites, admin: &Session, name: &str) -> Result<Session, Error> {
    let project = admin.create(IDENTITY, "project", json!({"name": name, "domain_id": "default"})).await?;
    let user = admin
        .create(
            IDENTITY,
            "user",
            json!({"name": name, "password": prerequisites.password, "domain_id": "default"}),
        )
        .await?;
    admit(admin, &user, &project).await?;
    Session::open(&prerequisites.keystone, &prerequisites.password, (name, name)).await
}

/// Gives a user the roles of a tenant in a project, both by their ids.
async fn admit(admin: &Session, user: &str, project: &str) -> Result<(), Error> {
    for role in admin.list(IDENTITY, "/roles", "roles").await? {
        if ["member", "heat_stack_owner", "creator", "load-balancer_member"].contains(&text(&role, "name")) {
            admin
                .must(
                    Method::PUT,
                    IDENTITY,
                    &format!("/projects/{project}/users/{user}/roles/{}", text(&role, "id")),
                    None,
                )
                .await?;
        }
    }
    Ok(())
}

/// Gives a user the key pair that bays name, unless there is one.
async fn have_keypair(session: &Session) -> Result<(), Error> {
    let pair = json!({"keypair": {"name": KEYPAIR, "public_key": PUBLIC_KEY}});
    match session.ask(Method::POST, COMPUTE, "/os-keypairs", Some(&pair)).await? {
        (200..300 | 409, _) => Ok(()),
        (status, answer) => Err(Error::Setup(format!("failed to create a key pair: {status} {answer}"))),
    }
}

/// Returns a Jeroboam client with this user's token.
fn client(harness: &mut Harness, session: &Session) -> Result<ApiClient, Error> {
    let mut members = Vec::new();
    for member in harness.cluster.members() {
        members.push(Endpoint::new(
            &member.endpoint.name,
            &format!("http://{}", member.address),
            &session.token,
        )?);
    }
    Ok(ApiClient::new(Roster::of(members), ATTEMPT, RETRY_LIMIT))
}

/// Sends the boot signal for each new machine of a bay, because nothing boots in this cloud.
fn boot(session: &Session, bay: &str) -> Load {
    let mut load = Load::default();
    let mut told = BTreeSet::new();
    let session = session.clone();
    let bay = bay.to_owned();
    let stop = load.stop_signal();
    load.add(async move {
        while !stop.is_cancelled() {
            // Failures are retried in the next round.
            speak(&session, &bay, &mut told).await.unwrap_or(());
            sleep(Duration::from_secs(1)).await;
        }
    });
    load
}

async fn speak(session: &Session, bay: &str, told: &mut BTreeSet<String>) -> Result<(), Error> {
    let said = json!({"id": "boot", "status": "SUCCESS", "reason": "it is up"});
    for stack in session.list(HEAT, &format!("/stacks?name=jeroboam-{bay}"), "stacks").await? {
        let path = format!("/stacks/jeroboam-{bay}/{}/resources?nested_depth=4", text(&stack, "id"));
        for row in session.list(HEAT, &path, "resources").await? {
            let waits = text(&row, "resource_type") == "OS::Heat::WaitConditionHandle"
                && text(&row, "resource_status") == "CREATE_COMPLETE";
            let Some(handle) = handle(&row).filter(|handle| waits && !told.contains(*handle)) else {
                continue;
            };
            let (status, _) =
                session.ask(Method::POST, HEAT, &format!("/stacks/{handle}/signal"), Some(&said)).await?;
            if status < 300 {
                told.insert(handle.to_owned());
            }
        }
    }
    Ok(())
}

/// Returns the path of a resource after `/stacks/`.
fn handle(row: &Value) -> Option<&str> {
    let links = row.get("links")?.as_array()?;
    let own = links.iter().find(|link| text(link, "rel") == "self")?;
    text(own, "href").split_once("/stacks/").map(|(_, path)| path)
}
