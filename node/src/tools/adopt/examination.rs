//! Inspects one cluster, describes it for the members, and rehearses what they would make of that. `inspect`
//! and the steps share this, so that a step finds no obstacle that `inspect` has missed.

use adoption::{
    Code, Driver, Evidence, Originals, Report, Verdict,
    foreign::{Objects, openstack::MagnumCluster},
};
use anyhow::{Context as _, Result};
use api::ImportPreview;
use drivers_cloud::services;
use openstack_client::cinder;
use serde_json::Value;

use super::{
    backend::{Backend, evidence_of},
    cloud,
};

/// A cluster as Magnum has it, in its database or its API.
pub(super) struct Candidate {
    pub(super) cluster: Value,
    pub(super) groups: Vec<Value>,
    /// The template, or why it could not be read. A stack needs none.
    pub(super) template: Result<Value, String>,
}

/// The findings for one cluster.
pub(crate) struct Examination {
    pub(crate) evidence: Evidence,
    pub(crate) report: Report,
    /// The request that holds it, if it is adoptable.
    pub(super) request: Option<Value>,
}

/// An obstacle that ends a rehearsal.
struct Stop(Code, String);

impl Candidate {
    pub(super) fn evidence(&self) -> Evidence {
        let mut evidence = evidence_of(&self.cluster);
        for group in &self.groups {
            evidence.add_group(group);
        }
        if let Ok(template) = &self.template {
            evidence.set_template(template);
        }
        evidence
    }

    pub(super) fn originals(&self, objects: Objects) -> Originals {
        Originals {
            cluster: self.cluster.clone(),
            groups: self.groups.clone(),
            objects,
            ..Originals::default()
        }
    }
}

impl Backend {
    /// `evidence` is the candidate's, with any failure to read that.
    pub(super) async fn examine(&self, candidate: &Candidate, mut evidence: Evidence) -> Examination {
        let objects = self.read(&mut evidence).await;
        let mut report = adoption::inspect(&evidence);
        let mut request = None;
        if let Some(driver) = report.driver.filter(|_| report.verdict == Verdict::Adoptable) {
            match Box::pin(self.rehearse(candidate, &evidence, driver, objects, &mut report)).await {
                Ok(rehearsed) => request = (report.verdict == Verdict::Adoptable).then_some(rehearsed),
                Err(Stop(code, reason)) => report.refuse(code, reason),
            }
        }
        Examination { evidence, report, request }
    }

    /// Returns the request that it has rehearsed.
    async fn rehearse(
        &self,
        candidate: &Candidate,
        evidence: &Evidence,
        driver: Driver,
        objects: Objects,
        report: &mut Report,
    ) -> Result<Value, Stop> {
        let template =
            candidate.template.as_ref().map_err(|reason| Stop(Code::Unreadable, reason.clone()))?;
        let mut originals = candidate.originals(objects);
        let read = self.read_inheritance(&mut originals).await;
        read.map_err(|error| Stop(Code::Unreadable, format!("{error:#}")))?;

        let unsupported = |reason: String| Stop(Code::Setting, reason);
        let request = adoption::import_request(evidence, driver, &originals);
        let request = request.map_err(|error| unsupported(error.to_string()))?;
        let preview =
            ImportPreview::read(&request.to_string(), &template.to_string()).map_err(unsupported)?;
        let version = report.version.clone().unwrap_or_default();
        let rehearsal =
            match drivers_openstack::rehearse(&self.cloud, preview.records(), &preview.description, &version)
                .await
            {
                Ok(rehearsal) => rehearsal,
                Err(drivers_core::Error::Refused(reason)) => return Err(unsupported(reason)),
                Err(error) => return Err(Stop(Code::Unreadable, error.to_string())),
            };
        let judged = rehearsal.judge(evidence, driver, &originals, &self.accepted, report);
        judged.map_err(|error| Stop(Code::Unreadable, error.to_string()))?;
        Ok(request)
    }

    /// Adds the settings, files and keys that new nodes need, and that the evidence lacks.
    async fn read_inheritance(&self, originals: &mut Originals) -> Result<()> {
        let cluster = MagnumCluster::parse(&originals.cluster)?;
        let name = cluster.backend_name().unwrap_or_default();
        let workload = self.connect(name, &originals.objects)?;
        originals.proxy_configuration = workload.proxy_configuration().await.context("its API")?;
        let credential = self.management(name)?.read_secrets(&mut originals.objects).await;
        originals.credential = credential.context("the management cluster")?;
        originals.public_key = cloud::public_key(&self.cloud, &cluster).await?;
        originals.volume_zones = services::optional(cinder::zones(&self.cloud).await)?.unwrap_or_default();
        Ok(())
    }
}
