//! Finds out which services the cloud has, and designs a template that fits them.

use openstack_client::{Collection, Interface, Session, Target, glance::Image, nova};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Choices, Run, domains::Domains, failed, store, usage};
use crate::Error;

const REQUIRED: [Target; 3] = [Target::NOVA, Target::NEUTRON, Target::GLANCE];
/// kubeadm's minimum.
const MINIMUM: Size = Size { ram_mb: 2048, disk_gb: 10 };
/// The size that leaves room for add-ons.
const PREFERRED: Size = Size { ram_mb: 4096, disk_gb: 20 };
const VOLUME_GB: u32 = 20;
/// The prefixes of the extra specs that ask for special hardware, such as a GPU or a bare metal node.
const SPECIAL_HARDWARE: [&str; 4] = ["resources", "pci_passthrough:", "accel:", "hw:cpu_realtime"];

/// The cloud, as the administrator's token shows it.
#[derive(Debug)]
pub(super) struct Survey {
    pub(super) auth_url: String,
    pub(super) region: String,
    pub(super) interface: Interface,
    /// The name of the domain with the ID `default`.
    pub(super) default_domain: String,
    pub(super) domains: Domains,
    pub(super) has_cinder: bool,
    pub(super) has_octavia: bool,
    /// Where the cloud's object store would have its S3 API.
    pub(super) s3_url: Option<String>,
}

