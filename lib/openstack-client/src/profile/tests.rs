//! Realistic `clouds.yaml` files and variables.

use super::*;

const CLOUDS: &str = "
clouds:
  lab: &lab
    auth: {auth_url: 'http://lab/v3', username: ann, project-name: ops, \
                      user_domain_name: Staff}
    identity_api_version: 3
    regions: [{name: north}, south]
  \
                      robot:
    <<: *lab
    auth_type: v3applicationcredential
    auth: {auth_url: 'http://lab/v3', \
                      application_credential_id: i, application_credential_secret: s}
";

/// Returns the profile for these files in the default directory and these variables.
fn found(files: &[(&str, &str)], variables: &str) -> Result<Option<Profile>, Error> {
    let home = tempfile::tempdir().unwrap();
    let directory = home.path().join(".config/openstack");
    std::fs::create_dir_all(&directory).unwrap();
    for (name, text) in files {
        std::fs::write(directory.join(name), text).unwrap();
    }
    let pairs = variables
        .split(' ')
        .filter_map(|pair| pair.split_once('='))
        .chain([("HOME", home.path().to_str().unwrap())]);
    Profile::find(None, &pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

fn complaint(files: &[(&str, &str)], variables: &str) -> String {
    found(files, variables)
        .and_then(|profile| profile.unwrap().session(Limits::default()))
        .unwrap_err()
        .to_string()
}

fn ann() -> Credentials {
    Credentials::Password {
        user: User::Name { name: "ann".into(), domain: DomainRef::Name("Staff".into()) },
        password: Secret::new("0070"),
        scope: Scope::ProjectNamed { name: "ops".into(), domain: DomainRef::Id("default".into()) },
    }
}

#[test]
fn named_cloud_merges_its_secure_entry() {
    let from_windows = format!("\u{feff}{}", CLOUDS.replace('\n', "\r\n"));
    for clouds in [CLOUDS, &from_windows] {
        let files = [("clouds.yaml", clouds), ("secure.yaml", "clouds: {lab: {auth: {password: 0070}}}")];
        let lab = found(&files, "OS_CLOUD=lab").unwrap().unwrap();
        assert_eq!((lab.credentials().unwrap(), lab.get("region_name")), (ann(), Some("north")));
        assert!(!format!("{lab:?}").contains("0070"));
        let robot = found(&files, "OS_CLOUD=robot OS_REGION_NAME=south").unwrap().unwrap();
        assert_eq!(
            robot.credentials().unwrap(),
            Credentials::Application { id: "i".into(), secret: Secret::new("s") }
        );
        assert_eq!(robot.get("region_name"), Some("south"));
    }
}

#[test]
fn variables_define_a_cloud_if_they_give_an_auth_url() {
    let of = |variables: &str| {
        found(&[], &format!("OS_AUTH_URL=http://lab {variables}")).unwrap().unwrap().credentials().unwrap()
    };
    assert_eq!(
        of("OS_CLOUD= OS_PROJECT_ID= OS_USERNAME=ann OS_PASSWORD=0070 OS_TENANT_NAME=ops \
            OS_USER_DOMAIN_NAME=Staff"),
        ann()
    );
    assert_eq!(
        of("OS_TOKEN=t OS_SYSTEM_SCOPE=all"),
        Credentials::Token { token: Secret::new("t"), scope: Scope::System }
    );
    assert!(found(&[("clouds.yaml", CLOUDS)], "OS_USERNAME=ann").unwrap().is_none());
}

#[test]
fn the_password_of_another_cloud_is_not_sent_to_a_named_cloud() {
    assert_eq!(
        complaint(&[("clouds.yaml", CLOUDS)], "OS_CLOUD=lab OS_AUTH_URL=http://other OS_PASSWORD=other"),
        "clouds.yaml: password of the cloud lab is missing"
    );
}

#[test]
fn errors_name_the_option_as_written_and_hide_secrets() {
    assert_eq!(complaint(&[], "OS_AUTH_URL=http://lab OS_USERNAME=ann"), "OS_PASSWORD is missing");
    assert!(
        complaint(&[], "OS_AUTH_URL=http://lab OS_AUTH_TYPE=v3oidcpassword")
            .starts_with("OS_AUTH_TYPE is v3oidcpassword, which is not")
    );
    assert!(
        complaint(&[], "OS_AUTH_URL=http://lab OS_CACERT=/nowhere").starts_with("OS_CACERT names /nowhere")
    );
    assert!(
        complaint(&[("clouds.yml", CLOUDS)], "OS_CLOUD=lap")
            .ends_with("has no cloud lap; it has: lab, robot")
    );
    let broken =
        complaint(&[("clouds.yaml", "clouds:\n  lab:\n    auth: {password: [hunter2]}\n")], "OS_CLOUD=lab");
    assert!(broken.contains("clouds.yaml:3: ") && !broken.contains("hunter2"), "{broken}");
}

fn lab(entry: &str, variables: &str) -> Profile {
    let others = "cache: {expiration: {server: 5}}\nclouds:\n  odd: {auth: [a], regions: 3}\n  none:\n";
    found(
        &[("clouds.yaml", &format!("{others}  lab: {{{entry}}}\n---\n"))],
        &format!("OS_CLOUD=lab {variables}"),
    )
    .unwrap()
    .unwrap()
}

#[test]
fn variables_override_a_named_cloud() {
    let entry = "auth: {auth_url: 'http://lab/v3', username: ann, password: old, project_name: dev, \
                 user_domain_name: Staff}";
    for more in ["", "OS_AUTH_URL=http://lab/", "OS_TOKEN=stale"] {
        assert_eq!(
            lab(entry, &format!("OS_PASSWORD=0070\r OS_TENANT_NAME=ops {more}")).credentials().unwrap(),
            ann(),
            "{more}"
        );
    }
}

#[test]
fn options_may_be_beside_auth_and_have_old_names() {
    let profile = lab(
        "auth_type: v2password, auth: {auth-url: 'http://lab:5000/v2.0/', tenant_name: ops, auth_methods: \
         [a]}, username: ann, password: 0070, user_domain_name: Staff, region_name: 'north,south', \
         endpoint_type: adminURL, networks: [{name: n}]",
        "",
    );
    assert_eq!(
        (profile.credentials().unwrap(), profile.get("region_name"), profile.get("interface")),
        (ann(), Some("north"), Some("adminURL"))
    );
    assert_eq!(profile.session(Limits::default()).unwrap().auth_url(), "http://lab:5000/v3");
}

#[test]
fn an_application_credential_may_be_given_by_name() {
    let entry = "auth_type: v3applicationcredential, auth: {user_id: 7, application_credential_name: ci, \
                 application_credential_secret: s}";
    assert_eq!(
        lab(entry, "").credentials().unwrap().body()["auth"]["identity"]["application_credential"],
        serde_json::json!({"name": "ci", "user": {"id": "7"}, "secret": "s"})
    );
}

#[test]
fn a_vendor_profile_and_region_values_are_merged() {
    let public = "public-clouds: {acme: {auth: {auth_url: 'https://{region_name}.acme.example'}, regions: \
                  [one, {name: two, values: {interface: internal}}]}}";
    let files = [("clouds.yaml", "clouds: {lab: {profile: acme}}"), ("clouds-public.yaml", public)];
    for (variables, url, interface) in [
        ("", "https://one.acme.example", None),
        ("OS_REGION_NAME=two", "https://two.acme.example", Some("internal")),
    ] {
        let profile = found(&files, &format!("OS_CLOUD=lab {variables}")).unwrap().unwrap();
        assert_eq!((profile.auth_url().unwrap().as_str(), profile.get("interface")), (url, interface));
    }
    assert!(complaint(&files[..1], "OS_CLOUD=lab").contains("for the profile acme"));
}

#[test]
fn certificates_are_verified_unless_the_cloud_turns_that_off() {
    for (entry, insecure) in [
        ("", false),
        ("verify: true", false),
        ("verify: ca.pem", false),
        ("verify: False", true),
        ("insecure: yes", true),
    ] {
        assert_eq!(lab(entry, "OS_INSECURE=true").is_insecure(), insecure, "{entry}");
    }
    for option in ["verify", "cacert", "cert"] {
        let error = lab(&format!("{option}: ~/missing.pem"), "")
            .transport(Limits::default())
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(&format!("{option} of the cloud lab names /")) && !error.contains('~'),
            "{error}"
        );
    }
}

#[tokio::test]
async fn endpoints_of_the_profile_replace_the_catalog() {
    use testkit::backend::{Backend, cloud};
    let backend = Backend::start_cloud().await.unwrap();
    backend.cloud(|fake| {
        fake.identity.add_token("fixed", cloud::describe_token("u", cloud::Scope::System, &[]))
    });
    let identity = backend.identity();
    let password = cloud::PASSWORD;
    let image = identity.replace("identity/v3", "image");
    // The unscoped token of the first entry has no catalog.
    for (entry, sent) in [
        (
            format!(
                "auth: {{auth_url: '{identity}', user_id: demo, password: {password}}}, \
                 image_endpoint_override: '{image}/'"
            ),
            "token-1",
        ),
        (format!("auth_type: admin_token, auth: {{endpoint: '{image}', token: fixed}}"), "fixed"),
        (format!("auth_type: token_endpoint, auth: {{url: '{image}/v2', token: fixed}}"), "fixed"),
    ] {
        let session = lab(&entry, "").service_session(Limits::default(), &["image"]).unwrap();
        session.get::<serde_json::Value>(crate::Target::GLANCE, "/images").await.unwrap();
        let request = backend.cloud(|fake| fake.faults.take_requests()).pop().unwrap();
        assert_eq!((request.line.as_str(), request.header("x-auth-token")), ("GET /image/v2/images", sent));
    }
}
