//! Checks that two projects, each with a bay, cannot see, use or delete each other's resources.
//!
//! The stacks belong to these projects. Each project requests all the other's resources from Jeroboam,
//! Neutron, Nova, Cinder and Heat, and the keys of both from Barbican. Every request must be refused as if
//! the resource did not exist, and the resource must survive.

use std::collections::BTreeSet;

use reqwest::Method;
use serde_json::{Value, json};

use super::{
    ATTEMPT, Cloud, Engine, KEYS, KINDS, NETWORK, Service, Session, VOLUME, WORK, boot, client,
    engine::KUBERNETES, have_keypair,
};
use crate::{
    Error,
    chaos::{Harness, Options},
    check::coverage::Coverage,
    report::{Summary, Table},
    rest::{ApiClient, Attempt, Request, cluster},
};

/// The projects, each with a user of the same name.
const TENANTS: [&str; 2] = ["one", "other"];

/// A tenant with a bay.
struct Tenant {
    name: &'static str,
    session: Session,
    /// The members' view of this project, with its resources before and after the bay was created.
    home: Cloud,
    before: BTreeSet<String>,
    there: BTreeSet<String>,
    client: ApiClient,
    model: String,
    bay: String,
    /// A key pair in the bay, with a unique private key.
    pair: String,
    secret: String,
}

/// The counts of access attempts.
#[derive(Clone, Copy, Debug, Default)]
struct Attempts {
    all: u64,
    wrong: u64,
}

/// Runs this part.
pub(super) async fn run(options: &Options, cloud: &Cloud) -> Result<Summary, Error> {
    let mut harness = cloud.harness(options, "tenants", &[("drivers.heat.tenant_projects", "true")]).await?;
    let mut engine = cloud.engine(&harness, KUBERNETES).await?;
    let mut summary = Summary::default();
    let mut tenants = Vec::new();
    for name in TENANTS {
        tenants.extend(create_tenant(&mut harness, (cloud, name), &mut engine, &mut summary).await?);
    }
    let mut table = Table::new(
        "attempts to access another project's resources",
        &["project", "service", "attempts", "not refused"],
    );
    let mut tried = 0;
    if let [one, two] = tenants.as_slice() {
        for (who, whose) in [(one, two), (two, one)] {
            let members = of_members(who, whose, &mut summary).await?;
            let services = of_services(who, &whose.there, &mut summary).await?;
            let keys = of_barbican(who, whose, &mut summary).await?;
            for (asked, came) in
                [("Jeroboam", members), ("Neutron, Nova, Cinder, Heat", services), ("Barbican", keys)]
            {
                table.row(&[
                    who.name.to_owned(),
                    asked.to_owned(),
                    came.all.to_string(),
                    came.wrong.to_string(),
                ]);
                tried += came.all;
            }
        }
        without_keys(one, &mut summary).await?;
    }
    summary.table(table);
    for tenant in &tenants {
        leave(&mut harness, tenant, &mut summary).await?;
    }
    for tenant in &tenants {
        tenant.home.gone(&tenant.bay, &tenant.before, &mut summary).await?;
    }
    let things = tenants.iter().map(|tenant| tenant.there.len() as u64).sum();
    let coverage =
        Coverage::default().with("bays", tenants.len() as u64, 2).with("cloud resources", things, 20);
    summary.coverage("tenants", coverage.with("attempts", tried, 100));
    harness.finish(None, summary).await
}

