//! All checks together, of a small cloud that speaks real HTTP.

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

/// What is wrong with a cloud.
#[derive(Clone, Copy)]
struct Cloud {
    role: &'static str,
    distro: Option<&'static str>,
    /// What Heat says to a stack without a name.
    stacks: u16,
    /// Whether the catalog names Heat.
    heat: bool,
}

const FIT: Cloud = Cloud { role: "admin", distro: Some("fedora-coreos"), stacks: 400, heat: true };

async fn answer(State((cloud, url)): State<(Cloud, Arc<str>)>, method: Method, uri: Uri, _body: Bytes) -> Response {
    let of = |status: u16, body: Value| {
        let answer = Response::builder().status(StatusCode::from_u16(status).unwrap()).header("x-subject-token", "t");
        answer.body(Body::from(body.to_string())).unwrap()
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

/// What is found of a member in this folder that uses such a cloud: the check with its state and words, and what is to be done.
async fn examined(cloud: Cloud, folder: &Path) -> Vec<(String, String)> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().fallback(answer).with_state((cloud, Arc::from(url.as_str())));
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    let key = folder.join("secrets.key");
    if !key.exists() {
        crate::certificates::secrets_key(&key).unwrap();
    }
    let (key, folder, auth_url) = (key.display().to_string(), folder.display().to_string(), format!("{url}/v3"));
    let told: [(&str, &str); 12] = [
        ("peer.insecure", "true"),
        ("member.data_dir", &folder),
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
    // How fast the disk of a test is says nothing.
    let findings = findings.into_iter().filter(|finding| finding.about != "disk");
    findings.map(|finding| (format!("{} {}: {}", finding.about, finding.verdict.word(), finding.found), finding.cure)).collect()
}

/// What has to be mended, and how.
async fn wrong(cloud: Cloud, folder: &Path) -> Vec<(String, String)> {
    examined(cloud, folder).await.into_iter().filter(|(found, _)| found.contains("MEND: ")).collect()
}

#[tokio::test]
async fn what_is_well_is_said_as_well() {
    let folder = tempfile::tempdir().unwrap();
    let findings = examined(FIT, folder.path()).await;
    let said = |words: &str| assert!(findings.iter().any(|(found, _)| found.starts_with(words)), "{words}: {findings:?}");
    said("keystone good: jeroboam may validate tokens");
    said("services good: Nova answers");
    said("services good: Heat answers");
    said("heat good: jeroboam may make stacks in the project service");
    said("services note: the catalog names no endpoint for Cinder");
    said("images good: 1 of 1 images say in os_distro what is in them: core");
    said("clocks good: ");
    said("clocks note: no member runs here yet");
    said("certificates note: members speak to each other in the clear");
    said("secrets good: ");
    assert!(!findings.iter().any(|(found, _)| found.contains("MEND: ")), "{findings:?}");
}

#[tokio::test]
async fn each_thing_that_is_wrong_is_found_with_its_cure() {
    let folder = tempfile::tempdir().unwrap();
    let cases = [
        (
            Cloud { role: "member", ..FIT },
            "jeroboam has only the roles member",
            "openstack role add --user jeroboam --project service service",
        ),
        (Cloud { distro: None, ..FIT }, "none of 1 images", "openstack image set --property os_distro"),
        (
            Cloud { stacks: 403, ..FIT },
            "may make no stacks in the project service: no",
            "openstack role add --user jeroboam --project service member",
        ),
        (Cloud { heat: false, ..FIT }, "names no endpoint for Heat", "openstack endpoint create"),
    ];
    for (cloud, found, cure) in cases {
        let wrong = wrong(cloud, folder.path()).await;
        let [(told, mended)] = wrong.as_slice() else { panic!("{found}: {wrong:?}") };
        assert!(told.contains(found) && mended.contains(cure), "{wrong:?}");
    }
}
