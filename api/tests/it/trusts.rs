//! With what clusters are lent trusts: the token of who asks, which travels sealed.

use std::sync::Arc;

use model::{
    id::ClusterId,
    operation::{self, Operation},
    safe::{
        self,
        trust::{PASSWORD, TOKEN},
    },
};
use raft::Consistency;
use secrets::Wrapped;
use storage::{Disk, RocksDisk, SimDisk};

use crate::{
    canaries::holding,
    clusters::{complete, racks},
    server::{Server, keeper, soon},
};

/// A member that has trusts lent, with a cluster `r` in the cloud that `colleague` has asked for. Nobody owns it, so its operations wait.
async fn begun(disk: Arc<dyn Disk>) -> Server {
    let server = Server::start_on(disk, |settings| (settings.trusts, settings.catalog) = (true, CATALOG)).await;
    racks(&server).await;
    server.post("/v1/clusters", r#"{"name":"r","cluster_template_id":"racks"}"#).as_("colleague").send().await.is(202);
    server
}

/// The last operation of a cluster, and the token with which it is to lend a trust.
async fn last(server: &Server, name: &str) -> (Operation, Option<String>) {
    let shown = server.get(&format!("/v1/clusters/{name}")).send().await.is(200).json();
    let id: ClusterId = shown["uuid"].as_str().unwrap().parse().unwrap();
    let reading = server.handle.read(Consistency::Linearizable, soon()).await.unwrap();
    let last = operation::query::of_cluster(&*reading.view, id, usize::MAX).unwrap().pop().unwrap();
    let safe = safe::query::of(&*reading.view, id).unwrap().unwrap();
    let wrapped = Wrapped { by: safe.data_key.wrapped_by.clone(), bytes: safe.data_key.key.bytes.clone() };
    let key = keeper().data_key(*id.bytes(), &wrapped).unwrap();
    let token = last.lender.as_ref().map(|lender| {
        assert!(key.open(PASSWORD, &lender.password.bytes).unwrap().bytes().len() > 30);
        key.open(TOKEN, &lender.token.bytes).unwrap().text().unwrap().to_owned()
    });
    (last, token)
}

#[tokio::test]
async fn whoever_asks_lends_it_and_another_member_of_the_project_the_next_one() {
    let server = begun(SimDisk::new(1).attach()).await;
    let (create, token) = last(&server, "r").await;
    assert_eq!(token.as_deref(), Some("colleague"));
    let path = format!("/v1/operations/{}", create.id);
    server.ask("POST", &format!("{path}/cancel")).send().await.is(200);
    // Nobody of another project can lend it anything, an administrator neither.
    server.ask("POST", &format!("{path}/retry")).as_("chief").send().await.is(400);
    server.ask("POST", &format!("{path}/retry")).send().await.is(202);
    assert_eq!(last(&server, "r").await.1.as_deref(), Some("member"));
    complete(&server).await;
    server.ask("PATCH", "/v1/credentials/r").as_("colleague").at("1.12").send().await.is(202);
    assert_eq!(last(&server, "r").await.1.as_deref(), Some("colleague"));
}

#[tokio::test]
async fn what_runs_outside_of_the_cloud_is_lent_nothing() {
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

/// See `canaries`: what is sealed would be found.
#[tokio::test]
async fn the_token_lies_in_no_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("data");
    let server = begun(RocksDisk::open(path.clone()).unwrap()).await;
    let sealed = last(&server, "r").await.0.lender.unwrap().token.bytes;
    server.post("/v1/jeroboam/snapshot", "").as_("admin").send().await.is(200);
    assert_eq!(holding(&path, &[b"colleague".to_vec()]), Vec::<String>::new());
    assert_ne!(holding(&path, &[sealed]), Vec::<String>::new());
}

/// A driver that asks for a trust.
#[derive(Debug)]
struct Racks;

impl model::driver::Capabilities for Racks {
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

const CATALOG: &[&dyn model::driver::Capabilities] = &[&drivers::local::LocalCapabilities, &Racks];
