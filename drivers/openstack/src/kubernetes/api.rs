//! A client for one cluster, with the owner's certificate.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use certificates::CertificateAuthority;
use drivers_cloud::{addresses, node_labels};
use drivers_core::{Access, DesiredCluster, Error, Identity, ObservedNode, limit, untrusted::select::Fields};
use drivers_engines::kubernetes::{
    Client,
    client::{Payload, with_timeout},
    etcd::{Alarm, Etcd, Members, Messages, Status},
    lenient,
    list::list_all,
    observe, system,
};
use http::Method;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::objects::{Node, Secret, Version};
use crate::{
    base::{errors::require, settings::Settings},
    records::{describe, key_sets::KeySet, keys, slot::Slot, state::State},
};

/// The lifetime of the owner's certificates.
const LIFETIME: Duration = Duration::from_secs(3600);

/// The client keeps only the text of rustls's error. All CAs of one cluster have the same name, so another one
/// shows as a bad signature.
pub(crate) fn is_of_unknown_ca(error: &Error) -> bool {
    const CAUSES: [&str; 2] = ["certificate: BadSignature", "certificate: UnknownIssuer"];
    let text = error.to_string();
    CAUSES.iter().any(|cause| text.contains(cause))
}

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
        // The masters' certificates have the fixed address, but a new floating IP only after its renewal.
        let server_name =
            state.head.renewal.and(state.endpoint()).and_then(|endpoint| endpoint.fixed.clone());
        let client = Client::new(&address, access)?.verifying(server_name);
        let tunnel = store.tunnel(desired.id).await?;
        Ok(Self { desired, client: client.through(tunnel) })
    }

    /// Whether the API responds, but with the certificate of a CA that the records lack.
    pub(crate) async fn has_unknown_ca(&self) -> bool {
        self.check_readiness().await.is_err_and(|error| is_of_unknown_ca(&error))
    }

    /// Whether a master's etcd responds, but with the certificate of a CA that the records lack.
    pub(crate) async fn has_unknown_etcd_ca(&self, master: &str) -> bool {
        self.etcd_status(master).await.is_err_and(|error| is_of_unknown_ca(&error))
    }

    /// Returns the version of an API server.
    pub(crate) async fn version(&self) -> Result<String, Error> {
        let call = self.client.object(Method::GET, "/version", &Payload::Nothing);
        let response = with_timeout(limit::LOOK, "tell its version", call).await?;
        let version: Version = lenient::read(&response);
        Ok(version.git_version.chars().take(64).collect())
    }

    /// Reads an object, if it exists.
    pub(crate) async fn get(&self, path: &str) -> Result<Option<Value>, Error> {
        with_timeout(limit::LOOK, "return an object", self.client.get(path)).await
    }

    /// Like [`Self::get`], for one of the [`objects`](super::objects).
    pub(crate) async fn read<T: DeserializeOwned + Default>(&self, path: &str) -> Result<Option<T>, Error> {
        let object = self.get(path).await?;
        Ok(object.as_ref().map(lenient::read))
    }

    /// Makes a change. An admission webhook may take longer than a read.
    pub(crate) async fn send(&self, method: Method, path: &str, body: &Payload) -> Result<(), Error> {
        with_timeout(limit::CHANGE, "change an object", self.client.bytes(method, path, body)).await?;
        Ok(())
    }

    /// Writes a Secret that the masters watch.
    pub(crate) async fn write_secret(&self, name: &str, key: &str, value: &str) -> Result<(), Error> {
        let path = format!("/api/v1/namespaces/kube-system/secrets/{name}");
        // Even a write that changes nothing needs the user's admission webhooks.
        if let Some(stored) = self.read::<Secret>(&path).await?
            && stored.data.get(key) == Some(&STANDARD.encode(value))
        {
            return Ok(());
        }
        let secret = Payload::Apply(json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name},
            "stringData": {key: value},
        }));
        let path = format!("{path}?fieldManager=jeroboam&force=true");
        with_timeout(limit::LOOK, "store a Secret", self.client.bytes(Method::PATCH, &path, &secret)).await?;
        Ok(())
    }

    /// Masters derive the certificate of etcd's CA from its key and this name (`derive_ca` in
    /// `drivers/boot/src/kubeadm-master.sh`).
    async fn etcd_access(&self) -> Result<Access, Error> {
        let sets = keys::sets(self.desired).await?;
        let now_ms = self.desired.ledger.store()?.wall_ms();
        let failed = |error: certificates::Error| {
            Error::Refused(format!("cannot sign a certificate for etcd: {error}"))
        };
        let authority_of = |set: &KeySet| match &set.etcd_certificate {
            Some(certificate) => CertificateAuthority::from_pem(certificate, &set.etcd_key),
            None => CertificateAuthority::with_key("etcd-ca", &set.etcd_key, now_ms),
        };
        let authority = authority_of(&sets.current).map_err(failed)?;
        let mut trusted = vec![authority.certificate_pem().to_owned()];
        for set in sets.accepted() {
            trusted.push(authority_of(set).map_err(failed)?.certificate_pem().to_owned());
        }
        let client = certificates::Client {
            name: "jeroboam".to_owned(),
            organization: "jeroboam".to_owned(),
            now_ms,
            valid: LIFETIME,
        };
        let issued = authority.issue_client(&client).map_err(failed)?;
        let identity =
            Identity::Certificate { key: issued.key.pem().to_owned(), certificate: issued.certificate_pem };
        Ok(Access { authority: Some(trusted.join("\n")), identity })
    }

    /// Starts a snapshot on the first of `masters` that responds.
    pub(crate) async fn snapshot(&self, masters: &[String]) -> Result<Messages, Error> {
        let access = self.etcd_access().await?;
        let mut last_error = Error::Refused("no master of the cluster has booted".to_owned());
        for master in masters {
            let etcd = Etcd { api: &self.client, master, access: &access };
            match etcd.snapshot().await {
                Ok(messages) => return Ok(messages),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    pub(crate) async fn check_readiness(&self) -> Result<(), Error> {
        let call = self.client.bytes(Method::GET, "/readyz", &Payload::Nothing);
        with_timeout(limit::LOOK, "tell whether it is ready", call).await?;
        Ok(())
    }

    pub(crate) async fn nodes(&self) -> Result<Vec<KnownNode>, Error> {
        const FIELDS: Fields = Fields::new(&[
            &["metadata", "name", "labels", node_labels::GROUP, node_labels::ROLE, "spec", "providerID"],
            &["status", "conditions", "type", "addresses", "address"],
        ]);
        let call = list_all(&self.client, "/api/v1/nodes?", FIELDS, |node| Some(KnownNode::of(node)));
        with_timeout(limit::LOOK, "list the nodes", call).await
    }

    pub(crate) async fn etcd_members(&self, master: String) -> Result<Members, Error> {
        let access = self.etcd_access().await?;
        let etcd = Etcd { api: &self.client, master: &master, access: &access };
        with_timeout(limit::LOOK, "list etcd's members", async { Ok(etcd.members().await?) }).await
    }

    pub(crate) async fn etcd_status(&self, master: &str) -> Result<Status, Error> {
        let access = self.etcd_access().await?;
        let etcd = Etcd { api: &self.client, master, access: &access };
        with_timeout(limit::LOOK, "return etcd's status", async { Ok(etcd.status().await?) }).await
    }

    pub(crate) async fn etcd_alarms(&self, master: &str) -> Result<Vec<Alarm>, Error> {
        Etcd { api: &self.client, master, access: &self.etcd_access().await? }.alarms().await
    }

    pub(crate) async fn clear_etcd_alarm(&self, master: &str, alarm: &Alarm) -> Result<(), Error> {
        let access = self.etcd_access().await?;
        Etcd { api: &self.client, master, access: &access }.clear_space_alarm(alarm.member).await
    }

    pub(crate) async fn compact_etcd(&self, master: &str, revision: u64) -> Result<(), Error> {
        Etcd { api: &self.client, master, access: &self.etcd_access().await? }.compact(revision).await
    }

    pub(crate) async fn defragment_etcd(&self, master: &str) -> Result<(), Error> {
        Etcd { api: &self.client, master, access: &self.etcd_access().await? }.defragment().await
    }

    pub(crate) async fn has_dns(&self) -> Result<bool, Error> {
        with_timeout(limit::LOOK, "list the endpoints of DNS", system::has_dns(&self.client)).await
    }

    pub(crate) async fn have_writes_stalled(&self) -> Result<bool, Error> {
        with_timeout(limit::LOOK, "return a Lease", system::have_writes_stalled(&self.client)).await
    }

    /// Asks the etcd member of `master` to remove those at `addresses`.
    pub(crate) async fn remove_etcd_members(&self, master: &str, addresses: &[String]) -> Result<(), Error> {
        let access = self.etcd_access().await?;
        let etcd = Etcd { api: &self.client, master, access: &access };
        etcd.remove_members(addresses).await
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
    fn of(object: &Value) -> Self {
        let ObservedNode { name, address, ready, .. } = observe::node(object);
        let Node { metadata, spec, .. } = lenient::read(object);
        let label = |key| metadata.label(key).filter(|text| node_labels::is_valid_name(text));
        Self {
            name,
            address,
            is_ready: ready,
            provider: spec.provider_id,
            group: label(node_labels::GROUP).map(str::to_owned),
            role: label(node_labels::ROLE).map(str::to_owned),
        }
    }

    /// A master's earlier server had the same name.
    pub(crate) fn is(&self, slot: &Slot) -> bool {
        self.name == slot.name() && (!slot.is_master() || self.address == slot.addresses.fixed)
    }
}
