//! The listener for cluster autoscalers. `tests/machines` runs the real program against it.

use std::{
    fs,
    path::PathBuf,
    process::Command,
    time::{Duration, Instant},
};

use certificates::{CertificateAuthority, Request};
use raft::platform::{OsWallClock, WallClock as _};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::process::{Program, find_tool};

use crate::{Member, free_port, post, said, send, until};

/// A member whose cloud is unreachable, so that its clusters stay as they are.
struct Setup {
    member: Member,
    directory: TempDir,
    address: String,
    authority: CertificateAuthority,
}

impl Setup {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let now_ms = OsWallClock.now_ms();
        let mut member = Member::new(directory.path());
        let address = format!("127.0.0.1:{}", free_port());
        let authority = CertificateAuthority::new("test", now_ms).unwrap();
        let request = Request {
            name: "members".to_owned(),
            names: vec!["127.0.0.1".to_owned()],
            now_ms,
            valid: Duration::from_secs(3600),
        };
        let issued = authority.issue(&request).unwrap();
        let files = [
            ("autoscaler.tls_certificate", issued.certificate_pem.as_str()),
            ("autoscaler.tls_key", issued.key.pem()),
            ("drivers.openstack.password_file", "secret"),
            (
                "api.tokens",
                "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"alice\"\nroles = \
                 [\"admin\"]\n",
            ),
        ];
        for (key, text) in files {
            fs::write(directory.path().join(key), text).unwrap();
            member.set(key, directory.path().join(key).to_str().unwrap());
        }
        let key_file = directory.path().join("secrets.key");
        fs::write(&key_file, ::secrets::Keyring::generate().unwrap().text().unwrap()).unwrap();
        member.set("secrets.key_file", key_file.to_str().unwrap());
        let cloud = [
            ("auth_url", "http://127.0.0.1:1/v3"),
            ("api_url", "https://127.0.0.1:1"),
            ("api_cidr", "127.0.0.0/8"),
        ];
        for (key, value) in cloud.into_iter().chain([("user", "u"), ("project", "p")]) {
            member.set(&format!("drivers.openstack.{key}"), value);
        }
        ["autoscaler.listen", "autoscaler.advertise"].into_iter().for_each(|key| member.set(key, &address));
        member.start(&["--bootstrap"]);
        member.status();
        let setup = Self { member, directory, address, authority };
        setup.create(
            "/v1/clustertemplates",
            &json!({"name": "t", "coe": "kubernetes", "image_id": "i", "driver": "openstack"}),
        );
        setup
    }

    fn create(&self, path: &str, body: &Value) -> Value {
        let began = Instant::now();
        loop {
            let (status, response) = post(&self.member.address, path, &body.to_string());
            if status.contains(" 20") {
                return serde_json::from_str(&response).unwrap();
            }
            assert!(began.elapsed() < Duration::from_secs(30), "{status} {response}");
            std::thread::park_timeout(Duration::from_millis(100));
        }
    }

    /// Returns the ID of a new, idle cluster.
    fn cluster(&self, name: &str, autoscales: bool) -> String {
        let labels = json!({
            "auto_scaling_enabled": autoscales.to_string(),
            "max_node_count": "9",
            "flannel_network_cidr": "10.64.0.0/21",
        });
        let created = self.create(
            "/v1/clusters",
            &json!({"name": name, "cluster_template_id": "t", "node_count": 1, "labels": labels}),
        );
        let listed = until(&self.member, &["operation", "list", name], "cluster.create");
        said(&self.member.ask(&[
            "operation",
            "cancel",
            listed.lines().nth(1).unwrap().split_whitespace().next().unwrap(),
        ]));
        said(&self.member.ask(&[
            "operation",
            "reset-status",
            name,
            "create_complete",
            "--reason",
            "for the test",
        ]));
        created["uuid"].as_str().unwrap().to_owned()
    }

    /// Returns a client whose certificate has this name and is from this cluster's CA.
    fn client(&self, signer: &str, name: &str) -> reqwest::Client {
        let key: PathBuf = self.directory.path().join("client.key");
        let mut openssl = Command::new("openssl");
        openssl
            .args("req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj".split(' '))
            .arg(format!("/CN={name}"));
        let request = said(&openssl.arg("-keyout").arg(&key).output().unwrap());
        let signed = self.create("/v1/certificates", &json!({"cluster_uuid": signer, "csr": request}));
        let identity = fs::read_to_string(key).unwrap() + signed["pem"].as_str().unwrap();
        self.anonymous().identity(reqwest::Identity::from_pem(identity.as_bytes()).unwrap()).build().unwrap()
    }

    fn anonymous(&self) -> reqwest::ClientBuilder {
        let authority = reqwest::Certificate::from_pem(self.authority.certificate_pem().as_bytes()).unwrap();
        reqwest::Client::builder()
            .no_proxy()
            .tls_certs_only([authority])
            .http2_prior_knowledge()
            .timeout(Duration::from_secs(30))
    }

    /// Returns the response's message, or the gRPC status code; 0 if the connection has failed.
    async fn send(&self, client: &reqwest::Client, method: &str, body: Vec<u8>) -> Result<Vec<u8>, u8> {
        let url = format!(
            "https://{}/clusterautoscaler.cloudprovider.v1.externalgrpc.CloudProvider/{method}",
            self.address
        );
        let response = client
            .post(url)
            .header("content-type", "application/grpc")
            .body(body)
            .send()
            .await
            .map_err(|_| 0)?;
        match response.headers().get("grpc-status") {
            Some(code) => Err(code.to_str().unwrap().parse().unwrap()),
            None => Ok(response.bytes().await.unwrap()[5..].to_vec()),
        }
    }

    async fn call(&self, client: &reqwest::Client, method: &str, message: &[u8]) -> Result<Vec<u8>, u8> {
        self.send(
            client,
            method,
            [&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), message].concat(),
        )
        .await
    }

    async fn await_result(&self, client: &reqwest::Client, expected: Result<Vec<u8>, u8>) {
        let began = Instant::now();
        while self.call(client, "Refresh", &[]).await != expected {
            assert!(began.elapsed() < Duration::from_secs(60), "no call had the result {expected:?}");
            tokio::time::sleep(Duration::from_millis(250)).await;
        }
    }
}

