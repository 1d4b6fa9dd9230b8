//! Runs all checks against a mock cloud over HTTP.

use std::{path::Path, sync::Arc};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::State,
    response::Response,
};
use http::{Method, StatusCode, Uri};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::{Verdict, examine};
use crate::config::{Config, Sources};

/// The mock cloud's behaviour.
#[derive(Clone, Copy)]
struct Cloud {
    role: &'static str,
    distro: Option<&'static str>,
    /// Heat's status code for a stack without a name.
    stacks: u16,
    /// Whether the catalog names Heat.
    heat: bool,
}

const FIT: Cloud = Cloud { role: "admin", distro: Some("fedora-coreos"), stacks: 400, heat: true };

async fn respond(State((cloud, url)): State<(Cloud, Arc<str>)>, method: Method, uri: Uri, _body: Bytes) -> Response {
    let of = |status: u16, body: Value| {
        let response = Response::builder().status(StatusCode::from_u16(status).unwrap()).header("x-subject-token", "t");
        response.body(Body::from(body.to_string())).unwrap()
    };
    let service =
        |kind: &str| json!({"type": kind, "endpoints": [{"interface": "public", "region_id": "here", "url": format!("{url}/{kind}")}]});
    match (method, uri.path()) {
        (Method::POST, "/v3/auth/tokens") => {
            let mut catalog = vec![service("compute"), service("image"), service("network")];
            catalog.extend(cloud.heat.then(|| service("orchestration")));
            let token = json!({
                "user": {"id": "u", "name": "jeroboam"}, "project": {"id": "p", "name": "service"}, "roles": [{"id": "r", "name": cloud.role}],
                "issued_at": "2026-01-01T00:00:00.000000Z", "expires_at": "2026-01-01T01:00:00.000000Z", "catalog": catalog,
            });
            of(201, json!({"token": token}))
        }
        (Method::GET, "/image/v2/images") => of(200, json!({"images": [{"id": "i", "name": "core", "os_distro": cloud.distro}]})),
        (Method::POST, "/orchestration/stacks") => of(cloud.stacks, json!({"error": {"message": "no"}})),
        _ => of(200, json!({})),
    }
}

/// Runs the checks and returns each finding as a line of text with its fix.
async fn examined(cloud: Cloud, directory: &Path) -> Vec<(String, String)> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().fallback(respond).with_state((cloud, Arc::from(url.as_str())));
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    let key = directory.join("secrets.key");
    if !key.exists() {
        crate::certificates::create_master_key(&key).unwrap();
    }
    let (key, directory, auth_url) = (key.display().to_string(), directory.display().to_string(), format!("{url}/v3"));
    let told: [(&str, &str); 12] = [
        ("peer.insecure", "true"),
        ("member.data_dir", &directory),
        ("secrets.key_file", &key),
        ("keystone.auth_url", &auth_url),
        ("keystone.username", "jeroboam"),
        ("keystone.password", "pw"),
        ("drivers.docker.endpoint", ""),
        ("drivers.heat.auth_url", &auth_url),
        ("drivers.heat.user", "jeroboam"),
        ("drivers.heat.password_file", &key),
        ("drivers.heat.project", "service"),
        ("drivers.heat.api_cidr", "10.0.0.0/24"),
    ];
    let flags = told.map(|(key, value)| (key.to_owned(), value.to_owned(), "--set".to_owned())).to_vec();
    let config = Config::load(&Sources { flags, ..Sources::default() }).unwrap();
    let findings = examine(&config).await;
    assert!(findings.iter().all(|finding| finding.cure.is_empty() == (finding.verdict == Verdict::Good)), "{findings:?}");
    // The test host's disk speed is irrelevant.
    let findings = findings.into_iter().filter(|finding| finding.about != "disk");
    findings.map(|finding| (format!("{} {}: {}", finding.about, finding.verdict.word(), finding.found), finding.cure)).collect()
}

/// Returns the failed findings with their fixes.
async fn wrong(cloud: Cloud, directory: &Path) -> Vec<(String, String)> {
    examined(cloud, directory).await.into_iter().filter(|(found, _)| found.contains("FAIL: ")).collect()
}

#[tokio::test]
async fn what_is_well_is_said_as_well() {
    let directory = tempfile::tempdir().unwrap();
    let findings = examined(FIT, directory.path()).await;
    let said = |words: &str| assert!(findings.iter().any(|(found, _)| found.starts_with(words)), "{words}: {findings:?}");
    said("keystone ok: jeroboam may validate tokens");
    said("services ok: Nova responds");
    said("services ok: Heat responds");
    said("heat ok: jeroboam may create stacks in the project service");
    said("services note: the service catalog has no endpoint for Cinder");
    said("images ok: 1 of 1 images have the os_distro property: core");
    said("clocks ok: ");
    said("clocks note: the local member is not running");
    said("certificates note: peer connections use no TLS");
    said("secrets ok: ");
    assert!(!findings.iter().any(|(found, _)| found.contains("FAIL: ")), "{findings:?}");
}

#[tokio::test]
async fn each_thing_that_is_wrong_is_found_with_its_cure() {
    let directory = tempfile::tempdir().unwrap();
    let cases = [
        (
            Cloud { role: "member", ..FIT },
            "jeroboam has only the roles member",
            "openstack role add --user jeroboam --project service service",
        ),
        (Cloud { distro: None, ..FIT }, "none of 1 images", "openstack image set --property os_distro"),
        (
            Cloud { stacks: 403, ..FIT },
            "may not create stacks in the project service: no",
            "openstack role add --user jeroboam --project service member",
        ),
        (Cloud { heat: false, ..FIT }, "has no endpoint for Heat", "openstack endpoint create"),
    ];
    for (cloud, found, cure) in cases {
        let wrong = wrong(cloud, directory.path()).await;
        let [(told, mended)] = wrong.as_slice() else { panic!("{found}: {wrong:?}") };
        assert!(told.contains(found) && mended.contains(cure), "{wrong:?}");
    }
}
