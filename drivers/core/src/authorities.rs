//! A cluster's CAs, which stay encrypted until a call needs one.
//!
//! If a provisioner uses them, nodes get certificates from them, masters get their keys, and clients of the
//! engine present a certificate from the [`Purpose::Cluster`] CA. Decrypted keys are zeroized on drop.
//!
//! During a rotation there is a current and a pending CA for each purpose, and both are trusted. The current
//! one signs until the provisioner has finished, because the endpoint accepts it that long (see
//! [`provision`](crate::provision)). Then the pending one signs.

use std::{fmt, sync::Arc, time::Duration};

use certificates::{CertificateAuthority, Client};
use model::cluster_secrets::{self, ClusterSecrets, Purpose};
use openstack_client::{KeyStore, Secret};
use secrets::Keyring;

use crate::{
    access::{Access, Identity},
    error::Error,
};

/// The common name in the owner's client certificate.
const NAME: &str = "jeroboam";

/// The organization in that certificate. Kubernetes grants this group all rights without any role binding;
/// Docker ignores it.
const ADMINISTRATORS: &str = "system:masters";

/// The encrypted CAs of a cluster, with the means to decrypt them. `Debug` is redacted.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Authorities(..)")]
pub struct CertificateAuthorities {
    cluster_secrets: Option<Arc<ClusterSecrets>>,
    keyring: Option<Keyring>,
    store: Option<Arc<KeyStore>>,
    rotated: bool,
    renews: bool,
}

impl CertificateAuthorities {
    /// Wraps a cluster's secrets and this member's keyring, if they exist. `rotated` means that a rotation
    /// has finished at the endpoint, but is not yet recorded as finished.
    pub fn new(cluster_secrets: Option<ClusterSecrets>, keyring: Option<Keyring>, rotated: bool) -> Self {
        Self { cluster_secrets: cluster_secrets.map(Arc::new), keyring, store: None, rotated, renews: false }
    }

    /// Sets the store that resolves references to CA keys in Barbican.
    #[must_use]
    pub fn with_key_store(self, store: Option<Arc<KeyStore>>) -> Self {
        Self { store, ..self }
    }

    /// Sets whether [`Self::access`] signs even with an expired CA, for nodes that have a [renewed
    /// certificate](Self::valid_at) of it.
    #[must_use]
    pub fn renewing(self, renews: bool) -> Self {
        Self { renews, ..self }
    }