/// Creates a bay with a key pair for a project.
async fn create_tenant(
    harness: &mut Harness,
    (cloud, name): (&Cloud, &'static str),
    engine: &mut Engine,
    summary: &mut Summary,
) -> Result<Option<Tenant>, Error> {
    let (session, home) = cloud.tenant(name).await?;
    let before = home.things().await?;
    have_keypair(&session).await?;
    let client = client(harness, &session)?;
    let request = cluster::template(cloud.template(name), harness.rng.key());
    let Some(model) = client.expect_created(&request, summary).await else { return Ok(None) };
    let fields = json!({"name": name, "cluster_template_id": model, "node_count": 1, "master_count": 1});
    let request = cluster::create(fields, harness.rng.key());
    let Some(bay) = client.expect_created(&request, summary).await else { return Ok(None) };
    engine.stand_in(&client, &bay).await?;
    let load = boot(&home.stacks, &bay);
    let shown = cluster::wait_until_idle(client.roster(), &bay, WORK).await;
    load.stop().await;
    let shown = shown?.unwrap_or_default();
    if cluster::text(&shown, "status") != "CREATE_COMPLETE" {
        summary.finding(format!("failed to create a bay for {name}: {shown}"));
    }
    let secret = harness.rng.key();
    let body = json!({"name": "pair", "bay_uuid": bay, "certificate": "none", "private_key": secret});
    let request = Request::change(Method::POST, "/v1/x509keypairs", Some(body), harness.rng.key());
    let Some(pair) = client.expect_created(&request, summary).await else { return Ok(None) };
    let there = home.things().await?.difference(&before).cloned().collect();
    Ok(Some(Tenant { name, session, home, before, there, client, model, bay, pair, secret }))
}

/// Returns all requests that concern a bay and its objects.
fn questions(whose: &Tenant) -> Vec<Request> {
    let Tenant { model, bay, pair, .. } = whose;
    let ask = |method: Method, path: String, body: Option<Value>| {
        Request { method, body, ..Request::get(path) }.newest()
    };
    let mut all = Vec::new();
    for path in [
        format!("clusters/{bay}"),
        format!("bays/{bay}"),
        format!("clustertemplates/{model}"),
        format!("baymodels/{model}"),
    ] {
        let rename = json!([{"op": "replace", "path": "/name", "value": "mine"}]);
        all.extend(
            [(Method::GET, None), (Method::PATCH, Some(rename)), (Method::DELETE, None)]
                .map(|(method, body)| ask(method, format!("/v1/{path}"), body)),
        );
    }
    for path in ["kubeconfig", "nodegroups", "operations", "events"] {
        all.push(ask(Method::GET, format!("/v1/clusters/{bay}/{path}"), None));
    }
    for (path, body) in
        [("resize", json!({"node_count": 3})), ("upgrade", json!({"cluster_template": model}))]
    {
        all.push(ask(Method::POST, format!("/v1/clusters/{bay}/actions/{path}"), Some(body)));
    }
    all.extend(
        [Method::GET, Method::PATCH].map(|method| ask(method, format!("/v1/certificates/{bay}"), None)),
    );
    all.push(ask(Method::PATCH, format!("/v1/credentials/{bay}"), None));
    all.extend(
        [Method::GET, Method::DELETE].map(|method| ask(method, format!("/v1/x509keypairs/{pair}"), None)),
    );
    let named = [
        ("certificates", json!({"cluster_uuid": bay, "csr": "none"})),
        ("x509keypairs", json!({"bay_uuid": bay, "name": "mine"})),
        ("pods", json!({"bay_uuid": bay, "manifest": "{\"metadata\": {\"name\": \"mine\"}}"})),
        ("clusters", json!({"name": "mine", "cluster_template_id": model})),
    ];
    all.extend(named.map(|(path, body)| ask(Method::POST, format!("/v1/{path}"), Some(body))));
    all
}

/// Requests all of another project's objects from Jeroboam, and checks that the project's own lists contain
/// none of them.
async fn of_members(who: &Tenant, whose: &Tenant, summary: &mut Summary) -> Result<Attempts, Error> {
    let mut tried = Attempts::default();
    let member = who.client.roster().first()?;
    let lists = [
        "clusters",
        "bays",
        "clustertemplates",
        "baymodels",
        "x509keypairs",
        "nodes",
        "containers",
        "pods",
        "services",
        "rcs",
    ];
    let lists = lists.map(|list| Request::get(format!("/v1/{list}")).newest());
    for (request, listed) in questions(whose)
        .into_iter()
        .map(|request| (request, false))
        .chain(lists.map(|request| (request, true)))
    {
        let (status, body) = match member.send(&request, ATTEMPT).await {
            Attempt::Answered(reply) => (reply.status, reply.body.to_string()),
            Attempt::Unreachable(reason) | Attempt::Lost(reason) => (0, reason),
        };
        // A missing object is a bad request if the body names it, and not found if the path does.
        let right = if listed { status == 200 } else { matches!(status, 400 | 404) };
        // A refusal may repeat the id that was asked for.
        let told = body.contains(&whose.secret)
            || (listed && (body.contains(&whose.bay) || body.contains(&whose.model)));
        tried.all += 1;
        if !right || told {
            tried.wrong += 1;
            summary.finding(format!(
                "{} sent {} {} for a resource of {} and got {status} {body}",
                who.name, request.method, request.path, whose.name
            ));
        }
    }
    Ok(tried)
}

/// A request that would use a resource: service, path and body.
type Use = (Service, &'static str, Value);

/// Returns the path of a resource, and the requests that would use it.
fn resource_path(kind: &str, id: &str) -> Option<(Service, String, Vec<Use>)> {
    let (service, path, _) = KINDS.into_iter().find(|(_, _, key)| *key == kind)?;
    let uses = match kind {
        "networks" => vec![
            (NETWORK, "/ports", json!({"port": {"network_id": id}})),
            (
                NETWORK,
                "/subnets",
                json!({"subnet": {"network_id": id, "ip_version": 4, "cidr": "10.99.0.0/24"}}),
            ),
        ],
        "security_groups" => {
            let rule = json!({"security_group_id": id, "direction": "ingress", "protocol": "tcp"});
            vec![(NETWORK, "/security-group-rules", json!({"security_group_rule": rule}))]
        }
        "volumes" => vec![(VOLUME, "/snapshots", json!({"snapshot": {"volume_id": id, "force": true}}))],
        _ => Vec::new(),
    };
    Some((service, format!("{path}/{id}"), uses))
}

/// Requests all resources of the other project's bay directly from the cloud.
async fn of_services(
    who: &Tenant,
    there: &BTreeSet<String>,
    summary: &mut Summary,
) -> Result<Attempts, Error> {
    let mut tried = Attempts::default();
    let mut seen = String::new();
    for (service, path, _) in KINDS.into_iter().filter(|(service, ..)| who.session.has(*service)) {
        seen.push_str(&who.session.must(Method::GET, service, path, None).await?.to_string());
    }
    for thing in there {
        let Some((kind, id)) = thing.split_once(' ') else { continue };
        let Some((service, path, uses)) = resource_path(kind, id) else { continue };
        let own = [Method::GET, Method::DELETE].map(|method| (method, service, path.clone(), None));
        let others = uses
            .into_iter()
            .map(|(service, path, body)| (Method::POST, service, path.to_owned(), Some(body)));
        for (method, service, path, body) in own.into_iter().chain(others) {
            let (status, answer) = who.session.ask(method.clone(), service, &path, body.as_ref()).await?;
            tried.all += 1;
            if !(400..500).contains(&status) {
                tried.wrong += 1;
                summary.finding(format!(
                    "{} sent {method} {path} to the cloud for a bay's resource and got {status} {answer}",
                    who.name
                ));
            }
        }
        if seen.contains(id) {
            summary.finding(format!("{} can see {thing}, which belongs to a bay", who.name));
        }
    }
    Ok(tried)
}

/// Checks that no tenant can read CA keys in Barbican, not even those of its own bay.
async fn of_barbican(who: &Tenant, whose: &Tenant, summary: &mut Summary) -> Result<Attempts, Error> {
    let mut tried = Attempts::default();
    for path in [who.home.keys(&who.bay).await?, who.home.keys(&whose.bay).await?].concat() {
        for (method, path) in [(Method::GET, format!("{path}/payload")), (Method::DELETE, path)] {
            let (status, _) = who.session.ask(method.clone(), KEYS, &path, None).await?;
            tried.all += 1;
            if !matches!(status, 403 | 404) {
                tried.wrong += 1;
                summary.finding(format!("{} sent {method} {path} to Barbican and got {status}", who.name));
            }
        }
    }
    Ok(tried)
}

/// Checks that signing stops when Barbican loses the bay's keys, which shows that the members keep no copy.
async fn without_keys(tenant: &Tenant, summary: &mut Summary) -> Result<(), Error> {
    let Some(member) = tenant.client.roster().at(0).filter(|_| tenant.session.has(KEYS)) else {
        summary.note("SKIPPED: the cloud has no Barbican");
        return Ok(());
    };
    let request = Request::get(format!("/v1/clusters/{}/kubeconfig", tenant.bay)).newest();
    let answers = async |status| matches!(member.send(&request, ATTEMPT).await, Attempt::Answered(reply) if reply.status == status);
    let signed = answers(200).await;
    for path in tenant.home.keys(&tenant.bay).await? {
        tenant.home.admin.must(Method::DELETE, KEYS, &path, None).await?;
    }
    if !(signed && answers(503).await) {
        summary.finding(
            "a kubeconfig request should succeed while the keys are in Barbican, and return 503 without them"
                .to_owned(),
        );
    }
    Ok(())
}

/// Checks that the tenant's resources are intact, then deletes them.
async fn leave(harness: &mut Harness, tenant: &Tenant, summary: &mut Summary) -> Result<(), Error> {
    let now = tenant.home.things().await?;
    if !tenant.there.is_subset(&now) {
        summary.finding(format!(
            "resources missing after the attempts: {:?}",
            tenant.there.difference(&now).collect::<Vec<_>>()
        ));
    }
    let request = cluster::delete(&tenant.bay, harness.rng.key());
    tenant.client.expect_success(&request, summary).await;
    if let Some(shown) = cluster::wait_until_idle(tenant.client.roster(), &tenant.bay, WORK).await? {
        summary.finding(format!("the bay of {} should be deleted: {shown}", tenant.name));
    }
    Ok(())
}
