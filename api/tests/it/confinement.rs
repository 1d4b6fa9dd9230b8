//! A cluster's trust opens no other cluster.

use api::KeystoneSettings;
use model::{
    Command,
    command::{Assign, Assignment, DelegatedTrust, OperationEnd, StepBegin, StepEnd},
    operation::{self, State, StepOutcome},
    ownership,
    version::Coverage,
};
use raft::Consistency;
use serde_json::json;
use testkit::backend::{
    Backend,
    cloud::{Scope, describe_token},
};

use crate::{
    cloud::{self, ADMIN, MEMBER},
    clusters::racks,
    observed::write,
    server::{Server, soon},
    trusts::CATALOG,
};

/// Ends a cluster's open operation as its owner would, with this new trust.
async fn delegate(server: &Server, name: &str, trust: &str) {
    let cluster = server.get(&format!("/v1/clusters/{name}")).send().await.is(200).json()["uuid"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap();
    let view = server.handle.read(Consistency::Linearizable, soon()).await.unwrap().view;
    let operation = operation::query::open(&*view, cluster).unwrap()[0].id;
    let assignments = vec![Assignment {
        cluster,
        member: 1,
        incarnation: server.handle.incarnation(),
        ..Assignment::default()
    }];
    let epoch = match ownership::query::of(&*view, cluster).unwrap().filter(|row| row.owner().is_some()) {
        Some(row) => row.epoch,
        None => write(server, Command::Assign(Assign { assignments, term: 0 })).await,
    };
    for (name, delegated) in [
        (
            "lend",
            Some(DelegatedTrust {
                trustee_user_id: "u".into(),
                trust_id: trust.into(),
                ..DelegatedTrust::default()
            }),
        ),
        ("install", None),
    ] {
        write(
            server,
            Command::StepBegin(StepBegin { operation, epoch, name: name.into(), ..StepBegin::default() }),
        )
        .await;
        let end = StepEnd {
            operation,
            epoch,
            name: name.into(),
            outcome: StepOutcome::Done.into(),
            delegated,
            ..StepEnd::default()
        };
        write(server, Command::StepEnd(end)).await;
    }
    write(
        server,
        Command::OperationEnd(OperationEnd {
            operation,
            epoch,
            state: State::Succeeded.into(),
            ..OperationEnd::default()
        }),
    )
    .await;
}

/// Starts with the clusters `own` and `other`. Each trust has a token of its name, which impersonates their
/// creator.
async fn start(coverage: Coverage) -> (Backend, Server) {
    let backend = cloud::start(&[("member", "alice", "a", MEMBER), ("admin", "root", "a", ADMIN)]).await;
    for trust in ["own", "next", "stack"] {
        let mut token = describe_token("alice", Scope::Project("a"), MEMBER);
        token["OS-TRUST:trust"] = json!({"id": trust});
        backend.cloud(|cloud| cloud.identity.add_token(trust, token));
    }
    let identity = cloud::identity(&backend, KeystoneSettings::default());
    let server = Server::start_as(identity, |settings| {
        (settings.trusts, settings.catalog, settings.confine_trusts) = (true, CATALOG, coverage)
    })
    .await;
    racks(&server).await;
    for name in ["other", "own"] {
        server
            .post("/v1/clusters", &json!({"name": name, "cluster_template_id": "racks"}).to_string())
            .send()
            .await
            .is(202);
        delegate(&server, name, name).await;
    }
    (backend, server)
}

#[tokio::test]
async fn every_route_refuses_a_trust_except_those_that_scale_its_own_cluster() {
    let (_backend, server) = start(Coverage::New).await;
    let mut open = Vec::new();
    let mut refused = 0;
    for (method, pattern) in api::routes() {
        for name in ["other", "own"] {
            let path = Vec::from_iter(
                pattern.split('/').map(|part| if part.starts_with('{') { name } else { part }),
            )
            .join("/");
            let request = || server.ask(method, &path).at("latest");
            if !request().anonymous().send().await.text.contains("requires authentication") {
                continue;
            }
            match request().as_("own").send().await {
                answer if answer.status == 403 && answer.text.contains("the trust of cluster") => {
                    refused += 1
                }
                _ => open.push(format!("{method} {}", path.trim_start_matches("/v1/clusters/"))),
            }
        }
    }
    open.sort();
    assert_eq!(
        open,
        ["GET own", "GET own/nodegroups", "GET own/nodegroups/own", "PATCH own", "POST own/actions/resize"]
    );
    assert!(refused > 250, "{refused}");
    let id = server.get("/v1/clusters/own").as_("own").send().await.is(200).json()["uuid"]
        .as_str()
        .unwrap()
        .to_owned();
    server
        .get(&format!("/v1/clusters/{id}/nodegroups/default-worker"))
        .at("1.9")
        .as_("own")
        .send()
        .await
        .is(200);
    server
        .post(&format!("/v1/clusters/{id}/actions/resize"), r#"{"node_count": 3}"#)
        .at("1.9")
        .as_("own")
        .send()
        .await
        .is(202);
}

#[tokio::test]
async fn a_replaced_or_revoked_trust_gains_nothing_and_foreign_trusts_work() {
    let (backend, server) = start(Coverage::New).await;
    server.ask("PATCH", "/v1/credentials/own").at("1.12").send().await.is(202);
    delegate(&server, "own", "next").await;
    for (trust, status) in [("own", 403), ("next", 403), ("stack", 200)] {
        server.get("/v1/clusters/other").as_(trust).send().await.is(status);
    }
    backend.cloud(|cloud| cloud.identity.revoke_token("stack"));
    server.get("/v1/clusters/other").as_("stack").send().await.is(401);

    let (_backend, server) = start(Coverage::None).await;
    server.get("/v1/clusters/other").as_("own").send().await.is(200);
}
