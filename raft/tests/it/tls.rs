use std::{sync::Arc, time::Duration};

use model::MemberId;
use raft::{Consistency, PeerTls, tls::certificate_name};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use storage::Store;
use tokio::time::Instant;
use uuid::Uuid;

use crate::cluster::{CertificateIssuer, Cluster, create, done, fresh_name, get, settings, soon};

fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn issue(authority: &CertifiedIssuer<'static, KeyPair>, cluster: Uuid, member: MemberId) -> PeerTls {
    let key = KeyPair::generate().unwrap();
    let params = CertificateParams::new(vec![certificate_name(cluster, member)]).unwrap();
    let certificate = params.signed_by(&key, authority).unwrap();
    PeerTls::from_pem(
        authority.pem().as_bytes(),
        certificate.pem().as_bytes(),
        key.serialize_pem().as_bytes(),
    )
    .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_with_certificates_work_and_others_are_kept_out() {
    let ca = Arc::new(authority());
    let from = ca.clone();
    let issuer: CertificateIssuer = Arc::new(move |cluster, member| issue(&from, cluster, member));
    let mut cluster = Cluster::of_one(settings(), Some(issuer)).await;
    let id = cluster.add_learner().await;
    cluster.any().promote(MemberId(id), soon()).await.unwrap();
    let name = fresh_name();
    done(cluster.handle(id).write(create(&name, 1), soon()).await.unwrap());
    assert_eq!(get(&cluster.handle(1), &name, Consistency::Linearizable).await, Some(1));

    // A valid token is not enough with no certificate, or with that of another member, CA or Raft group.
    let stranger = authority();
    let wrong: [Option<PeerTls>; 4] = [
        Some(issue(&ca, cluster.id, MemberId(1))),
        Some(issue(&stranger, cluster.id, MemberId(3))),
        Some(issue(&ca, Uuid::from_u128(5), MemberId(3))),
        None,
    ];
    let token = cluster.any().create_token(Duration::from_secs(60), soon()).await.unwrap();
    assert_eq!(token.member, MemberId(3));
    for (number, tls) in wrong.into_iter().enumerate() {
        let directory = cluster.directory(100 + u64::try_from(number).unwrap());
        let store = Store::create_in(&directory, cluster.id, 3).await.unwrap();
        cluster.peers.remove(&3);
        let mut boot = cluster.boot(3, store);
        boot.tls = tls;
        let refused =
            raft::join(boot, &token, Instant::now() + Duration::from_millis(1_500)).await.unwrap_err();
        assert!(refused.retryable(), "{number}: {refused}");
        assert_eq!(cluster.any().status().learners.len(), 0, "{number}");
    }
    cluster.peers.remove(&3);
    // A deadline that passes before the first response says nothing about the token.
    let store = Store::create_in(&cluster.directory(200), cluster.id, 3).await.unwrap();
    let mut boot = cluster.boot(3, store);
    boot.tls = None;
    let late = raft::join(boot, &token, Instant::now()).await.unwrap_err();
    assert!(late.retryable(), "{late}");
    cluster.peers.remove(&3);
    // The member at this address is not the one that the token expects. Its certificate says which one it is.
    let mut token = token;
    token.contacts = vec![(MemberId(1), cluster.peers[&id].clone())];
    cluster.join(&token).await.unwrap();
    assert_eq!(get(&cluster.handle(3), &name, Consistency::Linearizable).await, Some(1));
}

#[test]
fn replaced_certificate_applies_to_every_clone() {
    let ca = authority();
    let cluster = Uuid::from_u128(5);
    let used = issue(&ca, cluster, MemberId(1));
    let clone = used.clone();
    let before = format!("{used:?}");
    used.replace(&issue(&ca, cluster, MemberId(1)));
    assert_ne!(format!("{clone:?}"), before);
    assert_eq!(format!("{clone:?}"), format!("{used:?}"));
}
