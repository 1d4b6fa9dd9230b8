//! The setup's directory. Its `etc/` becomes each member's `/etc/jeroboam`, and `pki/member-N` its `tls`
//! there.

use std::{fs::DirBuilder, os::unix::fs::DirBuilderExt as _, path::Path, time::Duration};

use drivers_cloud::settings::MAX_NODE_CA_BYTES;
use model::MemberId;
use serde_json::json;

use super::{
    Choices, Run,
    choices::{self, AUTOSCALER_PORT, CONFIGURATION, PEER_PORT},
    identity::{Entity, TRUSTEE_ADMIN},
    store::Store,
    tls, usage,
};
use crate::{
    Error,
    base::{
        certificates::{
            self,
            renewal::{API_CA, API_CA_KEY, API_CERTIFICATE, NODE_CA},
        },
        config::{Layers, Sources},
        private_file,
    },
};

pub(super) const SERVICE_PASSWORD: &str = "etc/service.password";
pub(super) const TRUSTEE_PASSWORD: &str = "etc/trustee_admin.password";
/// Written by the Ansible role.
pub(super) const GROUP_CREATED: &str = "group-created";
/// As the default of `jeroboam pki member`.
const PEER_VALID: Duration = Duration::from_secs(825 * 24 * 3600);

fn create_parent(path: &Path) -> Result<(), Error> {
    let parent = path.parent().unwrap_or(path);
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(parent)
        .map_err(Error::system(parent.display().to_string()))
}

