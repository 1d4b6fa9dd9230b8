//! Copies Magnum's templates and quotas, and lists its clusters.

use std::collections::BTreeMap;

use anyhow::bail;
use serde_json::Value;

use super::{
    report::{Cluster, Outcome, Quota, Report, Template},
    service::{Object, STATUS, Service, text},
    translate,
};
use crate::Error;

/// One import.
#[derive(Debug)]
pub(crate) struct Import {
    pub(crate) magnum: Service,
    pub(crate) jeroboam: Service,
    pub(crate) dry_run: bool,
    pub(crate) skip_lookups: bool,
    /// Replacements for the driver names in templates.
    pub(crate) drivers: BTreeMap<String, String>,
}

impl Import {
    /// Runs the import. A failure after it has begun is part of the report, which says how far it got.
    ///
    /// # Errors
    /// Fails, without a change, if either side is unreachable, is the wrong service, or does not accept the
    /// user as an administrator.
    pub(crate) async fn run(&self) -> Result<Report, Error> {
        self.check_services().await.map_err(Error::failed)?;
        let mut report = Report { dry_run: self.dry_run, ..Report::default() };
        report.error = self.copy(&mut report).await.err().map(|error| error.to_string());
        Ok(report)
    }

    async fn check_services(&self) -> anyhow::Result<()> {
        match self.jeroboam.get(STATUS).await {
            Ok(_) => {}
            Err(error) if error.status() == Some(404) => {
                bail!("the destination is not Jeroboam; give Jeroboam's URL with --to")
            }
            Err(error) => return Err(error.into()),
        }
        self.magnum.check_magnum("the import").await.map_err(anyhow::Error::msg)
    }

    async fn copy(&self, report: &mut Report) -> Result<(), openstack_client::Error> {
        let templates = self.magnum.list("/clustertemplates?", "clustertemplates", "uuid").await?;
        let quotas = self.magnum.list("/quotas?all_tenants=True&", "quotas", "id").await?;
        let mut drivers = BTreeMap::new();
        for mut template in templates {
            let [uuid, name, project_id, driver] =
                ["uuid", "name", "project_id", "driver"].map(|field| text(&template, field));
            let mut edits = Vec::new();
            if let Some(replacement) = self.drivers.get(&driver) {
                edits = translate::from_driver(&driver, &mut template);
                template.insert("driver".to_owned(), replacement.as_str().into());
            }
            template.insert("skip_lookups".to_owned(), self.skip_lookups.into());
            let outcome = self.send("clustertemplate", template).await?;
            drivers.insert(uuid.clone(), driver);
            report.templates.push(Template { uuid, name, project_id, edits, outcome });
        }
        report.unused_driver_mappings =
            self.drivers.keys().filter(|old| !drivers.values().any(|used| used == *old)).cloned().collect();
        for quota in quotas {
            let [project_id, resource] = ["project_id", "resource"].map(|field| text(&quota, field));
            let hard_limit = quota.get("hard_limit").and_then(Value::as_i64);
            report.quotas.push(Quota {
                project_id,
                resource,
                hard_limit,
                outcome: self.send("quota", quota).await?,
            });
        }
        // Last, because one damaged cluster can make Magnum fail this list.
        let clusters = self.magnum.list("/clusters/detail?", "clusters", "uuid").await?;
        report.clusters = clusters.iter().map(|cluster| remaining(cluster, &drivers)).collect();
        Ok(())
    }

    /// Imports one object. An error is a failure that would hit the following objects too.
    async fn send(&self, kind: &str, object: Object) -> Result<Outcome, openstack_client::Error> {
        let path = format!("/jeroboam/import/{kind}");
        match self.jeroboam.post(&path, &Value::Object(object), self.dry_run).await {
            Ok(answer) => serde_json::from_value(Value::Object(answer))
                .map_err(|error| self.jeroboam.invalid(error.to_string())),
            // Nothing that a template refers to gives 404, so the route is missing.
            Err(openstack_client::Error::Refused { status: 404, .. }) if kind == "clustertemplate" => {
                Err(self.jeroboam.invalid("this member cannot import; upgrade it".to_owned()))
            }
            Err(openstack_client::Error::Refused {
                status: 400 | 403 | 404 | 409 | 413, message, ..
            }) => Ok(Outcome::Refused { reason: message }),
            Err(error) => Err(error),
        }
    }
}

/// Describes a cluster that stays with Magnum. `drivers` has Magnum's driver for each template.
fn remaining(cluster: &Object, drivers: &BTreeMap<String, String>) -> Cluster {
    let [uuid, name, project_id, status, cluster_template_id] =
        ["uuid", "name", "project_id", "status", "cluster_template_id"].map(|field| text(cluster, field));
    // API version 1.13 renamed the field.
    let stack = text(cluster, if cluster.contains_key("cluster_id") { "cluster_id" } else { "stack_id" });
    let driver = match drivers.get(&cluster_template_id).filter(|driver| !driver.is_empty()) {
        Some(driver) => format!("Magnum's driver {driver}"),
        None => "Magnum's driver".to_owned(),
    };
    let reason = if status == "DELETE_IN_PROGRESS" || status == "DELETE_COMPLETE" {
        "Magnum is deleting it".to_owned()
    } else if status.ends_with("_IN_PROGRESS") {
        format!("{driver} is still working on it")
    } else if stack.is_empty() {
        "Magnum has recorded no stack for it".to_owned()
    } else {
        format!("{driver} manages its stack {stack}; see `jeroboam adopt`")
    };
    Cluster { uuid, name, project_id, status, cluster_template_id, reason }
}
