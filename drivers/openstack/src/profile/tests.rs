//! Files and variables as people have them.

use super::*;

const CLOUDS: &str = "
clouds:
  lab: &lab
    auth: {auth_url: 'http://lab/v3', username: ann, project-name: ops, user_domain_name: Staff}
    identity_api_version: 3
    regions: [{name: north}, south]
  robot:
    <<: *lab
    auth_type: v3applicationcredential
    auth: {auth_url: 'http://lab/v3', application_credential_id: i, application_credential_secret: s}
";

/// The profile of somebody with these files in the usual place, and these variables.
fn found(files: &[(&str, &str)], variables: &str) -> Result<Option<Profile>, Error> {
    let home = tempfile::tempdir().unwrap();
    let folder = home.path().join(".config/openstack");
    std::fs::create_dir_all(&folder).unwrap();
    for (name, text) in files {
        std::fs::write(folder.join(name), text).unwrap();
    }
    let pairs = variables.split(' ').filter_map(|pair| pair.split_once('=')).chain([("HOME", home.path().to_str().unwrap())]);
    Profile::find(None, &pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

fn complaint(files: &[(&str, &str)], variables: &str) -> String {
    found(files, variables).and_then(|profile| profile.unwrap().session(Limits::default())).unwrap_err().to_string()
}

fn ann() -> Credentials {
    Credentials::Password {
        user: User::Name { name: "ann".into(), domain: Realm::Name("Staff".into()) },
        password: Secret::new("0070"),
        scope: Scope::ProjectNamed { name: "ops".into(), domain: Realm::Id("default".into()) },
    }
}

#[test]
fn a_named_cloud_is_its_entry_with_its_secrets_laid_over_it() {
    let from_windows = format!("\u{feff}{}", CLOUDS.replace('\n', "\r\n"));
    for clouds in [CLOUDS, &from_windows] {
        let files = [("clouds.yaml", clouds), ("secure.yaml", "clouds: {lab: {auth: {password: 0070}}}")];
        let lab = found(&files, "OS_CLOUD=lab").unwrap().unwrap();
        assert_eq!((lab.credentials().unwrap(), lab.get("region_name")), (ann(), Some("north")));
        assert!(!format!("{lab:?}").contains("0070"));
        let robot = found(&files, "OS_CLOUD=robot OS_REGION_NAME=south").unwrap().unwrap();
        assert_eq!(robot.credentials().unwrap(), Credentials::Application { id: "i".into(), secret: Secret::new("s") });
        assert_eq!(robot.get("region_name"), Some("south"));
    }
}

#[test]
fn variables_are_a_cloud_when_they_say_where_it_is() {
    let of = |variables: &str| found(&[], &format!("OS_AUTH_URL=http://lab {variables}")).unwrap().unwrap().credentials().unwrap();
    assert_eq!(of("OS_CLOUD= OS_PROJECT_ID= OS_USERNAME=ann OS_PASSWORD=0070 OS_TENANT_NAME=ops OS_USER_DOMAIN_NAME=Staff"), ann());
    assert_eq!(of("OS_TOKEN=t OS_SYSTEM_SCOPE=all"), Credentials::Token { token: Secret::new("t"), scope: Scope::System });
    assert!(found(&[("clouds.yaml", CLOUDS)], "OS_USERNAME=ann").unwrap().is_none());
}

#[test]
fn a_password_in_the_variables_is_not_sent_to_a_named_cloud() {
    assert_eq!(
        complaint(&[("clouds.yaml", CLOUDS)], "OS_CLOUD=lab OS_PASSWORD=other"),
        "clouds.yaml: password of the cloud lab is missing"
    );
}

#[test]
fn what_is_wrong_is_named_as_it_is_written_and_no_secret_with_it() {
    assert_eq!(complaint(&[], "OS_AUTH_URL=http://lab OS_USERNAME=ann"), "OS_PASSWORD is missing");
    assert!(complaint(&[], "OS_AUTH_URL=http://lab OS_AUTH_TYPE=v3oidcpassword").starts_with("OS_AUTH_TYPE must be password, token or"));
    assert!(complaint(&[], "OS_AUTH_URL=http://lab OS_CACERT=/nowhere").starts_with("OS_CACERT names /nowhere"));
    assert!(complaint(&[("clouds.yml", CLOUDS)], "OS_CLOUD=lap").ends_with("has no cloud lap; it has: lab, robot"));
    let broken = complaint(&[("clouds.yaml", "clouds:\n  lab:\n    auth: {password: [hunter2]}\n")], "OS_CLOUD=lab");
    assert!(broken.contains("clouds.yaml:3: ") && !broken.contains("hunter2"), "{broken}");
}
