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
    /// The interface at which the catalog has Heat.
    heat_interface: &'static str,
    /// The number of stacks in the project.
    stack_count: u64,
    /// For a token of an application credential, whether that is restricted.
    restricted: Option<bool>,
    /// Keystone's status code for a list of trusts.
    trusts: u16,
}

const FIT: Cloud = Cloud {
    role: "admin",
    distro: Some("fedora-coreos"),
    stacks: 400,
    heat: true,
    heat_interface: "public",
    stack_count: 3,
    restricted: None,
    trusts: 200,
};

async fn respond(State((cloud, url)): State<(Cloud, Arc<str>)>, method: Method, uri: Uri, _body: Bytes) -> Response {
    let of = |status: u16, body: Value| {
        let response = Response::builder().status(StatusCode::from_u16(status).unwrap()).header("x-subject-token", "t");
        response.body(Body::from(body.to_string())).unwrap()
    };
    let service = |kind: &str| {
        let interface = if kind == "orchestration" { cloud.heat_interface } else { "public" };
        json!({"type": kind, "endpoints": [{"interface": interface, "region_id": "here", "url": format!("{url}/{kind}")}]})
    };
    match (method, uri.path()) {
        (Method::POST, "/v3/auth/tokens") => {
            let mut catalog = vec![service("compute"), service("image"), service("network")];
            catalog.extend(cloud.heat.then(|| service("orchestration")));
            let token = json!({
                "user": {"id": "u", "name": "jeroboam"}, "project": {"id": "p", "name": "service"}, "roles": [{"id": "r", "name": cloud.role}],
                "issued_at": "2026-01-01T00:00:00.000000Z", "expires_at": "2026-01-01T01:00:00.000000Z", "catalog": catalog,
                "application_credential": cloud.restricted.map(|restricted| json!({"id": "a", "restricted": restricted})),
            });
            of(201, json!({"token": token}))
        }
        (Method::GET, "/image/v2/images") => of(200, json!({"images": [{"id": "i", "name": "core", "os_distro": cloud.distro}]})),
        (Method::POST, "/orchestration/stacks") => of(cloud.stacks, json!({"error": {"message": "no"}})),
        (Method::GET, "/orchestration/stacks") if uri.query().is_some_and(|query| query.contains("with_count=true")) => {
            of(200, json!({"stacks": [], "count": cloud.stack_count}))
        }
        (Method::GET, "/v3/OS-TRUST/trusts") => of(cloud.trusts, json!({"trusts": []})),
        _ => of(200, json!({})),
    }
}

/// Runs the checks and returns each finding as a line of text with its fix.
async fn examined(cloud: Cloud, directory: &Path) -> Vec<(String, String)> {
    examined_with(cloud, directory, &[]).await
}

async fn examined_with(cloud: Cloud, directory: &Path, more: &[(&str, &str)]) -> Vec<(String, String)> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().fallback(respond).with_state((cloud, Arc::from(url.as_str())));
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    let key = directory.join("secrets.key");
    if !key.exists() {
        crate::certificates::create_master_key(&key).unwrap();
    }
    let (key, directory, auth_url) = (key.display().to_string(), directory.display().to_string(), format!("{url}/v3"));
    let told: [(&str, &str); 15] = [
        ("cluster.bootstrap", "true"),
        ("api.listen", "127.0.0.1:0"),
        ("peer.listen", "127.0.0.1:0"),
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
    let flags = told.iter().chain(more).map(|&(key, value)| (key.to_owned(), value.to_owned(), "--set".to_owned())).collect();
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
async fn passing_checks_are_reported() {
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
    said("start ok: the member will create a new Raft group");
    assert!(!findings.iter().any(|(found, _)| found.contains("FAIL: ")), "{findings:?}");
}

#[tokio::test]
async fn each_problem_is_reported_with_its_fix() {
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
        (Cloud { restricted: Some(true), ..FIT }, "forbids trusts to this application credential", "drivers.heat.user"),
        (Cloud { restricted: Some(false), trusts: 403, ..FIT }, "forbids trusts to this application credential", "drivers.heat.user"),
        (Cloud { heat: false, ..FIT }, "has no endpoint for Heat", "openstack endpoint create"),
    ];
    for (cloud, found, cure) in cases {
        let wrong = wrong(cloud, directory.path()).await;
        let [(told, mended)] = wrong.as_slice() else { panic!("{found}: {wrong:?}") };
        assert!(told.contains(found) && mended.contains(cure), "{wrong:?}");
    }
}

/// Returns the findings of the check `heat`, each followed by its fix.
async fn about_heat(cloud: Cloud, flags: &[(&str, &str)]) -> String {
    let findings = examined_with(cloud, tempfile::tempdir().unwrap().path(), flags).await;
    findings.iter().filter(|(found, _)| found.starts_with("heat ")).map(|(found, cure)| format!("{found}; {cure}\n")).collect()
}

#[tokio::test]
async fn an_application_credential_that_still_works_gets_a_note() {
    let found = about_heat(Cloud { restricted: Some(false), ..FIT }, &[]).await;
    assert!(found.contains("heat note: the driver uses an application credential") && !found.contains("--unrestricted"), "{found}");
    assert!(!about_heat(FIT, &[]).await.contains("application credential"));
}

#[tokio::test]
async fn a_project_near_heats_stack_limit_gets_a_note() {
    let (few, many) = (Cloud { role: "service", ..FIT }, Cloud { role: "service", stack_count: 500, ..FIT });
    assert!(about_heat(few, &[]).await.contains("heat ok: the project has 3 stacks"));
    let found = about_heat(many, &[]).await;
    assert!(found.contains("heat note: the project has 500 stacks") && found.contains("max_stacks_per_tenant"), "{found}");
    assert!(!about_heat(Cloud { role: "admin", ..many }, &[]).await.contains("500"));
    assert!(!about_heat(many, &[("drivers.heat.tenant_projects", "true")]).await.contains("500"));
}

#[tokio::test]
async fn heat_is_called_at_the_configured_interface() {
    let internal = Cloud { heat_interface: "internal", ..FIT };
    assert_eq!(about_heat(internal, &[]).await, "");
    assert!(about_heat(internal, &[("drivers.heat.interface", "internal")]).await.starts_with("heat ok: jeroboam may create stacks"));
}

#[tokio::test]
async fn a_ca_bundle_that_does_not_fit_into_user_data_fails_until_nodes_get_their_own() {
    let directory = tempfile::tempdir().unwrap();
    let authority = ::certificates::CertificateAuthority::new("cloud", 1_800_000_000_000).unwrap();
    let [one, bundle] = [("one.pem", 1), ("bundle.pem", 40)].map(|(name, copies)| {
        let path = directory.path().join(name);
        std::fs::write(&path, authority.certificate_pem().repeat(copies)).unwrap();
        path.display().to_string()
    });
    let found = about_heat(FIT, &[("drivers.heat.ca_file", &bundle)]).await;
    assert!(found.contains("heat FAIL: the CA certificates for nodes (drivers.heat.node_ca_file"), "{found}");
    let found = about_heat(FIT, &[("drivers.heat.ca_file", &bundle), ("drivers.heat.node_ca_file", &one)]).await;
    assert!(found.starts_with("heat ok: ") && !found.contains("FAIL"), "{found}");
}
