//! A client for one cluster, with the owner's certificate.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use certificates::CertificateAuthority;
use drivers_cloud::{addresses, node_labels};
use drivers_core::{Access, DesiredCluster, Error, Identity, ObservedNode, limit, untrusted::select::Fields};
use drivers_engines::kubernetes::{
    Client,
    client::{Payload, with_timeout},
    etcd::{Etcd, Members, Messages},
    list::list_all,
    observe,
};
use http::Method;
use serde_json::{Value, json};

use crate::{
    base::{errors::require, settings::Settings},
    records::{
        describe, keys,
        keys::{ETCD_CERTIFICATE, ETCD_KEY},
        slot::Slot,
        state::State,
    },
};
/// The lifetime of the owner's certificates.
const LIFETIME: Duration = Duration::from_secs(3600);

pub(crate) struct Api<'a> {
    pub desired: &'a DesiredCluster,
    pub client: Client,
}

impl<'a> Api<'a> {
    /// Fails if the members must not connect to the cluster's address.
    pub(crate) async fn new(
        settings: &Settings,
        desired: &'a DesiredCluster,
        state: &State,
    ) -> Result<Self, Error> {
        let provisioned = require(describe::provisioned(desired, state))?;
        addresses::check("cluster", &provisioned, &settings.cloud.api_cidr)?;
        let address = require(provisioned.api_address)?;
        let store = desired.ledger.store()?;
        let access = desired.authorities.clone().renewing(true).access(store.wall_ms(), LIFETIME).await?;
        Ok(Self { desired, client: Client::new(&address, access)?.through(store.tunnel(desired.id).await?) })
    }

    /// Returns the version of an API server.
    pub(crate) async fn version(&self) -> Result<String, Error> {
        let found = with_timeout(
            limit::LOOK,
            "tell its version",
            self.client.object(Method::GET, "/version", &Payload::Nothing),
        )
        .await?;
        Ok(found["gitVersion"].as_str().unwrap_or_default().chars().take(64).collect())
    }

    /// Reads an object, if it exists.
    pub(crate) async fn get(&self, path: &str) -> Result<Option<Value>, Error> {
        with_timeout(limit::LOOK, "return an object", self.client.get(path)).await
    }

    /// Makes a change. An admission webhook may take longer than a read.
    pub(crate) async fn send(&self, method: Method, path: &str, body: &Payload) -> Result<(), Error> {
        with_timeout(limit::CHANGE, "change an object", self.client.bytes(method, path, body)).await.map(drop)
    }

    /// Writes a Secret that the masters watch.
    pub(crate) async fn write_secret(&self, name: &str, key: &str, value: &str) -> Result<(), Error> {
        // Even a write that changes nothing needs the user's admission webhooks.
        let stored = self.get(&format!("/api/v1/namespaces/kube-system/secrets/{name}")).await?;
        if stored.is_some_and(|stored| stored["data"][key] == STANDARD.encode(value)) {
            return Ok(());
        }
        let secret = Payload::Apply(json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name},
            "stringData": {key: value},
        }));
        let path = format!("/api/v1/namespaces/kube-system/secrets/{name}?fieldManager=jeroboam&force=true");
        with_timeout(limit::LOOK, "store a Secret", self.client.bytes(Method::PATCH, &path, &secret))
            .await
            .map(drop)
    }

    /// Masters derive the certificate of etcd's CA from its key and this name (`derive_ca` in
    /// `boot/kubeadm-master.sh`).
    async fn etcd_access(&self) -> Result<Access, Error> {
        let keys = keys::read(self.desired).await?;
        let now_ms = self.desired.ledger.store()?.wall_ms();
        let failed = |error: certificates::Error| {
            Error::Refused(format!("cannot sign a certificate for etcd: {error}"))
        };
        let key = keys.get(ETCD_KEY).map_or("", String::as_str);
        let authority = match keys.get(ETCD_CERTIFICATE) {
            Some(certificate) => CertificateAuthority::from_pem(certificate, key),
            None => CertificateAuthority::with_key("etcd-ca", key, now_ms),
        };
        let authority = authority.map_err(failed)?;
        let client = certificates::Client {
            name: "jeroboam".to_owned(),
            organization: "jeroboam".to_owned(),
            now_ms,
            valid: LIFETIME,
        };
        let issued = authority.issue_client(&client).map_err(failed)?;
        let identity =
            Identity::Certificate { key: issued.key.pem().to_owned(), certificate: issued.certificate_pem };
        Ok(Access { authority: Some(authority.certificate_pem().to_owned()), identity })
    }

    /// Starts a snapshot on the first of `masters` that responds.
    pub(crate) async fn snapshot(&self, masters: &[String]) -> Result<Messages, Error> {
        let access = self.etcd_access().await?;
        let mut started = Err(Error::Refused("no master of the cluster has booted".to_owned()));
        for master in masters {
            started = Etcd { api: &self.client, master, access: &access }.snapshot().await;
            if started.is_ok() {
                break;
            }
        }
        started
    }

    pub(crate) async fn check_readiness(&self) -> Result<(), Error> {
        with_timeout(
            limit::LOOK,
            "tell whether it is ready",
            self.client.bytes(Method::GET, "/readyz", &Payload::Nothing),
        )
        .await
        .map(drop)
    }

    pub(crate) async fn nodes(&self) -> Result<Vec<KnownNode>, Error> {
        const FIELDS: Fields = Fields::new(&[
            &["metadata", "name", "labels", node_labels::GROUP, node_labels::ROLE, "spec", "providerID"],
            &["status", "conditions", "type", "addresses", "address"],
        ]);
        with_timeout(
            limit::LOOK,
            "list the nodes",
            list_all(&self.client, "/api/v1/nodes?", FIELDS, |node| Some(KnownNode::of(node))),
        )
        .await
    }

    pub(crate) async fn etcd_members(&self, master: String) -> Result<Members, Error> {
        let etcd = Etcd { api: &self.client, master: &master, access: &self.etcd_access().await? };
        with_timeout(limit::LOOK, "list etcd's members", async { Ok(etcd.members().await?) }).await
    }

    /// Asks the etcd member of `master` to remove those at `addresses`.
    pub(crate) async fn remove_etcd_members(&self, master: &str, addresses: &[String]) -> Result<(), Error> {
        Etcd { api: &self.client, master, access: &self.etcd_access().await? }.remove_members(addresses).await
    }
}

/// A Node object.
pub(crate) struct KnownNode {
    pub name: String,
    pub address: Option<String>,
    pub is_ready: bool,
    /// Ends in the server's ID, if the cluster has a cloud controller.
    pub provider: String,
    pub group: Option<String>,
    pub role: Option<String>,
}

impl KnownNode {
    fn of(node: &Value) -> Self {
        let ObservedNode { name, address, ready, .. } = observe::node(node);
        let label = |key| {
            node["metadata"]["labels"][key]
                .as_str()
                .filter(|text| node_labels::is_valid_name(text))
                .map(str::to_owned)
        };
        let provider = node["spec"]["providerID"].as_str().unwrap_or_default().to_owned();
        Self {
            name,
            address,
            is_ready: ready,
            provider,
            group: label(node_labels::GROUP),
            role: label(node_labels::ROLE),
        }
    }

    /// A master's earlier server had the same name.
    pub(crate) fn is(&self, slot: &Slot) -> bool {
        self.name == slot.name() && (!slot.is_master() || self.address == slot.addresses.fixed)
    }
}
