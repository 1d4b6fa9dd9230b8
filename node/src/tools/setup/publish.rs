//! The part of the setup that needs running members: the template, and the entry in the catalog.

use std::sync::Arc;

use http::Method;
use input::percent::encoded;
use jeroboam_client::api::MEMBERS;
use openstack_client::{HttpTransport, Limits, Session, Target};
use serde_json::{Value, json};

use super::{Run, failed, report::Waiting, site};
use crate::{
    Error,
    tools::import::service::{STATUS, Service, text},
};

const SERVICE_TYPE: &str = "container-infra";
/// The template's fields that options set.
const CHOSEN: [&str; 5] =
    ["image_id", "flavor_id", "external_network_id", "dns_nameserver", "network_driver"];

impl Run<'_> {
    pub(super) async fn publish(&self, template: Option<Value>) -> Result<(), Error> {
        let members = self.members_session().await?;
        let url = &self.decisions.api_url;
        // Magnum has no such route.
        if let Err(error) = members.get::<Value>(MEMBERS, STATUS).await {
            let register = if self.setup.replaces_endpoint {
                format!(
                    "point the catalog's {SERVICE_TYPE} endpoints at {url}, if that run has \
                     --replace-endpoint too"
                )
            } else {
                format!("add {url} to the catalog, unless that has another {SERVICE_TYPE} endpoint")
            };
            let actions = template.iter().map(describe).chain([register]).collect();
            let installed_at = self.has(site::GROUP_CREATED).then(|| url.member_port());
            self.report.borrow_mut().waiting =
                Some(Waiting { reason: error.to_string(), actions, installed_at });
            return Ok(());
        }
        if let Some(template) = template {
            self.publish_template(&Service::new(MEMBERS.name, members), &template).await?;
        }
        self.register().await
    }

    /// The administrator's token goes only to a server that the API's CA or the cloud's has certified.
    async fn members_session(&self) -> Result<Session, Error> {
        let authorities: String =
            self.api_authority()?.into_iter().chain(self.setup.cloud_authorities.clone()).collect();
        let transport =
            HttpTransport::new(Limits::default(), Some(authorities.as_bytes()).filter(|pem| !pem.is_empty()))
                .map_err(failed)?;
        let granted = self.setup.session.granted().await.map_err(failed)?;
        let session = Session::guest(
            &self.survey.auth_url,
            granted.secret.clone(),
            Some(granted.token.clone()),
            Arc::new(transport),
        );
        Ok(session.with_endpoint(Some(&self.decisions.api_url.to_string())))
    }

    async fn publish_template(&self, members: &Service, template: &Value) -> Result<(), Error> {
        let all = members.list("/clustertemplates?", "clustertemplates", "uuid").await.map_err(failed)?;
        let existing = all.iter().find(|found| {
            found.get("name") == template.get("name") && found.get("public") == Some(&json!(true))
        });
        let Some(existing) = existing else {
            let create = async { members.create("/clustertemplates", template).await.map_err(failed) };
            return self.act(describe(template), create).await.map(drop);
        };
        let differs =
            |field: &&str| template[*field].as_str().is_some_and(|wanted| wanted != text(existing, field));
        for field in CHOSEN.into_iter().filter(differs) {
            let found = format!(
                "the template {} is left as it is, although its {field} is not {}",
                text(existing, "name"),
                template[field]
            );
            self.note(format!("{found}; `jeroboam template update` changes it"));
        }
        Ok(())
    }

    async fn register(&self) -> Result<(), Error> {
        let url = self.decisions.api_url.to_string();
        let region = &self.survey.region;
        let services = self.list("service", &[("type", SERVICE_TYPE)]).await?;
        let mut endpoints = Vec::new();
        for service in &services {
            endpoints.extend(
                self.list("endpoint", &[("service_id", service.id.as_str()), ("region_id", region)]).await?,
            );
        }
        for endpoint in &endpoints {
            let old = endpoint.url.trim_end_matches('/');
            if old == url {
                continue;
            }
            let subject = format!("the {} endpoint {old}", endpoint.interface);
            if !self.setup.replaces_endpoint {
                self.note(format!(
                    "the catalog is left as it is, because it has {subject}; --replace-endpoint switches it"
                ));
                return Ok(());
            }
            let path = format!("/endpoints/{}", encoded(&endpoint.id));
            let body = json!({"endpoint": {"url": url}});
            let replace = async {
                self.setup
                    .session
                    .call(Target::KEYSTONE, Method::PATCH, &path, Some(&body))
                    .await
                    .map_err(failed)
            };
            self.act(format!("point {subject} at {url}"), replace).await?;
        }
        let service = match services.first() {
            Some(service) => Some(service.id.clone()),
            // The cluster autoscaler looks for this name.
            None => {
                self.act(
                    format!("create the service {SERVICE_TYPE}"),
                    self.create("service", json!({"type": SERVICE_TYPE, "name": "magnum"})),
                )
                .await?
            }
        };
        for interface in ["public", "internal"] {
            if endpoints.iter().any(|endpoint| endpoint.interface == interface) {
                continue;
            }
            let fields =
                json!({"service_id": service, "interface": interface, "region_id": region, "url": url});
            self.act(
                format!("add the {interface} endpoint {url} in {region}"),
                self.create("endpoint", fields),
            )
            .await?;
        }
        Ok(())
    }
}

fn describe(template: &Value) -> String {
    let [name, flavor, network] =
        ["name", "flavor_id", "network_driver"].map(|field| template[field].as_str().unwrap_or_default());
    let volumes = template
        .get("docker_volume_size")
        .map_or("no volumes".to_owned(), |size| format!("volumes of {size} GB"));
    let balancer = match (template["labels"].get("master_lb_type"), template["master_lb_enabled"] == true) {
        (Some(_), _) => "keepalived",
        (None, true) => "a load balancer",
        (None, false) => "no load balancer",
    };
    let mut text =
        format!("publish the template {name}, with {network}, the flavor {flavor}, {volumes} and {balancer}");
    let labels = template["labels"].as_object().into_iter().flatten();
    let labels =
        Vec::from_iter(labels.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default())));
    if !labels.is_empty() {
        text = format!("{text}; its labels are {}", labels.join(", "));
    }
    text
}