    /// Returns the cluster CA that signs. If it has expired by `at_ms`, it gets a new certificate for the
    /// same name and key, under which all that it has signed is valid again. That lets nodes boot and follow
    /// a rotation.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub async fn valid_at(&self, at_ms: u64) -> Result<CertificateAuthority, Error> {
        let authority = self.open(Purpose::Cluster).await?;
        if authority.has_expired(at_ms) { renew(&authority, at_ms) } else { Ok(authority) }
    }

    /// Returns the current CAs only, without those of a pending rotation.
    #[must_use]
    pub fn in_use(&self) -> Self {
        let cluster_secrets = self.cluster_secrets.as_deref().map(|cluster_secrets| {
            Arc::new(ClusterSecrets { coming: Vec::new(), ..cluster_secrets.clone() })
        });
        Self { cluster_secrets, rotated: false, ..self.clone() }
    }

    /// Returns the one or two CA certificates that must be trusted now, as PEM.
    pub fn trusted(&self, purpose: Purpose) -> String {
        let all = self
            .cluster_secrets
            .iter()
            .flat_map(|cluster_secrets| cluster_secrets.authorities.iter().chain(&cluster_secrets.coming));
        let certificates = all
            .filter(|authority| authority.purpose() == purpose)
            .map(|authority| authority.certificate.as_str());
        certificates.collect::<Vec<_>>().join("\n")
    }

    /// Returns the certificate of the cluster's CA that currently signs; empty if it has none.
    pub fn signer_certificate(&self) -> &str {
        if self.rotated
            && let Some(coming) = self.coming_certificate(Purpose::Cluster)
        {
            return coming;
        }
        let Some(secrets) = &self.cluster_secrets else { return "" };
        let current = secrets.authorities.iter().find(|authority| authority.purpose() == Purpose::Cluster);
        current.map_or("", |authority| authority.certificate.as_str())
    }

    /// Decrypts the CA that currently signs.
    ///
    /// # Errors
    /// [`Error::Refused`] if the cluster has no CA or this member cannot decrypt it. Also fails if Barbican
    /// is unavailable.
    pub async fn open(&self, purpose: Purpose) -> Result<CertificateAuthority, Error> {
        if self.rotated
            && let Some(coming) = self.coming(purpose).await?
        {
            return Ok(coming);
        }
        let current = self.decrypt(|cluster_secrets| &cluster_secrets.authorities, purpose).await?;
        current.ok_or_else(no_ca)
    }

    /// Returns the pending CA's certificate, if a rotation is in progress. That needs neither the master key
    /// nor Barbican.
    pub fn coming_certificate(&self, purpose: Purpose) -> Option<&str> {
        let found =
            self.cluster_secrets.as_ref()?.coming.iter().find(|authority| authority.purpose() == purpose)?;
        Some(&found.certificate)
    }

    /// Decrypts the pending CA, if a rotation is in progress.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub async fn coming(&self, purpose: Purpose) -> Result<Option<CertificateAuthority>, Error> {
        self.decrypt(|cluster_secrets| &cluster_secrets.coming, purpose).await
    }

    async fn decrypt(
        &self,
        select: fn(&ClusterSecrets) -> &Vec<cluster_secrets::CertificateAuthority>,
        purpose: Purpose,
    ) -> Result<Option<CertificateAuthority>, Error> {
        let cluster_secrets = self.cluster_secrets.as_deref().ok_or_else(no_ca)?;
        let Some(found) = select(cluster_secrets).iter().find(|authority| authority.purpose() == purpose)
        else {
            return Ok(None);
        };
        let keyring = self.keyring.as_ref().ok_or_else(|| {
            let message =
                "cannot decrypt the cluster's CA: this member has no encryption key; set secrets.key_file";
            Error::Refused(message.to_owned())
        })?;
        let decrypt_error =
            |error: &dyn fmt::Display| Error::Refused(format!("cannot decrypt the cluster's CA: {error}"));
        let data_key = keyring
            .cluster_key(cluster_secrets.cluster, &cluster_secrets.data_key)
            .map_err(|error| decrypt_error(&error))?;
        let key =
            data_key.decrypt(&purpose.field(), &found.key.bytes).map_err(|error| decrypt_error(&error))?;
        let text = key.text().unwrap_or_default();
        let stored = KeyStore::resolve(self.store.as_deref(), text).await;
        let stored = stored.map_err(|error| {
            Error::from_openstack("cannot fetch the cluster's CA key from Barbican", &error)
        })?;
        let key_pem = stored.as_ref().map_or(text, Secret::expose);
        CertificateAuthority::from_pem(&found.certificate, key_pem)
            .map(Some)
            .map_err(|error| decrypt_error(&error))
    }

    /// Issues the owner's client certificate for the cluster's engine, with the lifetime `valid`. `now_ms` is
    /// wall-clock time.
    ///
    /// # Errors
    /// As [`Self::open`], or the CA has expired.
    pub async fn access(&self, now_ms: u64, valid: Duration) -> Result<Access, Error> {
        let client = Client { name: NAME.to_owned(), organization: ADMINISTRATORS.to_owned(), now_ms, valid };
        let signer =
            if self.renews { self.valid_at(now_ms).await } else { self.open(Purpose::Cluster).await };
        let issued = signer?.issue_client(&client);
        let issued =
            issued.map_err(|error| Error::Refused(format!("{error}; rotate the cluster's certificates")))?;
        let identity =
            Identity::Certificate { certificate: issued.certificate_pem, key: issued.key.pem().to_owned() };
        Ok(Access { authority: Some(self.trusted(Purpose::Cluster)), identity })
    }
}

/// Returns the CA with a certificate that is valid from `now_ms` on.
pub fn renew(authority: &CertificateAuthority, now_ms: u64) -> Result<CertificateAuthority, Error> {
    CertificateAuthority::with_key(authority.name(), authority.key().pem(), now_ms)
        .map_err(|error| Error::Refused(format!("cannot renew the cluster's CA: {error}")))
}

fn no_ca() -> Error {
    let message = "the cluster has no CA because it was created by a member without an encryption key; \
                   rotate its certificates to get one";
    Error::Refused(message.to_owned())
}

/// Compares the CAs and which of them signs; the keyring and the store are ignored.
impl PartialEq for CertificateAuthorities {
    fn eq(&self, other: &Self) -> bool {
        self.cluster_secrets == other.cluster_secrets && self.rotated == other.rotated
    }
}