/// A flavor's memory and disk.
#[derive(Clone, Copy)]
struct Size {
    ram_mb: u64,
    disk_gb: u64,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct DomainResponse {
    domain: Domain,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Domain {
    name: String,
}

impl Survey {
    pub(super) async fn of(session: &Session) -> Result<Self, Error> {
        let token = session.granted().await.map_err(failed)?.token.clone();
        if token.project.is_none() || token.role("admin").is_none() {
            return Err(usage(format!(
                "the setup needs the role admin in a project, which this login of {} lacks",
                token.user.name
            )));
        }
        let (interface, region) = session.place();
        let region = match (region, token.catalog.regions(Target::NOVA.kinds, interface).as_slice()) {
            (Some(region), _) => region.to_owned(),
            (None, [only]) => (*only).to_owned(),
            (None, []) => {
                return Err(Error::Refused(format!(
                    "the catalog has no {} endpoint of Nova in any region",
                    interface.as_str()
                )));
            }
            (None, all) => {
                return Err(usage(format!(
                    "the cloud has the regions {}; choose one with --os-region-name",
                    all.join(", ")
                )));
            }
        };
        let has = |service: Target| token.catalog.endpoint(service.kinds, interface, Some(&region)).is_some();
        if let Some(service) = REQUIRED.into_iter().find(|service| !has(*service)) {
            return Err(Error::Refused(format!(
                "clusters need {}, which has no {} endpoint in {region}",
                service.name,
                interface.as_str()
            )));
        }
        let has_cinder = has(Target::CINDER);
        let has_octavia = has(Target::OCTAVIA);
        let endpoint = |kind| token.catalog.endpoint(&[kind], interface, Some(&region));
        let beside_swift = endpoint("object-store").map(store::s3_beside_swift);
        let s3_url = endpoint("s3").map(str::to_owned).or(beside_swift);
        let default: DomainResponse =
            session.get(Target::KEYSTONE, "/domains/default").await.map_err(failed)?;
        let default_domain = default.domain.name;
        Ok(Self {
            auth_url: session.auth_url().to_owned(),
            region,
            interface,
            default_domain,
            domains: Domains::of(session).await?,
            has_cinder,
            has_octavia,
            s3_url,
        })
    }

    /// Identifies the cloud.
    pub(super) fn cloud(&self) -> String {
        format!("{} at {}", self.region, self.auth_url)
    }

    pub(super) fn describe(&self) -> String {
        let mut features = [
            ("TLS", self.auth_url.starts_with("https:")),
            ("Cinder", self.has_cinder),
            ("Octavia", self.has_octavia),
        ];
        // Missing features come last, because "no TLS, Cinder and Octavia" would deny all three.
        features.sort_by_key(|(_, is_there)| !is_there);
        let [first, second, third] =
            features.map(|(name, is_there)| format!("{}{name}", if is_there { "" } else { "no " }));
        format!("The region {} has {first}, {second} and {third}.", self.cloud())
    }
}

impl Run<'_> {
    /// Returns the body of the request for the template.
    pub(super) async fn design_template(&self, choices: &Choices, image: &Image) -> Result<Value, Error> {
        let session = &self.setup.session;
        let survey = &self.survey;
        let flavor = flavor(session, choices.flavor.as_deref(), image).await?;
        if flavor.vcpus < 2 || flavor.ram < MINIMUM.ram_mb {
            let gib = MINIMUM.ram_mb / 1024;
            self.note(format!(
                "the flavor {} is smaller than a master should be: 2 CPUs and {gib} GiB of memory",
                flavor.name
            ));
        }
        let mut template = json!({
            "name": image.name.as_ref().unwrap_or(&image.id),
            "public": true,
            "coe": "kubernetes",
            "driver": drivers_openstack::NAME,
            "network_driver": choices.network_driver(),
            "image_id": image.id,
            "flavor_id": flavor.name,
            "master_flavor_id": flavor.name,
            "external_network_id": external_network(session, choices.external_network.as_deref()).await?,
            "master_lb_enabled": survey.has_octavia || image.has_keepalived(),
            "labels": {},
        });
        if let Some(address) = choices.dns_nameserver {
            template["dns_nameserver"] = address.to_string().into();
        }
        if survey.has_cinder {
            template["docker_volume_size"] = VOLUME_GB.into();
        }
        match (flavor.disk, survey.has_cinder) {
            (0, true) => {
                template["labels"]["boot_volume_size"] =
                    image.min_disk.unwrap_or(0).max(VOLUME_GB.into()).to_string().into()
            }
            (0, false) => {
                return Err(usage(format!(
                    "the flavor {} has no disk, and the cloud has no Cinder",
                    flavor.name
                )));
            }
            _ => {}
        }
        match (survey.has_octavia, image.has_keepalived()) {
            (true, _) => {}
            (false, true) => template["labels"]["master_lb_type"] = "keepalived".into(),
            (false, false) => self.note(
                "without Octavia, several masters need an image with the property keepalived=true".to_owned(),
            ),
        }
        if !survey.has_cinder {
            self.note("without Cinder, only a cluster with three masters can be upgraded".to_owned());
        }
        if let Some(provider) = self.provider(choices).await? {
            template["labels"][labels::OCTAVIA_PROVIDER.name] = provider.into();
        }
        let addons = [
            (labels::CLOUD_PROVIDER_ENABLED, survey.has_octavia),
            (labels::CINDER_CSI_ENABLED, survey.has_cinder),
        ];
        for (label, has_service) in addons {
            if has_service && choices.cloud_addons == Some(true) {
                template["labels"][label.name] = "true".into();
            }
        }
        Ok(template)
    }

    /// Returns Octavia's provider for the template, if the cloud's default may be OVN. That has an algorithm
    /// of its own, and Octavia does not tell its default.
    async fn provider(&self, choices: &Choices) -> Result<Option<String>, Error> {
        if !self.survey.has_octavia {
            return Ok(None);
        }
        let listed = Collection::PROVIDERS.list(&self.setup.session, &[]).await.map_err(failed)?;
        let has = |name: &&str| listed.iter().any(|provider| provider["name"] == *name);
        if !has(&"ovn") {
            return Ok(None);
        }
        // The clusters of an earlier release's directory could not be upgraded to a template with this label.
        if choices.cloud_addons.is_none() && listed.len() > 1 {
            return Ok(None);
        }
        // Only an amphora can restrict the API to address ranges by itself.
        Ok(["amphora", "amphorav2", "ovn"].into_iter().find(has).map(str::to_owned))
    }
}

async fn flavor(session: &Session, given: Option<&str>, image: &Image) -> Result<nova::Flavor, Error> {
    let mut flavors = nova::flavors(session).await.map_err(failed)?;
    // The list includes the private flavors of the administrator's project.
    flavors.retain(|flavor| !flavor.is_disabled && flavor.is_public != Some(false));
    if let Some(ident) = given {
        let found = flavors.into_iter().find(|flavor| flavor.id == ident || flavor.name == ident);
        return found.ok_or_else(|| usage(format!("--flavor: there is no public flavor {ident}")));
    }
    flavors.sort_by_key(|flavor| (flavor.ram, flavor.vcpus, flavor.disk));
    for size in [PREFERRED, MINIMUM] {
        let ram = size.ram_mb.max(image.min_ram.unwrap_or(0));
        let disk = size.disk_gb.max(image.min_disk.unwrap_or(0));
        for flavor in
            flavors.iter().filter(|flavor| flavor.vcpus >= 2 && flavor.ram >= ram && flavor.disk >= disk)
        {
            let specs = nova::extra_specs(session, &flavor.id).await.map_err(failed)?;
            if !specs.keys().any(|key| SPECIAL_HARDWARE.iter().any(|prefix| key.starts_with(prefix))) {
                return Ok(flavor.clone());
            }
        }
    }
    let gib = MINIMUM.ram_mb / 1024;
    let disk = MINIMUM.disk_gb;
    Err(usage(format!(
        "no public flavor has 2 CPUs, {gib} GiB of memory and a disk of {disk} GB, without special hardware; \
         create one, or name one with --flavor"
    )))
}

/// Returns an ID, because a tenant may give a network of its own the same name.
async fn external_network(session: &Session, given: Option<&str>) -> Result<Value, Error> {
    let all = Collection::NETWORKS.list(session, &[("router:external", "True")]).await.map_err(failed)?;
    let is_wanted = |network: &&Value| match given {
        Some(ident) => network["id"] == ident || network["name"] == ident,
        None => all.len() == 1 || network["is_default"] == true,
    };
    if let [network] = Vec::from_iter(all.iter().filter(is_wanted))[..] {
        return Ok(network["id"].clone());
    }
    let name =
        |network: &Value| format!("{} ({})", network["name"], network["id"].as_str().unwrap_or_default());
    let names = if all.is_empty() {
        "none".to_owned()
    } else {
        Vec::from_iter(all.iter().take(10).map(name)).join(", ")
    };
    Err(usage(format!("name one external network with --external-network; the cloud has {names}")))
}
