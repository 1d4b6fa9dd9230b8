//! A cluster's trust is created with the caller's token, which is stored encrypted.

use std::sync::Arc;

use model::{
    cluster_secrets::{
        self,
        trust::{PASSWORD, TOKEN},
    },
    id::ClusterId,
    operation::{self, Operation},
};
use raft::Consistency;
use secrets::Wrapped;
use storage::{Disk, RocksDisk, SimDisk};

use crate::{
    clusters::{complete, racks},
    secret_leaks::holding,
    server::{Server, keyring, soon},
};

/// A member with trusts enabled and a cluster `r` created by `colleague`. The cluster has no owner, so its
/// operations wait.
async fn begun(disk: Arc<dyn Disk>) -> Server {
    let server =
        Server::start_on(disk, |settings| (settings.trusts, settings.catalog) = (true, CATALOG)).await;
    racks(&server).await;
    server
        .post("/v1/clusters", r#"{"name":"r","cluster_template_id":"racks"}"#)
        .as_("colleague")
        .send()
        .await
        .is(202);
    server
}

/// Returns a cluster's last operation and its trustor's token.
async fn last(server: &Server, name: &str) -> (Operation, Option<String>) {
    let shown = server.get(&format!("/v1/clusters/{name}")).send().await.is(200).json();
    let id: ClusterId = shown["uuid"].as_str().unwrap().parse().unwrap();
    let reading = server.handle.read(Consistency::Linearizable, soon()).await.unwrap();
    let last = operation::query::of_cluster(&*reading.view, id, usize::MAX).unwrap().pop().unwrap();
    let cluster_secrets = cluster_secrets::query::of(&*reading.view, id).unwrap().unwrap();
    let wrapped = Wrapped {
        by: cluster_secrets.data_key.wrapped_by.clone(),
        bytes: cluster_secrets.data_key.key.bytes.clone(),
    };
    let key = keyring().data_key(*id.bytes(), &wrapped).unwrap();
    let token = last.trustor.as_ref().map(|trustor| {
        assert!(key.decrypt(PASSWORD, &trustor.password.bytes).unwrap().bytes().len() > 30);
        key.decrypt(TOKEN, &trustor.token.bytes).unwrap().text().unwrap().to_owned()
    });
    (last, token)
}

#[tokio::test]
async fn caller_delegates_the_trust_and_a_project_member_the_next() {
    let server = begun(SimDisk::new(1).attach()).await;
    let (create, token) = last(&server, "r").await;
    assert_eq!(token.as_deref(), Some("colleague"));
    let path = format!("/v1/operations/{}", create.id);
    server.ask("POST", &format!("{path}/cancel")).send().await.is(200);
    // A user of another project cannot delegate a trust to it, not even an administrator.
    server.ask("POST", &format!("{path}/retry")).as_("chief").send().await.is(400);
    server.ask("POST", &format!("{path}/retry")).send().await.is(202);
    assert_eq!(last(&server, "r").await.1.as_deref(), Some("member"));
    complete(&server).await;
    server.ask("PATCH", "/v1/credentials/r").as_("colleague").at("1.12").send().await.is(202);
    assert_eq!(last(&server, "r").await.1.as_deref(), Some("colleague"));
}

#[tokio::test]
async fn cluster_outside_the_cloud_gets_no_trust() {
    let server = begun(SimDisk::new(1).attach()).await;
    server.post("/v1/clustertemplates", r#"{"name":"t","coe":"swarm","image_id":"i"}"#).send().await.is(201);
    server.post("/v1/clusters", r#"{"name":"l","cluster_template_id":"t"}"#).send().await.is(202);
    assert_eq!(last(&server, "l").await.1, None);
}

#[tokio::test]
async fn a_driver_that_does_not_ask_for_a_trust_gets_none() {
    let server = Server::start_with(|settings| settings.trusts = true).await;
    racks(&server).await;
    server.post("/v1/clusters", r#"{"name":"r","cluster_template_id":"racks"}"#).send().await.is(202);
    assert_eq!(last(&server, "r").await.1, None);
    complete(&server).await;
    server.ask("PATCH", "/v1/credentials/r").at("1.12").send().await.is(202);
    assert_eq!(last(&server, "r").await.1, None);
}

/// As in `canaries`, the ciphertext proves that the search works.
#[tokio::test]
async fn token_is_not_stored_in_any_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("data");
    let server = begun(RocksDisk::open(path.clone()).unwrap()).await;
    let encrypted = last(&server, "r").await.0.trustor.unwrap().token.bytes;
    server.post("/v1/jeroboam/snapshot", "").as_("admin").send().await.is(200);
    assert_eq!(holding(&path, &[b"colleague".to_vec()]), Vec::<String>::new());
    assert_ne!(holding(&path, &[encrypted]), Vec::<String>::new());
}

/// A driver that asks for a trust.
#[derive(Debug)]
struct GroupDriver;

impl model::driver::Capabilities for GroupDriver {
    fn name(&self) -> &'static str {
        "racks"
    }
    fn coes(&self) -> &'static [&'static str] {
        &model::defaults::COES
    }
    fn uses_trust(&self) -> bool {
        true
    }
    fn check_credential_rotation(&self, _has_trust: bool) -> Result<(), String> {
        Ok(())
    }
}

pub(crate) const CATALOG: &[&dyn model::driver::Capabilities] =
    &[&drivers_local::LocalCapabilities, &GroupDriver];
