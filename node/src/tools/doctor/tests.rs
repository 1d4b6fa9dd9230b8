//! Runs all checks against a mock cloud over HTTP.

use std::path::Path;

use serde_json::json;
use testkit::backend::{
    Backend,
    cloud::{Cloud as FakeCloud, Endpoint, Fault, PASSWORD, PROJECT, SECRET, Scope, Service, describe_token},
};

use super::{Verdict, examine};
use crate::base::config::{Config, Sources};

/// The mock cloud's behaviour.
#[derive(Clone, Copy)]
struct Cloud {
    role: &'static str,
    distro: Option<&'static str>,
    heat_fault: Option<Fault>,
    /// The number of stacks in the project.
    stack_count: u64,
    /// The interface at which the catalog has Heat, if at any.
    heat_interface: Option<&'static str>,
    /// If the driver has an application credential, whether that is restricted.
    restricted: Option<bool>,
    forbids_trusts: bool,
}

const FIT: Cloud = Cloud {
    role: "admin",
    distro: Some("debian"),
    heat_fault: None,
    stack_count: 3,
    heat_interface: Some("public"),
    restricted: None,
    forbids_trusts: false,
};

impl Cloud {
    fn apply(self, fake: &mut FakeCloud) {
        fake.add_user("jeroboam", PROJECT, &[self.role]);
        fake.catalog = [Service::Nova, Service::Glance, Service::Neutron].map(Endpoint::public).to_vec();
        fake.catalog.extend(
            self.heat_interface.map(|interface| Endpoint { interface, ..Endpoint::public(Service::Heat) }),
        );
        fake.resources.add("images", json!({"name": "core", "os_distro": self.distro}));
        fake.resources.all("application_credentials")[0]["unrestricted"] =
            json!(self.restricted == Some(false));
        fake.identity.forbids_trusts = self.forbids_trusts;
        self.heat_fault.inspect(|fault| fake.faults.inject(Service::Heat, *fault));
    }
}

/// Runs the checks and returns each finding as a line of text with its fix.
async fn examined(cloud: Cloud, directory: &Path) -> Vec<(String, String)> {
    examined_with(cloud, directory, &[]).await
}

async fn examined_with(cloud: Cloud, directory: &Path, more: &[(&str, &str)]) -> Vec<(String, String)> {
    let backend = Backend::start_cloud().await.unwrap();
    // `happen` sends no token.
    backend
        .cloud(|fake| fake.identity.add_token("", describe_token("earlier", Scope::Project(PROJECT), &[])));
    for number in 0..cloud.stack_count {
        let stack =
            json!({"stack_name": format!("s{number}"), "template": "heat_template_version: 2018-08-31"});
        assert_eq!(backend.happen(&format!("POST /orchestration/v1/{PROJECT}/stacks"), &stack), 201);
    }
    backend.cloud(|fake| cloud.apply(fake));
    let secret = directory.join("secret").display().to_string();
    std::fs::write(&secret, if cloud.restricted.is_some() { SECRET } else { PASSWORD }).unwrap();
    let account: &[(&str, &str)] = match cloud.restricted {
        None => &[
            ("drivers.heat.user", "jeroboam"),
            ("drivers.heat.password_file", &secret),
            ("drivers.heat.project", "service"),
        ],
        Some(_) => &[
            ("drivers.heat.application_credential", "conductor-credential"),
            ("drivers.heat.application_credential_secret_file", &secret),
        ],
    };
    let key = directory.join("secrets.key");
    if !key.exists() {
        crate::base::certificates::create_master_key(&key).unwrap();
    }
    let key = key.display().to_string();
    let directory = directory.display().to_string();
    let auth_url = backend.identity();
    let told: [(&str, &str); 12] = [
        ("cluster.bootstrap", "true"),
        ("api.listen", "127.0.0.1:0"),
        ("peer.listen", "127.0.0.1:0"),
        ("peer.insecure", "true"),
        ("member.data_dir", &directory),
        ("secrets.key_file", &key),
        ("keystone.auth_url", &auth_url),
        ("keystone.username", "jeroboam"),
        ("keystone.password", PASSWORD),
        ("drivers.docker.endpoint", ""),
        ("drivers.heat.auth_url", &auth_url),
        ("drivers.heat.api_cidr", "10.0.0.0/24"),
    ];
    let flags = told
        .iter()
        .chain(account)
        .chain(more)
        .map(|&(key, value)| (key.to_owned(), value.to_owned(), "--set".to_owned()))
        .collect();
    let config = Config::load(&Sources { flags, ..Sources::default() }).unwrap();
    let findings = examine(&config).await;
    assert!(
        findings.iter().all(|finding| finding.cure.is_empty() == (finding.verdict == Verdict::Good)),
        "{findings:?}"
    );
    // The test host's disk speed is irrelevant.
    let findings = findings.into_iter().filter(|finding| finding.about != "disk");
    findings
        .map(|finding| {
            (format!("{} {}: {}", finding.about, finding.verdict.word(), finding.found), finding.cure)
        })
        .collect()
}

