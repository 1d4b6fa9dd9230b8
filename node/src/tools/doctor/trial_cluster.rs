//! `--trial-project`: creates a whole cluster in a tenant's project, uses its trust, and deletes it.
//!
//! It calls the REST API as a tenant would, with a token of the driver's user. The cluster's name is that of
//! this member's trials, so the next one finds what a killed one has left.

use std::{collections::BTreeMap, fs::File, sync::Arc, time::Duration};

use drivers_openstack::Settings;
use openstack_client::{Error, HttpTransport, Limits, Session, Target, keystone};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Finding, keystone::refused, trial::CHECK, trial_trust};
use crate::{
    base::config::Config,
    tools::import::{
        printable,
        service::{Object, Service, text},
    },
};

/// In the data directory. It is locked while a trial runs.
const LOCK: &str = "trial-cluster.lock";
/// The limit of a creation and of a deletion. The cluster's own timeout ends a creation before that.
const CHANGE_LIMIT: Duration = Duration::from_secs(35 * 60);
const CREATE_TIMEOUT_MINUTES: u32 = 30;
const HEALTH_LIMIT: Duration = Duration::from_secs(600);

/// The trial in one project.
pub(super) struct Trial<'a> {
    settings: &'a Settings,
    /// The driver's user in that project.
    session: Session,
    members: Service,
    name: String,
    _lock: File,
}

impl<'a> Trial<'a> {
    /// Logs in to the project with this name or ID. `own` is the session of the driver's user.
    pub(super) async fn prepare(
        config: &Config,
        settings: &'a Settings,
        own: &Session,
        project: &str,
    ) -> Result<Self, Finding> {
        let project = find_project(own, project).await?;
        let no_password = || Finding::fail(CHECK, "the driver has no user", "set drivers.openstack.user");
        let session = own.in_project(&project).ok_or_else(no_password)?;
        session.granted().await.map_err(|error| refused(CHECK, &error, "check that Keystone responds"))?;

        let cloud = &settings.cloud;
        let authorities =
            [&cloud.authorities, &cloud.node_authorities].map(|pem| pem.clone().unwrap_or_default());
        let authorities = authorities.join(&b'\n');
        let authorities = Some(authorities.trim_ascii()).filter(|pem| !pem.is_empty());
        let wire = HttpTransport::new(Limits::default(), authorities)
            .map_err(|error| Finding::fail(CHECK, error, "correct drivers.openstack.node_ca_file"))?;
        let credentials = cloud.credentials.in_project(&project).ok_or_else(no_password)?;
        let api_url = settings.join_url.strip_suffix("/join");
        let members = Session::new(&cloud.auth_url, credentials, Arc::new(wire)).with_endpoint(api_url);

        let path = config.member.data_dir.join(LOCK);
        let lock = File::create(&path).map_err(|error| {
            Finding::fail(CHECK, format!("{}: {error}", path.display()), "run this as root")
        })?;
        lock.try_lock()
            .map_err(|_| Finding::fail(CHECK, "another trial is running on this host", "wait for its end"))?;
        let name = format!("jeroboam-trial-{:.8}", model::ledger::digest(&config.member.name));
        Ok(Self { settings, session, members: Service::new("Jeroboam", members), name, _lock: lock })
    }

    /// Runs the trial with the public template of this name, until `stop`.
    pub(super) async fn run(&self, template: &str, stop: impl Future<Output = ()>) -> Vec<Finding> {
        if let Err(finding) = self.delete().await {
            return vec![finding];
        }
        let mut findings = Vec::new();
        let result = tokio::select! {
            result = self.create_and_use(template, &mut findings) => result,
            () = stop => Err(Finding::fail(CHECK, "the trial was interrupted", "run it again")),
        };
        findings.extend(result.err());
        findings.push(match self.delete().await {
            Ok(()) => Finding::good(CHECK, "the trial's cluster is deleted"),
            Err(finding) => finding,
        });
        findings
    }

