//! The fixtures of the rows: one server whose owner completes everything immediately, and fresh objects for
//! writes.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering},
};

use super::row::Subject;
use crate::{clusters::settled, owner, server::Server, workloads};

pub(crate) struct Fixture {
    pub(crate) server: Server,
    made: AtomicUsize,
    /// A complete cluster for rows that do not change it.
    home: String,
    /// One for pods.
    pods: String,
}

/// The values of the placeholders in a path and a body.
pub(crate) type Placeholders = BTreeMap<String, String>;

impl Fixture {
    pub(crate) async fn set() -> Self {
        let server = Server::start_with(|settings| settings.default_quota = 10_000).await;
        owner::start(&server);
        for (name, coe, driver) in
            [("base", "swarm", "local"), ("racks", "swarm", "racks"), ("pods", "kubernetes", "racks")]
        {
            let body = format!(r#"{{"name":"{name}","coe":"{coe}","image_id":"i","driver":"{driver}"}}"#);
            server.post("/v1/clustertemplates", &body).send().await.is(201);
        }
        let mut stage = Self { server, made: AtomicUsize::new(0), home: String::new(), pods: String::new() };
        stage.home = stage.cluster("base").await;
        stage.pods = stage.cluster("pods").await;
        for _ in 0..2 {
            let body = r#"{"name":"twins","coe":"swarm","image_id":"i"}"#;
            stage.server.post("/v1/clustertemplates", body).send().await.is(201);
            stage
                .server
                .post("/v1/clusters", r#"{"name":"twins","cluster_template_id":"base"}"#)
                .send()
                .await
                .is(202);
        }
        let hidden = r#"{"name":"hidden","coe":"swarm","image_id":"i","public":true,"hidden":true}"#;
        stage.server.post("/v1/clustertemplates", hidden).as_("admin").send().await.is(201);
        stage
    }

    /// Fills a route's path with existing objects. Its clusters support every action.
    pub(crate) async fn path(&self, pattern: &str, cast: &mut Placeholders) -> String {
        // In a workload's path, the bay is the one that contains it.
        self.fill(&pattern.replace("}/{bay}", "}/{pods}"), Subject::Grouped, cast).await
    }

    /// Substitutes a fresh value for each `{word}`.
    pub(super) async fn fill(&self, text: &str, on: Subject, cast: &mut Placeholders) -> String {
        let mut filled = String::new();
        let mut rest = text;
        while let Some(from) = rest.find('{') {
            let word = rest[from + 1..].split('}').next().unwrap_or_default();
            let is_name = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase());
            let end = if is_name { from + word.len() + 2 } else { from + 1 };
            filled.push_str(&rest[..from]);
            if is_name {
                filled.push_str(&self.value(word, on, cast).await);
            } else {
                filled.push('{');
            }
            rest = &rest[end..];
        }
        filled.push_str(rest);
        filled
    }

    async fn value(&self, word: &str, on: Subject, cast: &mut Placeholders) -> String {
        if let Some(value) = cast.get(word) {
            return value.clone();
        }
        let value = match word {
            "template" | "baymodel" => {
                self.made("/v1/clustertemplates", r#"{"name":"NAME","coe":"swarm","image_id":"i"}"#, "member")
                    .await
            }
            "cluster" | "bay" if on == Subject::Grouped => self.cluster("racks").await,
            "cluster" | "bay" => self.cluster("base").await,
            "home" => self.home.clone(),
            "pods" => self.pods.clone(),
            "nodegroup" => self.nodegroup(cast.get("cluster").unwrap()).await,
            "snapshot" => owner::snapshot(&self.server, cast.get("cluster").unwrap()).await,
            "container" => self.container(on).await,
            "pod" | "rc" | "service" => self.workload(word, cast).await,
            "manifest" => self.manifest(),
            "node" => self.made("/v1/nodes", r#"{"type":"virt"}"#, "member").await,
            "project" => self.quota().await,
            "session" => "1.none".to_owned(),
            "resource" => "Cluster".to_owned(),
            "federation" => self.federation().await,
            "fresh" => self.name(),
            "csr" => include_str!("../request.pem").trim().replace('\n', "\\n"),
            "keypair" => self.keypair().await,
            other => panic!("nobody makes a {other}"),
        };
        cast.insert(word.to_owned(), value.clone());
        value
    }

    fn name(&self) -> String {
        format!("x{}", self.made.fetch_add(1, Ordering::Relaxed))
    }

    /// Creates an object and returns its id.
    async fn made(&self, path: &str, body: &str, token: &str) -> String {
        let answer =
            self.server.post(path, &body.replace("NAME", &self.name())).as_(token).at("latest").send().await;
        assert!(answer.status.is_success(), "{path}: {}", answer.text);
        answer.json()["uuid"].as_str().unwrap_or_default().to_owned()
    }

    async fn cluster(&self, template: &str) -> String {
        let body = format!(r#"{{"name":"NAME","cluster_template_id":"{template}"}}"#);
        let id = self.made("/v1/clusters", &body, "member").await;
        settled(&self.server, &format!("/v1/clusters/{id}"), "CREATE_COMPLETE").await;
        id
    }

    async fn nodegroup(&self, cluster: &str) -> String {
        let id = self
            .made(
                &format!("/v1/clusters/{cluster}/nodegroups"),
                r#"{"name":"NAME","node_count":2}"#,
                "member",
            )
            .await;
        settled(&self.server, &format!("/v1/clusters/{cluster}"), "UPDATE_COMPLETE").await;
        id
    }

    async fn container(&self, on: Subject) -> String {
        let body = format!(r#"{{"name":"NAME","image":"i","bay_uuid":"{}"}}"#, self.home);
        let id = self.made("/v1/containers", &body, "member").await;
        if on == Subject::Paused {
            for action in ["start", "pause"] {
                self.server.ask("PUT", &format!("/v1/containers/{id}/{action}")).send().await.is(200);
            }
        }
        id
    }

    /// Returns a manifest with a new name, escaped for a JSON string.
    fn manifest(&self) -> String {
        workloads::manifest(&self.name()).replace('\n', "\\n")
    }

    /// Creates a pod, service or replication controller, and binds `{manifest}` to its manifest.
    async fn workload(&self, word: &str, cast: &mut Placeholders) -> String {
        let manifest = self.manifest();
        let body = format!(r#"{{"bay_uuid":"{}","manifest":"{manifest}"}}"#, self.pods);
        cast.insert("manifest".to_owned(), manifest);
        self.made(&format!("/v1/{word}s"), &body, "member").await
    }

    async fn quota(&self) -> String {
        let project = self.name();
        self.server
            .post("/v1/quotas", &format!(r#"{{"project_id":"{project}"}}"#))
            .as_("admin")
            .send()
            .await
            .is(201);
        project
    }

    async fn keypair(&self) -> String {
        let body = format!(
            r#"{{"name":"NAME","bay_uuid":"{}","ca_cert":"a","certificate":"b","private_key":"c"}}"#,
            self.home
        );
        self.made("/v1/x509keypairs", &body, "member").await
    }

    async fn federation(&self) -> String {
        let body =
            format!(r#"{{"name":"NAME","hostcluster_id":"{}","properties":{{"dns-zone":"z"}}}}"#, self.home);
        self.made("/v1/federations", &body, "member").await
    }
}
