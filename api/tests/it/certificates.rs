//! Showing, signing with and rotating a cluster's CAs: permissions, and a member without an encryption key.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use secrets::Keyring;
use serde_json::{Value, json};
use x509_parser::{pem::parse_x509_pem, prelude::X509Certificate};

use crate::{
    clusters::{complete, kube, racks, settled, with_template},
    owner,
    server::{Answer, Server},
};

/// A request for `CN=admin, O=system:masters`.
const REQUEST: &str = include_str!("request.pem");

/// Creates a complete cluster `r` of a driver that supports CA rotation. Returns its uuid.
async fn made() -> (Server, String) {
    let server = with_template().await;
    kube(&server).await;
    owner::start(&server);
    server.post("/v1/clusters", r#"{"name":"r","cluster_template_id":"kube"}"#).send().await.is(202);
    let shown = settled(&server, "/v1/clusters/r", "CREATE_COMPLETE").await;
    let uuid = shown["uuid"].as_str().unwrap().to_owned();
    (server, uuid)
}

async fn authority(server: &Server, query: &str) -> String {
    let shown = server.get(&format!("/v1/certificates/r{query}")).send().await.is(200).json();
    shown["pem"].as_str().unwrap().to_owned()
}

fn body(cluster: &str, csr: &str) -> String {
    json!({"cluster_uuid": cluster, "csr": csr}).to_string()
}

/// Whether the second certificate is the CA that signed the first.
fn signed_by(certificate: &str, authority: &str) -> bool {
    let (_, certificate) = parse_x509_pem(certificate.as_bytes()).unwrap();
    let (_, authority) = parse_x509_pem(authority.as_bytes()).unwrap();
    let certificate = certificate.parse_x509().unwrap();
    let authority = authority.parse_x509().unwrap();
    assert!(authority.is_ca() && !certificate.is_ca());
    certificate.verify_signature(Some(authority.public_key())).is_ok()
}

fn look<T>(pem: &str, look: impl FnOnce(&X509Certificate<'_>) -> T) -> T {
    look(&parse_x509_pem(pem.as_bytes()).unwrap().1.parse_x509().unwrap())
}

#[tokio::test]
async fn cluster_has_a_ca_per_purpose_from_creation() {
    let server = with_template().await;
    kube(&server).await;
    let made = server
        .post("/v1/clusters", r#"{"name":"r","cluster_template_id":"kube"}"#)
        .send()
        .await
        .is(202)
        .json();
    let shown = server.get("/v1/certificates/r").send().await.is(200);
    assert!(shown.header("etag").is_some());
    let shown = shown.json();
    let uuid = &made["uuid"];
    let href = format!("http://test:9511/v1/certificates/{}", uuid.as_str().unwrap());
    assert_eq!(
        (&shown["cluster_uuid"], &shown["bay_uuid"], &shown["links"][0]["href"]),
        (uuid, uuid, &json!(href))
    );
    assert_eq!(shown.as_object().unwrap().len(), 4, "nothing else: {shown}");
    let main = authority(&server, "").await;
    look(&main, |parsed| {
        assert!(parsed.is_ca() && parsed.subject().to_string().starts_with("CN=kubernetes authority "))
    });
    let etcd = authority(&server, "?ca_cert_type=etcd").await;
    let front = authority(&server, "?ca_cert_type=front-proxy").await;
    assert!(main != etcd && main != front && etcd != front);
    assert_eq!(authority(&server, "?ca_cert_type=front_proxy").await, front);
    for same in ["?ca_cert_type=kubernetes", "?ca_cert_type=nonsense", "?ca_cert_type="] {
        assert_eq!(authority(&server, same).await, main, "{same}");
    }
    server.get(&format!("/v1/certificates/{}/", uuid.as_str().unwrap().to_uppercase())).send().await.is(200);
    server.get("/v1/certificates").send().await.is(405);
    server.get("/v1/certificates/nothing").send().await.is(404);
    // A swarm has no etcd and no front proxy, so one CA serves all purposes.
    server.post("/v1/clusters", r#"{"name":"s","cluster_template_id":"t"}"#).send().await.is(202);
    let of = async |query: &str| {
        server.get(&format!("/v1/certificates/s{query}")).send().await.is(200).json()["pem"].clone()
    };
    let main = of("").await;
    assert_eq!(of("?ca_cert_type=etcd").await, main);
    let etcd = json!({"cluster_uuid": "s", "csr": REQUEST, "ca_cert_type": "etcd"}).to_string();
    let signed = server.post("/v1/certificates", &etcd).send().await.is(201).json();
    assert!(signed_by(signed["pem"].as_str().unwrap(), main.as_str().unwrap()));
}

#[tokio::test]
async fn requests_are_signed() {
    let (server, uuid) = made().await;
    let main = authority(&server, "").await;
    for named in [
        body("r", REQUEST),
        body(&uuid, REQUEST),
        json!({"bay_uuid": "r", "csr": REQUEST}).to_string(),
        json!({"bay_uuid": uuid, "cluster_uuid": uuid, "csr": REQUEST, "pem": null}).to_string(),
    ] {
        let signed = server.post("/v1/certificates", &named).send().await.is(201);
        assert!(signed.header("location").is_none());
        let signed = signed.json();
        assert_eq!(
            (&signed["csr"], &signed["cluster_uuid"], &signed["bay_uuid"]),
            (&json!(REQUEST), &json!(uuid), &json!(uuid))
        );
        let pem = signed["pem"].as_str().unwrap();
        assert!(signed_by(pem, &main));
        look(pem, |parsed| assert_eq!(parsed.subject().to_string(), "CN=admin, O=system:masters"));
    }
    let etcd = json!({"cluster_uuid": "r", "csr": REQUEST, "ca_cert_type": "etcd"}).to_string();
    let signed = server.post("/v1/certificates", &etcd).send().await.is(201).json();
    assert_eq!(signed["ca_cert_type"], "etcd");
    assert!(signed_by(signed["pem"].as_str().unwrap(), &authority(&server, "?ca_cert_type=etcd").await));
    assert!(!signed_by(signed["pem"].as_str().unwrap(), &main));
    let twice = server.post("/v1/certificates", &etcd).send().await.is(201).json();
    assert_ne!(
        look(signed["pem"].as_str().unwrap(), |parsed| parsed.raw_serial().to_vec()),
        look(twice["pem"].as_str().unwrap(), |parsed| parsed.raw_serial().to_vec())
    );
}

#[tokio::test]
async fn the_operator_limits_the_lifetime_of_signed_and_issued_certificates() {
    let server = Server::start_with(|settings| {
        settings.certificate_lifetime = std::time::Duration::from_secs(30 * 86_400)
    })
    .await;
    kube(&server).await;
    owner::start(&server);
    server.post("/v1/clusters", r#"{"name":"r","cluster_template_id":"kube"}"#).send().await.is(202);
    settled(&server, "/v1/clusters/r", "CREATE_COMPLETE").await;
    let days = |pem: &str| {
        look(pem, |parsed| {
            (parsed.validity().not_after.timestamp() - parsed.validity().not_before.timestamp()) / 86_400
        })
    };
    let signed = server.post("/v1/certificates", &body("r", REQUEST)).send().await.is(201).json();
    let config = server.get("/v1/clusters/r/kubeconfig").send().await.is(200).json();
    let issued = decoded(&config, "users", "user", "client-certificate-data");
    assert_eq!(
        [signed["pem"].as_str().unwrap(), &issued, &authority(&server, "").await].map(days),
        [30, 30, 1825]
    );
}

#[tokio::test]
async fn invalid_signing_requests_are_refused() {
    let (server, _) = made().await;
    for bad in [
        body("nothing", REQUEST),
        body("r", ""),
        body("r", "nonsense"),
        body("r", &"x".repeat(70_000)),
        body("r", "-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----\n"),
        json!({"csr": REQUEST}).to_string(),
        json!({"cluster_uuid": "r"}).to_string(),
        json!({"cluster_uuid": "r", "csr": REQUEST, "nonsense": 1}).to_string(),
        json!({"cluster_uuid": "r", "csr": 7}).to_string(),
        "null".to_owned(),
    ] {
        let answer = server.post("/v1/certificates", &bad).send().await.is(400);
        assert!(!answer.json()["errors"][0]["detail"].as_str().unwrap().is_empty(), "{bad}");
    }
    let forged = REQUEST.replacen("MI", "MJ", 1);
    let told = server.post("/v1/certificates", &body("r", &forged)).send().await.is(400);
    assert!(told.text.contains("invalid certificate signing request"), "{}", told.text);
}

#[tokio::test]
async fn only_creator_and_admins_get_certificates() {
    let (server, _) = made().await;
    for (who, read, sign) in [
        ("member", 200, 201),
        ("admin", 200, 201),
        ("colleague", 403, 403),
        ("reader", 403, 403),
        ("nobody", 403, 403),
    ] {
        server.get("/v1/certificates/r").as_(who).send().await.is(read);
        server.post("/v1/certificates", &body("r", REQUEST)).as_(who).send().await.is(sign);
    }
    // Another project gets 404.
    server.get("/v1/certificates/r").as_("other").send().await.is(404);
    server.post("/v1/certificates", &body("r", REQUEST)).as_("other").send().await.is(400);
    server.ask("PATCH", "/v1/certificates/r").as_("other").send().await.is(404);
    server.ask("PATCH", "/v1/certificates/r").as_("reader").send().await.is(403);
    server.ask("PATCH", "/v1/certificates/r").as_("colleague").send().await.is(202);
}

#[tokio::test]
async fn new_cas_sign_after_rotation() {
    let (server, _) = made().await;
    let main = authority(&server, "").await;
    let etcd = authority(&server, "?ca_cert_type=etcd").await;
    server.ask("PATCH", "/v1/certificates/r").send().await.is(202);
    settled(&server, "/v1/clusters/r", "UPDATE_COMPLETE").await;
    let new = authority(&server, "").await;
    let new_etcd = authority(&server, "?ca_cert_type=etcd").await;
    assert!(main != new && etcd != new_etcd);
    let signed = server.post("/v1/certificates", &body("r", REQUEST)).send().await.is(201).json();
    let pem = signed["pem"].as_str().unwrap();
    assert!(signed_by(pem, &new) && !signed_by(pem, &main));
}

#[tokio::test]
async fn old_cas_sign_until_rotation_succeeds() {
    let server = with_template().await;
    racks(&server).await;
    server.post("/v1/clusters", r#"{"name":"r","cluster_template_id":"racks"}"#).send().await.is(202);
    complete(&server).await;
    let main = authority(&server, "").await;
    server.ask("PATCH", "/v1/certificates/r").send().await.is(202);
    assert_eq!(authority(&server, "").await, main);
    let signed = server.post("/v1/certificates", &body("r", REQUEST)).send().await.is(201).json();
    assert!(signed_by(signed["pem"].as_str().unwrap(), &main));
    server.ask("PATCH", "/v1/certificates/r").send().await.is(400);
}

#[tokio::test]
async fn a_member_without_the_key_serves_all_but_secrets() {
    let (server, _) = made().await;
    let bare = server.beside(|_| ());
    let busy = |answer: Answer| {
        let answer = answer.is(503);
        assert!(
            answer.header("retry-after").is_some() && answer.text.contains("secrets.key_file"),
            "{}",
            answer.text
        );
    };
    // The certificate is no secret.
    server.get("/v1/certificates/r").send_to(&bare).await.is(200);
    busy(server.post("/v1/certificates", &body("r", REQUEST)).send_to(&bare).await);
    busy(server.ask("PATCH", "/v1/certificates/r").send_to(&bare).await);
    // Its clusters have no CA until another member rotates it.
    server
        .post("/v1/clusters", r#"{"name":"bare","cluster_template_id":"kube"}"#)
        .send_to(&bare)
        .await
        .is(202);
    settled(&server, "/v1/clusters/bare", "CREATE_COMPLETE").await;
    let none = server.get("/v1/certificates/bare").send().await.is(404);
    assert!(none.text.contains("rotate its certificates"), "{}", none.text);
    server.post("/v1/certificates", &body("bare", REQUEST)).send().await.is(404);
    server.ask("PATCH", "/v1/certificates/bare").send().await.is(202);
    settled(&server, "/v1/clusters/bare", "UPDATE_COMPLETE").await;
    server.get("/v1/certificates/bare").send().await.is(200);
    server.post("/v1/certificates", &body("bare", REQUEST)).send().await.is(201);
}

#[tokio::test]
async fn member_with_wrong_key_cannot_encrypt_or_decrypt() {
    let (server, _) = made().await;
    let other = Keyring::read(Keyring::generate().unwrap().text().unwrap()).unwrap();
    let name = other.name();
    let strange = server.beside(|settings| settings.keyring = Some(other));
    for ask in [
        server.post("/v1/certificates", &body("r", REQUEST)),
        server.ask("PATCH", "/v1/certificates/r"),
        server.post("/v1/clusters", r#"{"name":"x","cluster_template_id":"kube"}"#),
    ] {
        let answer = ask.send_to(&strange).await.is(503);
        assert!(answer.text.contains(&name), "{}", answer.text);
    }
    server.get("/v1/clusters/x").send().await.is(404);
}

fn decoded(config: &Value, list: &str, word: &str, key: &str) -> String {
    let text = config[list][0][word][key].as_str().unwrap_or_else(|| panic!("{list}.{key}: {config}"));
    String::from_utf8(STANDARD.decode(text).unwrap()).unwrap()
}

#[tokio::test]
async fn a_kubeconfig_is_ready_to_use() {
    let (server, _) = made().await;
    server.post("/v1/clusters", r#"{"name":"k","cluster_template_id":"kube"}"#).send().await.is(202);
    settled(&server, "/v1/clusters/k", "CREATE_COMPLETE").await;
    let path = "/v1/clusters/k/kubeconfig";
    let answer = server.get(path).send().await.is(200);
    assert_eq!(answer.header("cache-control"), Some("no-store"));
    let config = answer.json();
    assert_eq!(
        (&config["kind"], &config["current-context"], &config["users"][0]["name"]),
        (&json!("Config"), &json!("k"), &json!("admin"))
    );
    assert_eq!(config["contexts"][0], json!({"name": "k", "context": {"cluster": "k", "user": "admin"}}));
    assert_eq!(config["clusters"][0]["cluster"]["server"], "tcp://192.0.2.1:2376");
    let shown = server.get("/v1/certificates/k").send().await.is(200).json();
    assert_eq!(
        decoded(&config, "clusters", "cluster", "certificate-authority-data"),
        shown["pem"].as_str().unwrap()
    );
    let certificate = decoded(&config, "users", "user", "client-certificate-data");
    assert!(signed_by(&certificate, shown["pem"].as_str().unwrap()));
    look(&certificate, |parsed| assert_eq!(parsed.subject().to_string(), "O=system:masters, CN=admin"));
    assert!(decoded(&config, "users", "user", "client-key-data").starts_with("-----BEGIN PRIVATE KEY-----"));
    assert_ne!(
        server.get(path).send().await.is(200).json()["users"],
        config["users"],
        "nothing is kept of the key"
    );
    for (who, status) in [("admin", 200), ("colleague", 403), ("reader", 403), ("other", 404)] {
        server.get(path).as_(who).send().await.is(status);
    }
    racks(&server).await;
    server.post("/v1/clusters", r#"{"name":"s","cluster_template_id":"racks"}"#).send().await.is(202);
    settled(&server, "/v1/clusters/s", "CREATE_COMPLETE").await;
    let told = server.get("/v1/clusters/s/kubeconfig").send().await.is(400);
    assert!(told.text.contains("not kubernetes"), "{}", told.text);
    let attached = r#"{"name":"attached","coe":"kubernetes","image_id":"i","driver":"attach"}"#;
    server.post("/v1/clustertemplates", attached).send().await.is(201);
    server.post("/v1/clusters", r#"{"name":"a","cluster_template_id":"attached"}"#).send().await.is(202);
    let told = server.get("/v1/clusters/a/kubeconfig").send().await.is(400);
    assert!(told.text.contains("driver attach"), "{}", told.text);
    let open = r#"{"name":"open","coe":"kubernetes","image_id":"i","driver":"racks","tls_disabled":true}"#;
    server.post("/v1/clustertemplates", open).send().await.is(201);
    server.post("/v1/clusters", r#"{"name":"o","cluster_template_id":"open"}"#).send().await.is(202);
    settled(&server, "/v1/clusters/o", "CREATE_COMPLETE").await;
    let config = server.get("/v1/clusters/o/kubeconfig").send().await.is(200).json();
    assert_eq!(
        (&config["users"][0]["user"], &config["clusters"][0]["cluster"]),
        (&json!({}), &json!({"server": "tcp://192.0.2.1:2376"}))
    );
    server.ask("PATCH", "/v1/certificates/o").send().await.is(400);
    server.get("/v1/certificates/o").send().await.is(200);
}
