//! Fixtures for the `<names>` in paths and bodies. They are recreated for requests that may consume them.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use super::callers::Callers;
use crate::{
    owner,
    server::{Answer, Server},
    workloads,
};

/// A member with a cluster, a container and a cluster for pods. Its owner completes every operation
/// immediately.
pub(super) struct Fixture {
    pub(super) server: Server,
    pub(super) cast: Callers,
    made: AtomicUsize,
    home: String,
    kept: String,
    pods: String,
}

impl Fixture {
    pub(super) async fn set(cast: Callers) -> Self {
        let server = Server::start_as(cast.identity.clone(), |settings| {
            settings.default_quota = 100_000;
            settings.request_timeout = std::time::Duration::from_secs(60);
        })
        .await;
        owner::start(&server);
        let mut stage = Self {
            server,
            cast,
            made: AtomicUsize::new(0),
            home: String::new(),
            kept: String::new(),
            pods: String::new(),
        };
        let shared = r#"{"name":"shared","coe":"swarm","image_id":"i","public":true}"#;
        stage.make("project-admin", "/v1/clustertemplates", shared).await;
        stage.home = stage.cluster("member").await;
        stage.complete().await;
        let body = format!(r#"{{"name":"kept","image":"i","bay_uuid":"{}"}}"#, stage.home);
        stage.kept = stage.make("member", "/v1/containers", &body).await;
        let pods = r#"{"name":"pods","coe":"kubernetes","image_id":"i","driver":"racks","public":true}"#;
        stage.make("project-admin", "/v1/clustertemplates", pods).await;
        stage.pods =
            stage.make("member", "/v1/clusters", r#"{"name":"pods","cluster_template_id":"pods"}"#).await;
        stage
    }

    /// Waits until the cluster for containers is complete.
    async fn complete(&self) {
        let path = format!("/v1/clusters/{}", self.home);
        for _ in 0..300 {
            let shown =
                self.server.get(&path).as_(self.cast.token("member").unwrap()).send().await.is(200).json();
            if shown["status"] == "CREATE_COMPLETE" {
                return;
            }
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        panic!("{path} is not complete");
    }

    /// Substitutes fixtures for the `<names>` in a string.
    pub(super) async fn fill(&self, text: &str) -> String {
        let mut filled = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('<') {
            let (name, after) = after.split_once('>').unwrap();
            filled.push_str(before);
            filled.push_str(&self.thing(name).await);
            rest = after;
        }
        filled + rest
    }

    async fn thing(&self, name: &str) -> String {
        let home = &self.home;
        let (path, body) = match name {
            "fresh" => return self.name(),
            "home" => return home.clone(),
            "kept" => return self.kept.clone(),
            "project" => return self.project().await,
            "operation" => return self.operation().await,
            "snapshot" => return owner::snapshot(&self.server, home).await,
            "cluster" => return self.cluster("member").await,
            "theirs" => return self.cluster("other").await,
            "pod" | "rc" | "service" => {
                let body = json!({ "bay_uuid": self.pods, "manifest": workloads::manifest(&self.name()) });
                return self.make("member", &format!("/v1/{name}s"), &body.to_string()).await;
            }
            "pattern" => {
                return self.make("other", "/v1/clustertemplates", r#"{"coe":"swarm","image_id":"i"}"#).await;
            }
            "template" => ("/v1/clustertemplates", r#"{"coe":"swarm","image_id":"i"}"#.to_owned()),
            "container" => ("/v1/containers", format!(r#"{{"image":"i","bay_uuid":"{home}"}}"#)),
            "node" => ("/v1/nodes", r#"{"type":"virt"}"#.to_owned()),
            "federation" => (
                "/v1/federations",
                format!(r#"{{"hostcluster_id":"{home}","properties":{{"dns-zone":"z"}}}}"#),
            ),
            "keypair" => (
                "/v1/x509keypairs",
                format!(r#"{{"bay_uuid":"{home}","certificate":"b","private_key":"c"}}"#),
            ),
            other => panic!("nobody makes a {other} yet"),
        };
        self.make("member", path, &body).await
    }

    fn name(&self) -> String {
        format!("x{}", self.made.fetch_add(1, Ordering::Relaxed))
    }

    /// Creates an object and returns its id.
    async fn make(&self, caller: &str, path: &str, body: &str) -> String {
        let made = self.post(caller, path, body).await;
        assert!(made.status.is_success(), "{path}: {}", made.text);
        made.json()["uuid"].as_str().unwrap_or_default().to_owned()
    }

    async fn post(&self, caller: &str, path: &str, body: &str) -> Answer {
        self.server.post(path, body).as_(self.cast.token(caller).unwrap()).at("latest").send().await
    }

    async fn cluster(&self, caller: &str) -> String {
        let body = format!(r#"{{"name":"{}","cluster_template_id":"shared"}}"#, self.name());
        self.make(caller, "/v1/clusters", &body).await
    }

    /// A project that has a quota.
    async fn project(&self) -> String {
        let body = format!(r#"{{"project_id":"{}","hard_limit":100000}}"#, self.cast.project);
        let made = self.post("project-admin", "/v1/quotas", &body).await;
        assert!(matches!(made.status.as_u16(), 201 | 409), "{}", made.text);
        self.cast.project.clone()
    }

    async fn operation(&self) -> String {
        let path = format!("/v1/clusters/{}/operations", self.home);
        let shown =
            self.server.get(&path).as_(self.cast.token("member").unwrap()).send().await.is(200).json();
        shown["operations"][0]["operation"].as_str().unwrap().to_owned()
    }
}
