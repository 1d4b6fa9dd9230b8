//! Calls the cloud with the credentials that the add-ons of the trial's cluster have.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_cloud::addresses;
use drivers_core::{Access, Identity, Trust, limit};
use drivers_engines::kubernetes::{Client, client::with_timeout};
use drivers_openstack::Settings;
use openstack_client::{Collection, Credentials, Error, Scope, Session};
use serde_json::Value;

use super::{Finding, keystone::password_expiry, trial::CHECK};
use crate::{base::error::one_line, tools::import::printable};

/// The Secrets of the built-in add-ons that call the cloud.
const SECRETS: [&str; 2] = ["cloud-controller-cloud-config", "cinder-csi-cloud-config"];

/// `session` gives the cloud's address, region and CAs.
pub(super) async fn check(settings: &Settings, session: &Session, kubeconfig: &Value) -> Vec<Finding> {
    let trust = match read_trust(settings, kubeconfig).await {
        Ok(Some(trust)) => trust,
        Ok(None) => {
            return vec![Finding::note(
                CHECK,
                "the cluster has no add-on that calls the cloud, so its Services get no load balancers, and its \
                 claims no volumes",
                "give the template the labels cloud_provider_enabled and cinder_csi_enabled",
            )];
        }
        Err(error) => {
            let found = format!("failed to read the cluster's trust: {}", one_line(&error));
            return vec![Finding::fail(
                CHECK,
                printable(&found),
                "check that this host reaches the cluster's API",
            )];
        }
    };
    let trustee = session.with_credentials(trust.credentials());
    // The token of a trust may describe its trustor, so the trustee also logs in as itself.
    let itself = session.with_credentials(unscoped(trust.credentials()));
    let granted = match trustee.granted().await.and(itself.granted().await) {
        Ok(granted) => granted,
        Err(error) => {
            let found = format!("the cluster's trustee cannot log in: {error}");
            return vec![Finding::fail(CHECK, found, "find the cause in Keystone's log")];
        }
    };
    let mut findings = Vec::new();
    if let Some(date) = password_expiry(&itself, &granted.token).await {
        let found = format!("the password of the cluster's trustee expires at {date}");
        findings.push(Finding::fail(
            CHECK,
            found,
            "let the trustees' administrator set users' options in Keystone",
        ));
    }
    for collection in [Collection::SERVERS, Collection::PORTS, Collection::VOLUMES, Collection::BALANCERS] {
        findings.extend(try_service(&trustee, collection).await);
    }
    findings
}

fn unscoped(credentials: Credentials) -> Credentials {
    match credentials {
        Credentials::Password { user, password, .. } => {
            Credentials::Password { user, password, scope: Scope::None }
        }
        other => other,
    }
}

/// `None` if the cloud lacks the service.
async fn try_service(trustee: &Session, collection: Collection) -> Option<Finding> {
    let service = collection.target.name;
    // The project may be large, and only the permission matters.
    let error = match collection.list(trustee, &[("name", "jeroboam-trial")]).await {
        Ok(_) => return Some(Finding::good(CHECK, format!("{service} accepts the cluster's trust"))),
        Err(Error::NoEndpoint { .. }) => return None,
        Err(error) => error,
    };
    let cure = if error.status() == Some(403) {
        "add the role that its policy demands to keystone.optional_trust_roles, and give it to the driver's \
         user and to the tenants"
    } else {
        "check that service's log"
    };
    Some(Finding::fail(CHECK, printable(&format!("a call with the cluster's trust failed: {error}")), cure))
}

fn decode(document: &Value, pointer: &str) -> Result<String> {
    let encoded =
        document.pointer(pointer).and_then(Value::as_str).with_context(|| format!("{pointer} is missing"))?;
    Ok(String::from_utf8(STANDARD.decode(encoded)?)?)
}

async fn read_trust(settings: &Settings, kubeconfig: &Value) -> Result<Option<Trust>> {
    let address =
        kubeconfig.pointer("/clusters/0/cluster/server").and_then(Value::as_str).unwrap_or_default();
    addresses::check_api("cluster", address, &settings.cloud.api_cidr)?;
    let identity = Identity::Certificate {
        key: decode(kubeconfig, "/users/0/user/client-key-data")?,
        certificate: decode(kubeconfig, "/users/0/user/client-certificate-data")?,
    };
    let authority = Some(decode(kubeconfig, "/clusters/0/cluster/certificate-authority-data")?);
    let client = Client::new(address, Access { authority, identity })?;
    for name in SECRETS {
        let path = format!("/api/v1/namespaces/kube-system/secrets/{name}");
        if let Some(secret) = with_timeout(limit::LOOK, "read a Secret", client.get(&path)).await? {
            return parse(&decode(&secret, "/data/cloud.conf")?).map(Some);
        }
    }
    Ok(None)
}

fn parse(cloud_conf: &str) -> Result<Trust> {
    let values = BTreeMap::from_iter(cloud_conf.lines().filter_map(|line| line.split_once('=')));
    let value = |key: &str| {
        values.get(key).map(|value| (*value).to_owned()).with_context(|| format!("{key} is missing"))
    };
    Ok(Trust {
        auth_url: value("auth-url")?,
        trustee_user_id: value("user-id")?,
        trustee_password: value("password")?,
        trust_id: value("trust-id")?,
    })
}