impl Run<'_> {
    pub(super) async fn remember(&self, choices: &Choices) -> Result<(), Error> {
        let path = self.setup.directory.join(choices::FILE);
        let write = async {
            create_parent(&path)?;
            private_file::replace(&path, &format!("{:#}\n", json!(choices)))
                .map_err(Error::system(path.display().to_string()))
        };
        self.act(format!("write {}", path.display()), write).await.map(drop)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.setup.directory.join(name).exists()
    }

    /// Whether members or nodes may rely on this directory's CAs and master key, so that no new ones may take
    /// their place.
    fn may_be_in_use(&self) -> bool {
        self.has(CONFIGURATION) || self.has(GROUP_CREATED)
    }

    /// Writes a file unless it exists.
    pub(super) async fn write_new(
        &self,
        name: &str,
        content: impl FnOnce() -> Result<String, Error>,
    ) -> Result<(), Error> {
        let path = self.setup.directory.join(name);
        if path.exists() {
            return Ok(());
        }
        let write = async {
            create_parent(&path)?;
            private_file::create(&path, &content()?).map_err(Error::system(path.display().to_string()))
        };
        self.act(format!("write {}", path.display()), write).await.map(drop)
    }

    /// Returns whether the nodes get a file of CAs.
    pub(super) async fn write_certificates(&self) -> Result<bool, Error> {
        self.write_peer_certificates().await?;
        let has_api_ca = self.write_api_certificate().await?;
        let cloud = self.setup.cloud_authorities.as_ref();
        if let Some(pem) = cloud {
            self.write_new("etc/cloud-ca.pem", || Ok(pem.clone())).await?;
        }
        // An openrc file may name a bundle of all public CAs, which the image has too.
        let for_nodes = cloud.filter(|pem| pem.len() <= MAX_NODE_CA_BYTES / 2);
        if cloud.is_some() && for_nodes.is_none() {
            self.note(
                "the cloud's CA file is too large for nodes; if the cloud has a private CA, add that to \
                 etc/node-ca.pem"
                    .to_owned(),
            );
        }
        let has_node_ca = has_api_ca || cloud.is_some();
        if has_node_ca {
            let first = || {
                cloud
                    .and_then(|pem| pem.split_inclusive("-----END CERTIFICATE-----").next())
                    .map(|pem| format!("{pem}\n"))
            };
            // Without a file of their own, nodes would get the whole bundle.
            let content =
                || Ok(self.api_authority()?.into_iter().chain(for_nodes.cloned().or_else(first)).collect());
            self.write_new(NODE_CA, content).await?;
        }
        Ok(has_node_ca)
    }

    /// Writes the members' configuration, and the files for Ansible and Kolla.
    pub(super) async fn write_configuration(
        &self,
        has_node_ca: bool,
        home: &Entity,
        store: Option<&Store>,
    ) -> Result<(), Error> {
        let mut configuration = self.configuration(has_node_ca, home);
        match store {
            Some(store) => configuration = store.configure(&configuration),
            None => self.note_missing_protection(),
        }
        self.write_new(CONFIGURATION, || Ok(configuration)).await?;
        let hosts: String =
            self.decisions.members.iter().map(|address| format!("    \"{address}\":\n")).collect();
        self.write_new("inventory.yml", || Ok(format!("---\njeroboam:\n  hosts:\n{hosts}"))).await?;
        self.write_new("kolla/jeroboam.cfg", || Ok(self.kolla_fragment())).await
    }

    /// Says what a new or an existing configuration lacks for a recovery.
    fn note_missing_protection(&self) {
        let path = self.setup.directory.join(CONFIGURATION);
        let layers = Layers::load(&Sources { file: Some(path.clone()), ..Sources::default() });
        let is_set =
            |key| layers.as_ref().is_ok_and(|layers| layers.path(key).is_ok_and(|value| value.is_some()));
        if layers.is_ok() && !is_set("backup.directory") {
            self.note(format!(
                "the members take no backups; set backup.directory = \"/var/lib/jeroboam-backups\" in {}",
                path.display()
            ));
        }
        if !is_set("drivers.openstack.snapshot_store") {
            self.note(format!(
                "clusters get no etcd snapshots until you set drivers.openstack.snapshot_store in {}",
                path.display()
            ));
        }
    }

    async fn write_peer_certificates(&self) -> Result<(), Error> {
        let pki = self.setup.directory.join("pki");
        let missing =
            Vec::from_iter(certificates::CA_FILES.into_iter().filter(|name| !pki.join(name).exists()));
        if self.may_be_in_use() && !missing.is_empty() {
            self.note(format!(
                "{} lacks {}; restore them from a backup before you add a member",
                pki.display(),
                missing.join(", ")
            ));
            return Ok(());
        }
        if certificates::cluster_id(&pki)?.is_none() {
            let init = async { create_parent(&pki.join("ca")).and_then(|()| certificates::init(&pki)) };
            self.act(format!("create the peer CA and the master key in {}", pki.display()), init).await?;
        }
        for number in 1..=self.decisions.members.len() as u64 {
            if pki.join(format!("member-{number}")).exists() {
                continue;
            }
            let spec = certificates::Spec {
                member: MemberId(number),
                names: Vec::new(),
                valid: PEER_VALID,
                cluster: None,
            };
            self.act(format!("issue the certificate of member {number}"), async {
                certificates::issue(&pki, &spec)
            })
            .await?;
        }
        Ok(())
    }

    /// Returns whether clients need a CA for it.
    async fn write_api_certificate(&self) -> Result<bool, Error> {
        let host = self.decisions.api_url.name();
        let path = |name| self.setup.directory.join(name);
        let Some(given) = &self.setup.tls else {
            // The operator has given a certificate, or the CA's key is lost.
            if !self.has(API_CA_KEY)
                && (self.has(API_CERTIFICATE) || self.has(API_CA) || self.may_be_in_use())
            {
                let [certificate, key] =
                    [API_CERTIFICATE, API_CA_KEY].map(|name| path(name).display().to_string());
                let missing = format!(
                    "there is neither {certificate} nor {key}; restore one, or give --tls-certificate and \
                     --tls-key"
                );
                return if self.has(API_CERTIFICATE) { Ok(self.has(API_CA)) } else { Err(usage(missing)) };
            }
            if !self.has(API_CA_KEY) {
                self.note(format!(
                    "the API's certificate is from a new CA, so tenants need {}",
                    path(API_CA).display()
                ));
            }
            self.write_new(API_CA_KEY, || tls::new_authority(host)).await?;
            self.write_new(API_CA, || certificates::read_certificates(&path(API_CA_KEY))).await?;
            self.write_new(API_CERTIFICATE, || tls::issue(&path(API_CA_KEY), host)).await?;
            return Ok(true);
        };
        given.check(host)?;
        if input::read(&path(API_CERTIFICATE)).is_ok_and(|stored| *stored != given.combined()) {
            let file = path(API_CERTIFICATE);
            return Err(usage(format!(
                "{} has another certificate; delete it first, and keep its CA in etc/node-ca.pem",
                file.display()
            )));
        }
        if let Some(pem) = &given.authority {
            if self.api_authority()?.is_some_and(|stored| stored != *pem) {
                return Err(usage(format!(
                    "{} has another CA; delete it first, and add the new one to etc/node-ca.pem",
                    path(API_CA).display()
                )));
            }
            self.write_new(API_CA, || Ok(pem.clone())).await?;
        }
        self.write_new(API_CERTIFICATE, || Ok(given.combined())).await?;
        Ok(given.authority.is_some())
    }

    pub(super) fn api_authority(&self) -> Result<Option<String>, Error> {
        let path = self.setup.directory.join(API_CA);
        if !path.exists() {
            return Ok(None);
        }
        Ok(Some(certificates::read_certificates(&path)?))
    }

    fn configuration(&self, has_node_ca: bool, home: &Entity) -> String {
        let survey = &self.survey;
        let url = &self.decisions.api_url;
        let file = |is_there, name| if is_there { format!("/etc/jeroboam/{name}") } else { String::new() };
        // A JSON string or number is one of TOML too.
        let values = json!({
            "port": url.member_port(),
            "peer_port": PEER_PORT,
            "autoscaler_port": AUTOSCALER_PORT,
            "auth_url": survey.auth_url,
            "region": survey.region,
            "interface": survey.interface.as_str(),
            "user": self.decisions.user,
            "domain": home.name,
            "domain_id": home.id,
            "trustee_admin": TRUSTEE_ADMIN,
            "ca_file": file(self.setup.cloud_authorities.is_some(), "cloud-ca.pem"),
            "node_ca_file": file(has_node_ca, "node-ca.pem"),
            "api_url": url,
            "api_cidr": self.decisions.api_cidr,
            "autoscaler": format!("{}:{AUTOSCALER_PORT}", url.host),
        });
        let parts = include_str!("jeroboam.toml").split('@').zip([false, true].into_iter().cycle());
        parts
            .map(|(part, is_name)| if is_name { values[part].to_string() } else { part.to_owned() })
            .collect()
    }

    fn kolla_fragment(&self) -> String {
        let members = json!(self.decisions.members);
        let url = &self.decisions.api_url;
        let front = url.port.unwrap_or(443);
        let back = url.member_port();
        let fragment = include_str!("../../../../deploy/ansible/kolla/jeroboam.cfg");
        format!(
            "{{% set jeroboam_members = {members} %}}\n{{% set jeroboam_port, jeroboam_member_port = \
             {front}, {back} %}}\n{fragment}"
        )
    }
}