    async fn create_and_use(&self, template: &str, findings: &mut Vec<Finding>) -> Result<(), Finding> {
        let templates =
            self.members.list("/clustertemplates?", "clustertemplates", "uuid").await.map_err(failed)?;
        let is_wanted =
            |found: &&Object| text(found, "name") == template && found.get("public") == Some(&json!(true));
        let template = templates.iter().rfind(is_wanted).ok_or_else(|| {
            Finding::fail(CHECK, format!("the template {} is not public", printable(template)), "publish it")
        })?;
        let began = Instant::now();
        let request = json!({
            "name": self.name,
            "cluster_template_id": text(template, "uuid"),
            "create_timeout": CREATE_TIMEOUT_MINUTES,
        });
        let created = self.members.create("/clusters", &request).await.map_err(failed)?;
        let path = format!("/clusters/{}", text(&created, "uuid"));

        let cluster = self.wait(&path, CHANGE_LIMIT, has_settled).await.map_err(failed)?;
        if text(&cluster, "status") != "CREATE_COMPLETE" {
            let found =
                format!("the cluster is {}: {}", text(&cluster, "status"), text(&cluster, "status_reason"));
            let cure = "correct that cause; the project needs quota for two servers, their volumes and a load balancer";
            return Err(Finding::fail(CHECK, printable(&found), cure));
        }
        findings
            .push(Finding::good(CHECK, format!("a cluster was created in {} s", began.elapsed().as_secs())));

        let cluster =
            self.wait(&path, HEALTH_LIMIT, |cluster| problems(cluster).is_empty()).await.map_err(failed)?;
        findings.push(match problems(&cluster).as_slice() {
            [] => Finding::good(CHECK, "the cluster and its add-ons are healthy"),
            problems => Finding::fail(
                CHECK,
                printable(&format!("the cluster is not healthy: {}", problems.join("; "))),
                "correct those causes; nodes download the add-ons from the internet, or from the mirrors in \
                 drivers.openstack.addon_catalog and registry_mirrors",
            ),
        });
        let kubeconfig = self.members.get(&format!("{path}/kubeconfig")).await.map_err(failed)?;
        findings.extend(trial_trust::check(self.settings, &self.session, &kubeconfig.into()).await);
        Ok(())
    }

    /// Returns the cluster once it `is_done`, or as it is after `limit`.
    async fn wait(&self, path: &str, limit: Duration, is_done: fn(&Object) -> bool) -> Result<Object, Error> {
        let deadline = Instant::now() + limit;
        loop {
            let cluster = self.members.get(path).await?;
            if is_done(&cluster) || Instant::now() >= deadline {
                return Ok(cluster);
            }
            sleep(self.settings.cloud.poll).await;
        }
    }

    /// Deletes the clusters of this member's trials. A tenant's cluster of the same name has another user.
    async fn delete(&self) -> Result<(), Finding> {
        let user = self.session.granted().await.map_err(failed)?.token.user.id.clone();
        for listed in self.members.list("/clusters?", "clusters", "uuid").await.map_err(failed)? {
            if text(&listed, "name") != self.name {
                continue;
            }
            let path = format!("/clusters/{}", text(&listed, "uuid"));
            let delete = async {
                let cluster = self.members.get(&path).await?;
                if text(&cluster, "user_id") != user {
                    return Ok(None);
                }
                if text(&cluster, "status") != "DELETE_IN_PROGRESS" {
                    self.members.delete(&path).await?;
                }
                self.wait(&path, CHANGE_LIMIT, |cluster| text(cluster, "status") == "DELETE_FAILED")
                    .await
                    .map(Some)
            };
            let cause = match delete.await {
                Ok(None) | Err(Error::Refused { status: 404, .. }) => continue,
                Ok(Some(cluster)) => text(&cluster, "status_reason"),
                Err(error) => error.to_string(),
            };
            let found = format!("the cluster {} was not deleted: {cause}", self.name);
            return Err(Finding::fail(CHECK, printable(&found), "run the trial on this host again"));
        }
        Ok(())
    }
}

fn has_settled(cluster: &Object) -> bool {
    !text(cluster, "status").ends_with("_IN_PROGRESS")
}

/// Returns the entries of a cluster's health that are not good. An add-on may fail in a healthy cluster.
fn problems(cluster: &Object) -> Vec<String> {
    let reason = cluster.get("health_status_reason").cloned().unwrap_or_default();
    let entries: BTreeMap<String, Value> = serde_json::from_value(reason).unwrap_or_default();
    let status = text(cluster, "health_status");
    let is_healthy = status == "HEALTHY";
    let mut problems = Vec::from_iter((!is_healthy).then(|| format!("its health is {status}")));
    for (key, value) in entries {
        let value = value.as_str().unwrap_or_default();
        if !["ok", "True"].contains(&value) && (!is_healthy || key.starts_with("addon.")) {
            problems.push(format!("{key}: {value}"));
        }
    }
    problems
}

fn failed(error: Error) -> Finding {
    let cure = match error.status() {
        Some(400..=499) => "correct that cause; tenants of this project get the same response",
        _ => "check that the members respond at drivers.openstack.api_url from this host",
    };
    refused(CHECK, &error, cure)
}

/// Returns a project's ID. Keystone lists only the projects in which the user has a role, so any other text
/// is taken for an ID.
async fn find_project(own: &Session, ident: &str) -> Result<String, Finding> {
    let listed = keystone::own_projects(own).await.unwrap_or_default();
    let named = Vec::from_iter(listed.iter().filter(|project| project.name == ident));
    match named.as_slice() {
        [] => Ok(ident.to_owned()),
        [only] => Ok(only.id.clone()),
        _ => Err(Finding::fail(
            CHECK,
            format!("several domains of {} have a project {}", Target::KEYSTONE.name, printable(ident)),
            "give its ID",
        )),
    }
}
