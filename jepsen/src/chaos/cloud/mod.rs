//! Bays on a real OpenStack: the one that `scripts/openstack.sh up` starts.
//!
//! Its services are the real ones, and asked by this harness itself: what the members have made, and left, is judged by Heat, Neutron, Nova, Cinder,
//! Octavia and Keystone. Its machines are only written down, so the tests say in the place of each that it has booted, and `engine` answers in the place of masters.
//!
//! * `lives`: a bay of Kubernetes is made, grows, shrinks by a node that is named, and goes, while its owner is killed at random moments of each.
//!   Afterwards tokens, trustees' passwords and private keys are looked for in all that the members have written.
//! * `doctor`: `jeroboam doctor` finds this cloud fit, and a wrong password.
//! * `tenants`: two projects, neither of which sees, uses or removes what is the other's.
//! * `doomed`: bays that cannot be made say why.
//! * `volumes`: containers get volumes of Cinder and give them back, while their owner is killed.
//!
//! Stacks are made in projects that each run makes for itself, so whatever is there in the end was left. What stays are those projects and their users.
//! Where the cloud has a Barbican, the keys of bays' authorities are kept there.

mod doctor;
mod doomed;
mod engine;
mod lives;
mod services;
mod tenants;
mod volumes;

use std::{collections::BTreeSet, time::Duration};

use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use self::{
    engine::Engine,
    services::{BALANCER, COMPUTE, HEAT, IDENTITY, KEYS, NETWORK, Service, Session, VOLUME, text},
};
use super::{Options, Stage};
use crate::{
    Chance, Error,
    report::Summary,
    rest::{Endpoint, Hopper, Roster},
    workload::load::Stop,
};

/// The size of the campaign.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Only these parts; empty: all.
    pub only: Vec<String>,
    /// Lives of a bay, at least.
    pub lives: u64,
}

/// What has to be there before.
#[derive(Clone, Debug)]
pub struct Ground {
    keystone: String,
    password: String,
}

/// The parts.
const PARTS: [&str; 5] = ["doctor", "tenants", "doomed", "volumes", "lives"];
/// The key pair that bays name; whoever asks for one has it.
const KEYPAIR: &str = "chaos";
const PUBLIC_KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ1m4sMZzAF8rBLfeFeVGIAyDnA9G3QPJmcfGgm7yPbz test";
/// How long a member may take over one request: it asks Keystone and others first.
const ATTEMPT: Duration = Duration::from_secs(20);
/// How long a client goes on with one request.
const PATIENCE: Duration = Duration::from_secs(90);
/// How long a cloud may take over one piece of work; a busy machine makes a stack in two minutes.
const WORK: Duration = Duration::from_secs(900);
/// How long what a bay had may take to go after it: Heat removes its trusts last.
const LEFT: Duration = Duration::from_secs(120);

/// What a bay could leave behind: where it is listed.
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

impl Ground {
    /// Looks around.
    ///
    /// # Errors
    /// What is missing, and where it comes from.
    pub fn find() -> Result<Self, String> {
        let told = |name: &str| {
            std::env::var(name).map_err(|_| {
                format!("SKIPPED: no cloud ({name}); `scripts/openstack.sh up` starts one, `scripts/openstack.sh env` says it")
            })
        };
        let keystone = told("JEROBOAM_TEST_OPENSTACK")?.trim_end_matches('/').to_owned();
        Ok(Self { keystone, password: told("JEROBOAM_TEST_OPENSTACK_PASSWORD")? })
    }
}

/// Names of all parts.
#[must_use]
pub fn names() -> Vec<&'static str> {
    PARTS.to_vec()
}

