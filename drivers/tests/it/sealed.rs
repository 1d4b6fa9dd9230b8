//! What a cluster keeps secret, sealed as the conductor hands it over. The unit tests of `heat` name this file by its path.

use certificates::Authority;
use model::{
    id::ClusterId,
    safe::{self, Purpose, Safe, Sealed},
};
use secrets::Keeper;

/// The safe of a cluster with its authority and the one that a rotation would bring, and the key that opens them.
pub(crate) fn turning(cluster: ClusterId) -> (Safe, Keeper) {
    let keeper = Keeper::read(Keeper::generate().unwrap().text().unwrap()).unwrap();
    let (key, wrapped) = keeper.new_data_key("", *cluster.bytes()).unwrap();
    let authority = || {
        let made = Authority::new(&format!("kubernetes authority {cluster}"), 1_800_000_000_000).unwrap();
        safe::Authority {
            purpose: Purpose::Cluster.into(),
            certificate: made.certificate_pem().to_owned(),
            key: Sealed { bytes: key.seal(&Purpose::Cluster.field(), &made.key().pem().to_owned().into()).unwrap() },
        }
    };
    let data_key = safe::DataKey { wrapped_by: wrapped.by, key: Sealed { bytes: wrapped.bytes } };
    (Safe { cluster, data_key, authorities: vec![authority()], coming: vec![authority()], ..Safe::default() }, keeper)
}