/// Encodes a short string or message as a protobuf field.
fn field(tag: u8, value: impl AsRef<[u8]>) -> Vec<u8> {
    [&[tag << 3 | 2, value.as_ref().len().try_into().unwrap()], value.as_ref()].concat()
}

const INVALID_ARGUMENT: u8 = 3;
const NOT_FOUND: u8 = 5;
const FAILED_PRECONDITION: u8 = 9;
const UNIMPLEMENTED: u8 = 12;

#[tokio::test]
async fn an_autoscaler_resizes_only_its_own_cluster_within_its_bounds() {
    let mut setup = Setup::start();
    let own = setup.cluster("own", true);
    let fixed = setup.cluster("fixed", false);
    // Without an owner, a resize stays open instead of failing.
    setup.member.stop();
    setup.member.set("drivers.openstack.auth_url", "");
    setup.member.start(&[]);
    setup.member.status();
    let strangers = [
        setup.anonymous().build().unwrap(),
        setup.client(&fixed, &format!("autoscaler:{own}")),
        setup.client(&fixed, &format!("autoscaler:{fixed}")),
        setup.client(&own, "system:node:minion-000000"),
    ];
    for (number, stranger) in strangers.iter().enumerate() {
        assert_eq!(setup.call(stranger, "NodeGroups", &[]).await, Err(0), "{number}");
    }

    let client = setup.client(&own, &format!("autoscaler:{own}"));
    let call = async |method, message: &[u8]| setup.call(&client, method, message).await;
    let groups = call("NodeGroups", &[]).await.unwrap();
    assert!(
        groups[2..].starts_with(&field(1, "default-worker")) && groups.ends_with(&[3 << 3, 9]),
        "{groups:?}"
    );
    let increase = async |group: &str, delta: u8| {
        call("NodeGroupIncreaseSize", &[vec![1 << 3, delta], field(2, group)].concat()).await
    };
    // Both count, although each is computed from a size.
    let both = tokio::join!(increase("default-worker", 1), increase("default-worker", 2));
    assert_eq!(both, (Ok(Vec::new()), Ok(Vec::new())));
    assert_eq!(
        increase("default-worker", 4).await,
        Err(FAILED_PRECONDITION),
        "the pod range has room for 8 nodes"
    );
    assert_eq!(increase("default-worker", 0).await, Err(INVALID_ARGUMENT));
    assert_eq!(increase("default-master", 1).await, Err(NOT_FOUND));
    assert_eq!(call("NodeGroupTargetSize", &field(1, "default-worker")).await, Ok(vec![1 << 3, 4]));

    let delete = async |id: &str| {
        call("NodeGroupDeleteNodes", &[field(1, field(1, id)), field(2, "default-worker")].concat()).await
    };
    assert_eq!(delete("openstack:///another").await, Err(FAILED_PRECONDITION));
    assert_eq!(delete("jeroboam:///minion/3").await, Ok(Vec::new()));
    assert!(send(&setup.member.address, "GET", "/v1/clusters/own", "").1.contains(r#""node_count":3"#));
    assert_eq!(call("NodeGroupForNode", &field(1, field(1, "openstack:///a-master"))).await, Ok(Vec::new()));
    assert_eq!(call("PricingNodePrice", &[]).await, Err(UNIMPLEMENTED));
    assert_eq!(call("NodeGroupNodes", &[0xff; 9]).await, Err(INVALID_ARGUMENT));
    for body in [Vec::new(), vec![1, 0, 0, 0, 0], vec![0, 0, 0, 0, 9, 1], vec![0; 6]] {
        assert_eq!(setup.send(&client, "Refresh", body).await, Err(INVALID_ARGUMENT));
    }
}

#[tokio::test]
async fn a_cluster_has_four_connections_and_loses_them_when_it_is_deleted() {
    let setup = Setup::start();
    let own = setup.cluster("own", true);
    let other = setup.cluster("other", true);
    let mut clients = Vec::from_iter((0..5).map(|_| setup.client(&own, &format!("autoscaler:{own}"))));
    let fifth = clients.pop().unwrap();
    for client in &clients {
        assert_eq!(setup.call(client, "Refresh", &[]).await, Ok(Vec::new()));
    }
    assert_eq!(setup.call(&fifth, "Refresh", &[]).await, Err(0));
    let neighbour = setup.client(&other, &format!("autoscaler:{other}"));
    assert_eq!(setup.call(&neighbour, "Refresh", &[]).await, Ok(Vec::new()));
    clients.pop();
    setup.await_result(&fifth, Ok(Vec::new())).await;

    assert!(send(&setup.member.address, "DELETE", "/v1/clusters/own", "").0.contains(" 204"));
    // On an open connection, a call would get a gRPC status.
    setup.await_result(&fifth, Err(0)).await;
    assert_eq!(setup.call(&neighbour, "Refresh", &[]).await, Ok(Vec::new()));
}

#[tokio::test]
async fn the_shipped_load_balancer_passes_client_certificates_through() {
    let Some(haproxy) = find_tool("haproxy") else {
        return println!("SKIPPED: this test needs the package haproxy");
    };
    let mut setup = Setup::start();
    let own = setup.cluster("own", true);
    let [api, front, down] = [(); 3].map(|()| format!("127.0.0.1:{}", free_port()));
    let arguments = ["-db", "-f", "../deploy/haproxy.cfg"].map(str::to_owned).to_vec();
    let mut balancer =
        Program::new("haproxy", &haproxy, arguments, setup.directory.path().join("haproxy.log"));
    for (prefix, addresses) in [
        ("JEROBOAM", [&api, &down, &setup.member.address, &down]),
        ("JEROBOAM_AUTOSCALER", [&front, &down, &setup.address, &down]),
    ] {
        for (name, address) in ["FRONT", "1", "2", "3"].into_iter().zip(addresses) {
            balancer.set_environment(&format!("{prefix}_{name}"), Some(address));
        }
    }
    balancer.start().unwrap();
    setup.address = front;
    setup.await_result(&setup.client(&own, &format!("autoscaler:{own}")), Ok(Vec::new())).await;
    assert_eq!(setup.call(&setup.anonymous().build().unwrap(), "Refresh", &[]).await, Err(0));
    balancer.kill().await.unwrap();
}