/// Runs the campaign.
pub async fn run(options: &Options, ground: &Ground, plan: &Plan) -> Result<Summary, Error> {
    let mut cloud = Cloud::enter(ground).await?;
    let mut summary = Summary::default();
    for part in PARTS.into_iter().filter(|part| plan.only.is_empty() || plan.only.iter().any(|only| only == part)) {
        // A token is good for an hour: each part begins with new ones.
        cloud.renew().await?;
        let result = match part {
            "doctor" => doctor::run(options, &cloud).await,
            "tenants" => tenants::run(options, &cloud).await,
            "doomed" => doomed::run(options, &cloud).await,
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
    ground: Ground,
    admin: Session,
    /// The members' user, in the project of all stacks.
    stacks: Session,
    /// What is this run's own: the name of that user and that project, and of the external network.
    word: String,
    /// The first three parts of the addresses there.
    range: String,
}

impl Cloud {
    async fn enter(ground: &Ground) -> Result<Self, Error> {
        let admin = Session::open(&ground.keystone, &ground.password, ("admin", "admin")).await?;
        let word = format!("chaos-{:x}", Chance::fresh_seed());
        let stacks = enrol(ground, &admin, &word).await?;
        have_keypair(&Session::open(&ground.keystone, &ground.password, ("demo", "demo")).await?).await?;
        // Two runs on one machine are in different places.
        let range = format!("127.77.{}", std::process::id() % 250 + 1);
        let network = json!({"network": {"name": word, "router:external": true}});
        let network = id(&admin.must(Method::POST, NETWORK, "/networks", Some(&network)).await?, "network");
        let pool = json!([{"start": format!("{range}.10"), "end": format!("{range}.40")}]);
        let subnet = json!({"subnet": {
            "network_id": network, "ip_version": 4, "cidr": format!("{range}.0/24"), "enable_dhcp": false, "allocation_pools": pool,
        }});
        admin.must(Method::POST, NETWORK, "/subnets", Some(&subnet)).await?;
        Ok(Self { ground: ground.clone(), admin, stacks, word, range })
    }

    async fn renew(&mut self) -> Result<(), Error> {
        self.admin = self.user("admin").await?;
        self.stacks = self.user(&self.word).await?;
        Ok(())
    }

    /// Takes the external network away; it goes only when nothing has an address there.
    async fn leave(&mut self) -> Result<(), Error> {
        self.renew().await?;
        for network in self.admin.list(NETWORK, &format!("/networks?name={}", self.word), "networks").await? {
            self.admin.must(Method::DELETE, NETWORK, &format!("/networks/{}", text(&network, "id")), None).await?;
        }
        Ok(())
    }

    /// Somebody with a project of the same name.
    async fn user(&self, name: &str) -> Result<Session, Error> {
        Session::open(&self.ground.keystone, &self.ground.password, (name, name)).await
    }

    /// A new tenant, in whose project the members' user may act; and the cloud with that project as the one of stacks.
    async fn tenant(&self, name: &str) -> Result<(Session, Self), Error> {
        let name = format!("{}-{name}", self.word);
        let session = enrol(&self.ground, &self.admin, &name).await?;
        admit(&self.admin, &self.stacks.user, &session.project).await?;
        let stacks = Session::open(&self.ground.keystone, &self.ground.password, (&self.word, &name)).await?;
        Ok((session, Self { stacks, ..self.clone() }))
    }

    /// Members behind this cloud: its tokens count, its Heat makes bays in the project of this run, and bays are lent trusts.
    async fn stage(&self, options: &Options, name: &str, more: &[(&str, &str)]) -> Result<Stage, Error> {
        let folder = options.folder.join(name);
        std::fs::create_dir_all(&folder).map_err(Error::file("make", &folder))?;
        let secret = folder.join("password");
        std::fs::write(&secret, &self.ground.password).map_err(Error::file("write", &secret))?;
        let secret = secret.display().to_string();
        let tuning = [
            ("keystone.auth_url", self.ground.keystone.as_str()),
            ("keystone.username", "admin"),
            ("keystone.password", self.ground.password.as_str()),
            ("keystone.project_name", "admin"),
            ("keystone.trustee_domain_name", "trustees"),
            ("keystone.trustee_domain_admin_name", "trustee-admin"),
            ("keystone.trustee_domain_admin_password", self.ground.password.as_str()),
            ("drivers.heat.auth_url", self.ground.keystone.as_str()),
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
        let options = Options { token: Some(self.admin.token().to_owned()), ..options.clone() };
        Stage::set(&options, name, 3, &[&tuning[..], more].concat()).await
    }

    /// What answers in the place of masters.
    async fn engine(&self, stage: &Stage, root: &'static str) -> Result<Engine, Error> {
        let addresses = (10..=40).map(|last| format!("{}.{last}", self.range)).collect();
        Engine::new(&stage.folder, addresses, root, stage.chance.fork("engine")).await
    }

    /// The fields of a template whose bays are stacks of this cloud.
    fn template(&self, name: &str) -> Value {
        json!({
            "name": name, "coe": "kubernetes", "driver": "heat", "image_id": "atomic", "keypair_id": KEYPAIR, "flavor_id": "m1.small",
            "master_flavor_id": "m1.small", "external_network_id": self.word, "docker_volume_size": 1,
        })
    }

    /// Everything that there is in the project of the stacks, each with its kind; and its user's key pairs, and trusts by which Heat acts.
    async fn things(&self) -> Result<BTreeSet<String>, Error> {
        let mut things = BTreeSet::new();
        for (service, path, key) in KINDS.into_iter().filter(|(service, ..)| self.stacks.has(*service)) {
            let own = |row: &Value| row.get("project_id").and_then(Value::as_str).is_none_or(|project| project == self.stacks.project);
            let rows = self.stacks.list(service, path, key).await?;
            things.extend(rows.iter().filter(|row| own(row)).map(|row| format!("{key} {}", text(row, "id"))));
        }
        let path = format!("/OS-TRUST/trusts?trustor_user_id={}", self.stacks.user);
        things.extend(self.stacks.list(IDENTITY, &path, "trusts").await?.iter().map(|row| format!("trusts {}", text(row, "id"))));
        let pairs = self.stacks.list(COMPUTE, "/os-keypairs", "keypairs").await?;
        things.extend(pairs.iter().filter_map(|row| Some(format!("keypairs {}", text(row.get("keypair")?, "name")))));
        Ok(things)
    }

    /// Stacks that there ever were for a bay, with their states.
    async fn stacks_ever(&self, bay: &str) -> Result<Vec<String>, Error> {
        let listed = self.stacks.list(HEAT, &format!("/stacks?show_deleted=True&name=jeroboam-{bay}"), "stacks").await?;
        Ok(listed.iter().map(|stack| text(stack, "stack_status").to_owned()).collect())
    }

    /// Users that were made to be lent a trust for a bay.
    async fn trustees(&self, bay: &str) -> Result<usize, Error> {
        let mut count = 0;
        for domain in self.admin.list(IDENTITY, "/domains?name=trustees", "domains").await? {
            let users = self.admin.list(IDENTITY, &format!("/users?domain_id={}", text(&domain, "id")), "users").await?;
            count += users.iter().filter(|user| text(user, "name").contains(bay)).count();
        }
        Ok(count)
    }

    /// Paths of the secrets that Barbican has for a bay.
    async fn keys(&self, bay: &str) -> Result<Vec<String>, Error> {
        if !self.admin.has(KEYS) {
            return Ok(Vec::new());
        }
        let listed = self.admin.list(KEYS, &format!("/secrets?limit=100&name=jeroboam-{bay}"), "secrets").await?;
        Ok(listed.iter().filter_map(|row| Some(format!("/secrets/{}", text(row, "secret_ref").rsplit_once('/')?.1))).collect())
    }

    /// Waits until the cloud has nothing of a removed bay; whatever it has in the end, or had twice, is a violation.
    async fn gone(&self, bay: &str, before: &BTreeSet<String>, summary: &mut Summary) -> Result<bool, Error> {
        let began = Instant::now();
        loop {
            let (now, trustees, keys) = (self.things().await?, self.trustees(bay).await?, self.keys(bay).await?);
            let left: Vec<&String> = now.difference(before).chain(&keys).collect();
            if left.is_empty() && trustees == 0 {
                break;
            }
            if began.elapsed() > LEFT {
                summary.finding(format!("the removed bay {bay} has left {trustees} trustees and {left:?}"));
                return Ok(false);
            }
            sleep(Duration::from_secs(1)).await;
        }
        let ever = self.stacks_ever(bay).await?;
        if ever.len() != 1 {
            summary.finding(format!("one stack should have been made for the bay {bay}, and there were {ever:?}"));
        }
        Ok(ever.len() == 1)
    }

    /// The passwords that the machines of a bay were told for its trustee.
    async fn passwords(&self, bay: &str) -> Result<BTreeSet<String>, Error> {
        let servers = self.stacks.list(COMPUTE, "/servers/detail", "servers").await?;
        let told = servers.iter().filter_map(|server| server.get("metadata")).filter(|told| text(told, "jeroboam.cluster") == bay);
        Ok(told.map(|told| text(told, "jeroboam.trustee_password").to_owned()).filter(|password| !password.is_empty()).collect())
    }

    /// The machines of a bay that are no masters, by the ids of their servers.
    async fn minions(&self, bay: &str) -> Result<BTreeSet<String>, Error> {
        let begin = format!("jeroboam-{bay}-minion-");
        let servers = self.stacks.list(COMPUTE, "/servers", "servers").await?;
        Ok(servers.iter().filter(|server| text(server, "name").starts_with(&begin)).map(|server| text(server, "id").to_owned()).collect())
    }
}

/// Makes a project and a user in it, both of this name.
async fn enrol(ground: &Ground, admin: &Session, name: &str) -> Result<Session, Error> {
    let made = json!({"project": {"name": name, "domain_id": "default"}});
    let project = id(&admin.must(Method::POST, IDENTITY, "/projects", Some(&made)).await?, "project");
    let made = json!({"user": {"name": name, "password": ground.password, "domain_id": "default"}});
    admit(admin, &id(&admin.must(Method::POST, IDENTITY, "/users", Some(&made)).await?, "user"), &project).await?;
    Session::open(&ground.keystone, &ground.password, (name, name)).await
}

/// Gives a user the roles of a tenant in a project, both by their ids.
async fn admit(admin: &Session, user: &str, project: &str) -> Result<(), Error> {
    for role in admin.list(IDENTITY, "/roles", "roles").await? {
        if ["member", "heat_stack_owner", "creator", "load-balancer_member"].contains(&text(&role, "name")) {
            admin.must(Method::PUT, IDENTITY, &format!("/projects/{project}/users/{user}/roles/{}", text(&role, "id")), None).await?;
        }
    }
    Ok(())
}

/// The id of what was made.
fn id(made: &Value, kind: &str) -> String {
    made.get(kind).map(|one| text(one, "id").to_owned()).unwrap_or_default()
}

/// Gives a user the key pair that bays name, unless there is one.
async fn have_keypair(session: &Session) -> Result<(), Error> {
    let pair = json!({"keypair": {"name": KEYPAIR, "public_key": PUBLIC_KEY}});
    match session.ask(Method::POST, COMPUTE, "/os-keypairs", Some(&pair)).await? {
        (200..300 | 409, _) => Ok(()),
        (status, answer) => Err(Error::Setup(format!("no key pair was made: {status} {answer}"))),
    }
}

/// A client of the members with this user's token.
fn client(stage: &mut Stage, session: &Session) -> Result<Hopper, Error> {
    let mut members = Vec::new();
    for member in stage.cluster.members() {
        members.push(Endpoint::new(&member.endpoint.name, &format!("http://{}", member.address()), session.token())?);
    }
    let roster = Roster::default();
    roster.set(members);
    Ok(Hopper::new(roster, ATTEMPT, PATIENCE))
}

/// Says of every machine of these bays that it has booted, as soon as it is there, because nothing boots in this cloud.
async fn boot(session: Session, bays: Vec<String>, stop: Stop) {
    let mut told = BTreeSet::new();
    while !stop.is_told() {
        for bay in &bays {
            // What does not work now is tried again.
            speak(&session, bay, &mut told).await.unwrap_or(());
        }
        sleep(Duration::from_secs(1)).await;
    }
}

async fn speak(session: &Session, bay: &str, told: &mut BTreeSet<String>) -> Result<(), Error> {
    let said = json!({"id": "boot", "status": "SUCCESS", "reason": "it is up"});
    for stack in session.list(HEAT, &format!("/stacks?name=jeroboam-{bay}"), "stacks").await? {
        let path = format!("/stacks/jeroboam-{bay}/{}/resources?nested_depth=4", text(&stack, "id"));
        for row in session.list(HEAT, &path, "resources").await? {
            let waits =
                text(&row, "resource_type") == "OS::Heat::WaitConditionHandle" && text(&row, "resource_status") == "CREATE_COMPLETE";
            let Some(handle) = handle(&row).filter(|handle| waits && !told.contains(*handle)) else { continue };
            let (status, _) = session.ask(Method::POST, HEAT, &format!("/stacks/{handle}/signal"), Some(&said)).await?;
            if status < 300 {
                told.insert(handle.to_owned());
            }
        }
    }
    Ok(())
}

/// The path of a resource behind `/stacks/`.
fn handle(row: &Value) -> Option<&str> {
    let links = row.get("links")?.as_array()?;
    let own = links.iter().find(|link| text(link, "rel") == "self")?;
    text(own, "href").split_once("/stacks/").map(|(_, path)| path)
}