/// Returns the failed findings with their fixes.
async fn wrong(cloud: Cloud, directory: &Path) -> Vec<(String, String)> {
    examined(cloud, directory).await.into_iter().filter(|(found, _)| found.contains("FAIL: ")).collect()
}

#[tokio::test]
async fn passing_checks_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    let findings = examined(FIT, directory.path()).await;
    let said = |words: &str| {
        assert!(findings.iter().any(|(found, _)| found.starts_with(words)), "{words}: {findings:?}")
    };
    said("keystone ok: jeroboam may validate tokens");
    said("services ok: Nova responds");
    said("services ok: Heat responds");
    said("heat ok: jeroboam may create stacks in the project service");
    said("services note: the service catalog has no endpoint for Cinder");
    said("images ok: 1 of 1 images have an os_distro with cloud-init: core");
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
            Cloud { heat_fault: Some(Fault::Error(403, "no")), ..FIT },
            "may not create stacks in the project service: no",
            "openstack role add --user jeroboam --project service member",
        ),
        (
            Cloud { restricted: Some(true), ..FIT },
            "forbids trusts to this application credential",
            "drivers.heat.user",
        ),
        (
            Cloud { restricted: Some(false), forbids_trusts: true, ..FIT },
            "forbids trusts to this application credential",
            "drivers.heat.user",
        ),
        (Cloud { heat_interface: None, ..FIT }, "has no endpoint for Heat", "openstack endpoint create"),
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
    findings
        .iter()
        .filter(|(found, _)| found.starts_with("heat "))
        .map(|(found, cure)| format!("{found}; {cure}\n"))
        .collect()
}

#[tokio::test]
async fn an_application_credential_that_still_works_gets_a_note() {
    let found = about_heat(Cloud { restricted: Some(false), ..FIT }, &[]).await;
    assert!(
        found.contains("heat note: the driver uses an application credential")
            && !found.contains("--unrestricted"),
        "{found}"
    );
    assert!(!about_heat(FIT, &[]).await.contains("application credential"));
}

#[tokio::test]
async fn a_project_near_heats_stack_limit_gets_a_note() {
    let few = Cloud { role: "service", ..FIT };
    let many = Cloud { role: "service", stack_count: 500, ..FIT };
    assert!(about_heat(few, &[]).await.contains("heat ok: the project has 3 stacks"));
    let found = about_heat(many, &[]).await;
    assert!(
        found.contains("heat note: the project has 500 stacks") && found.contains("max_stacks_per_tenant"),
        "{found}"
    );
    assert!(!about_heat(Cloud { role: "admin", ..many }, &[]).await.contains("500"));
    assert!(!about_heat(many, &[("drivers.heat.tenant_projects", "true")]).await.contains("500"));
}

#[tokio::test]
async fn heat_is_called_at_the_configured_interface() {
    let internal = Cloud { heat_interface: Some("internal"), ..FIT };
    assert_eq!(about_heat(internal, &[]).await, "");
    assert!(
        about_heat(internal, &[("drivers.heat.interface", "internal")])
            .await
            .starts_with("heat ok: jeroboam may create stacks")
    );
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
    let found =
        about_heat(FIT, &[("drivers.heat.ca_file", &bundle), ("drivers.heat.node_ca_file", &one)]).await;
    assert!(found.starts_with("heat ok: ") && !found.contains("FAIL"), "{found}");
}
