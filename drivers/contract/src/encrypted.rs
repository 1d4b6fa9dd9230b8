//! Encrypted cluster secrets, as the conductor passes them to drivers.
#![expect(clippy::unwrap_used, reason = "a fixture of tests")]

use certificates::CertificateAuthority;
use model::{
    cluster_secrets::{self, ClusterSecrets, Encrypted, Purpose},
    id::ClusterId,
};
use secrets::Keyring;

/// Returns a cluster's secrets with the current and the pending CA, and the keyring that decrypts them.
pub fn turning(cluster: ClusterId) -> (ClusterSecrets, Keyring) {
    let keyring = Keyring::read(Keyring::generate().unwrap().text().unwrap()).unwrap();
    let (key, wrapped) = keyring.new_data_key("", *cluster.bytes()).unwrap();
    let authority = || {
        let made =
            CertificateAuthority::new(&format!("kubernetes authority {cluster}"), 1_800_000_000_000).unwrap();
        cluster_secrets::CertificateAuthority {
            purpose: Purpose::Cluster.into(),
            certificate: made.certificate_pem().to_owned(),
            key: Encrypted {
                bytes: key.encrypt(&Purpose::Cluster.field(), &made.key().pem().to_owned().into()).unwrap(),
            },
        }
    };
    let data_key =
        cluster_secrets::DataKey { wrapped_by: wrapped.by, key: Encrypted { bytes: wrapped.bytes } };
    (
        ClusterSecrets {
            cluster,
            data_key,
            authorities: vec![authority()],
            coming: vec![authority()],
            ..ClusterSecrets::default()
        },
        keyring,
    )
}
