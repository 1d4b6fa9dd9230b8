//! The buckets for snapshots and backups, in a cloud that has an object store.
//!
//! Swift and Ceph's gateway both accept Keystone's EC2 credentials for S3. Swift's S3 API is optional, and the
//! catalog does not tell, so the members' configuration names a bucket only after a write has worked.

use openstack_client::Secret;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::{Run, choices::CONFIGURATION, identity::Account, usage};
use crate::{
    Error,
    base::{config, error::one_line},
    server::backup::Bucket,
};

const SECRET_KEY: &str = "etc/s3.secret";
/// Swift's default, and that of the members. Ceph accepts any.
const REGION: &str = "us-east-1";
/// The lines of `jeroboam.toml` that the settings replace.
const SNAPSHOT_EXAMPLE: &str = "#snapshot_store = \"https://s3.example.org/snapshots\"";
const BACKUP_EXAMPLE: &str = "#s3_bucket = \"https://s3.example.org/backups\"";

/// The two buckets of an installation.
pub(super) struct Store {
    /// Without a final slash.
    endpoint: String,
    /// Ends the buckets' names, because Ceph has one namespace for all projects.
    suffix: String,
    access_key: String,
    has_cloud_ca: bool,
}

/// Returns the URL of the S3 API beside a Swift endpoint, which ends in `/v1` and perhaps an account.
pub(super) fn s3_beside_swift(url: &str) -> String {
    let with_slash = format!("{url}/");
    let base = with_slash.split_once("/v1/").map_or(url, |(base, _)| base);
    let (scheme, rest) = base.split_once("://").unwrap_or_default();
    format!("{scheme}://{}", rest.strip_suffix("/swift").unwrap_or(rest))
}

impl Store {
    fn bucket(&self, purpose: &str) -> String {
        format!("jeroboam-{purpose}-{}", self.suffix)
    }

    /// Puts the buckets into the text of a new configuration.
    pub(super) fn configure(&self, configuration: &str) -> String {
        let settings = |key: &str, purpose: &str| {
            let url = json!(format!("{}/{}", self.endpoint, self.bucket(purpose)));
            let access_key = json!(self.access_key);
            format!(
                "{key} = {url}\ns3_access_key = {access_key}\ns3_secret_key_file = \"/etc/jeroboam/s3.secret\""
            )
        };
        let mut backups = settings("s3_bucket", "backups");
        if self.has_cloud_ca {
            backups.push_str("\ns3_ca_file = \"/etc/jeroboam/cloud-ca.pem\"");
        }
        let with_snapshots =
            configuration.replace(SNAPSHOT_EXAMPLE, &settings("snapshot_store", "snapshots"));
        with_snapshots.replace(BACKUP_EXAMPLE, &backups)
    }
}

impl Run<'_> {
    /// Creates the buckets of a new installation. Returns `None` if the cloud has no store that works.
    pub(super) async fn provide_store(&self, account: &Account) -> Result<Option<Store>, Error> {
        // The setup rewrites no configuration, so nothing would use the buckets.
        let Some(endpoint) = self.survey.s3_url.clone().filter(|_| !self.has(CONFIGURATION)) else {
            return Ok(None);
        };
        self.write_new(SECRET_KEY, super::new_password).await?;
        // Only a plan lacks the file.
        let secret_key = if self.has(SECRET_KEY) { self.password(SECRET_KEY)? } else { String::new() };
        let store = Store {
            endpoint,
            suffix: short_digest(account.user.id.as_deref().unwrap_or_default(), 6),
            // It follows from the secret, so a run that has lost that file never meets its former credential.
            access_key: short_digest(&secret_key, 16),
            has_cloud_ca: self.setup.cloud_authorities.is_some(),
        };
        self.provide_credential(account, &store.access_key, &secret_key).await?;
        let action = format!("create the buckets for snapshots and backups at {}", store.endpoint);
        if !self.is_plan
            && let Err(error) = self.create_buckets(&store, &secret_key).await
        {
            self.report.borrow_mut().warnings.push(format!(
                "failed to {action}: {}; the store may lack the S3 API, or refuse the role member",
                one_line(&error)
            ));
            return Ok(None);
        }
        self.report.borrow_mut().actions.push(action);
        Ok(Some(store))
    }

    async fn provide_credential(&self, account: &Account, access: &str, secret: &str) -> Result<(), Error> {
        let Account { user, project } = account;
        if let Some(id) = &user.id {
            let existing = self.list("credential", &[("user_id", id), ("type", "ec2")]).await?;
            if existing.iter().any(|credential| credential.blob.contains(access)) {
                return Ok(());
            }
        }
        let blob = json!({"access": access, "secret": secret}).to_string();
        let fields = json!({"type": "ec2", "user_id": user.id, "project_id": project.id, "blob": blob});
        let action = format!("create an S3 key for {} in the project {}", user.name, project.name);
        self.act(action, self.create("credential", fields)).await.map(drop)
    }

    async fn create_buckets(&self, store: &Store, secret_key: &str) -> anyhow::Result<()> {
        for purpose in ["snapshots", "backups"] {
            let bucket = config::Bucket {
                endpoint: format!("{}/", store.endpoint),
                name: store.bucket(purpose),
                region: REGION.to_owned(),
                access_key: store.access_key.clone(),
                secret_key: Secret::new(secret_key.to_owned()),
            };
            let settings = config::BackupBucket { bucket, authorities: self.setup.cloud_authorities.clone() };
            Bucket::open(&settings).map_err(usage)?.create().await?;
        }
        Ok(())
    }
}

/// Returns the first bytes of a text's SHA-256, in hexadecimal.
fn short_digest(text: &str, bytes: usize) -> String {
    Sha256::digest(text).iter().take(bytes).map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_s3_api_is_at_the_root_of_swift_and_of_ceph() {
        for (swift, s3) in [
            ("https://swift:8080/v1/AUTH_7", "https://swift:8080"),
            ("http://swift/v1/AUTH_7", "http://swift"),
            ("https://ceph.example/swift/v1", "https://ceph.example"),
            ("https://ceph.example/swift/v1/AUTH_7", "https://ceph.example"),
            ("https://cloud.example/objects/v1/AUTH_7", "https://cloud.example/objects"),
            ("https://v1.example:8080", "https://v1.example:8080"),
        ] {
            assert_eq!(super::s3_beside_swift(swift), s3);
        }
    }
}
