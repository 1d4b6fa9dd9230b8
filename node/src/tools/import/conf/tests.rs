use std::time::Duration;

use super::*;

const SAMPLE: &str = include_str!("../../../../../tests/import/magnum.conf");

/// Translates files with these names and contents; those that end in `.conf` are the input.
fn translated(files: &[(&str, &str)], with_secrets: bool) -> Result<Translation, String> {
    let directory = tempfile::tempdir().unwrap();
    files.iter().for_each(|(name, text)| std::fs::write(directory.path().join(name), text).unwrap());
    let paths: Vec<_> = files
        .iter()
        .filter(|(name, _)| name.ends_with(".conf"))
        .map(|(name, _)| directory.path().join(name))
        .collect();
    translate(&paths, Vec::new(), with_secrets).map_err(|error| error.0)
}

fn loaded(translation: &Translation) -> Config {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), translation.config.as_ref().unwrap()).unwrap();
    Config::load(&Sources { file: Some(file.path().to_owned()), ..Sources::default() }).unwrap()
}

#[test]
fn sample_becomes_a_valid_configuration() {
    let config = loaded(&translated(&[("magnum.conf", SAMPLE)], true).unwrap());
    assert_eq!(
        (config.api.listen.as_str(), config.api.page, config.api.default_quota),
        ("10.0.0.11:9511", 500, 5)
    );
    assert_eq!(config.api.cors_origins, ["https://dashboard.example", "https://console.example"]);
    let keystone = config.keystone.unwrap();
    assert_eq!(
        (keystone.auth_url.as_str(), keystone.region.as_deref()),
        ("http://controller:5000/v3", Some("RegionOne"))
    );
    assert_eq!(
        (keystone.interface, keystone.settings.cache_ttl),
        (openstack_client::Interface::Internal, Duration::from_secs(120))
    );
    let openstack_client::Credentials::Account(account) = keystone.credentials else { panic!("no password") };
    assert_eq!(account.password().first().expose(), "service-secret $ #1");
    assert_eq!(config.drivers.trusts.unwrap().roles, ["member", "load-balancer_member"]);
}

#[test]
fn translation_grants_no_trust_and_no_driver_that_magnum_withholds() {
    for setting in ["cluster_user_trust = False", ""] {
        let translation =
            translated(&[("magnum.conf", &SAMPLE.replace("cluster_user_trust = True", setting))], true)
                .unwrap();
        let drivers = loaded(&translation).drivers;
        assert!(drivers.trusts.is_none() && drivers.local.is_none(), "{setting}");
        assert!(
            translation
                .remarks()
                .contains("[trust] trustee_domain_name: left out, because cluster_user_trust is off")
        );
    }
}

#[test]
fn translation_keeps_the_limits_on_certificates_and_network_drivers() {
    let api = |options: &str| {
        loaded(&translated(&[("magnum.conf", SAMPLE), ("site.conf", options)], true).unwrap()).api
    };
    assert_eq!(api("[x509]\nterm_of_validity = 30\n").certificate_lifetime, Duration::from_secs(30 * 86_400));
    assert_eq!(
        api("[x509]\nterm_of_validity = 3650\n").certificate_lifetime,
        Duration::from_secs(1825 * 86_400)
    );
    let lists = "[cluster_template]\nkubernetes_allowed_network_drivers = calico, \
                 cilium\nswarm_allowed_network_drivers = all\n";
    assert_eq!(
        api(lists).network_drivers,
        [("kubernetes".to_owned(), vec!["calico".to_owned(), "cilium".to_owned()])].into()
    );
}

#[test]
fn both_cloud_drivers_get_the_nodes_ca() {
    let translation = translated(
        &[("magnum.conf", SAMPLE), ("site.conf", "[drivers]\nopenstack_ca_file = /etc/cloud.pem\n")],
        true,
    )
    .unwrap();
    loaded(&translation);
    assert_eq!(
        serde_json::to_string(&translation).unwrap().matches(r#"node_ca_file = \"/etc/cloud.pem"#).count(),
        2
    );
}

#[test]
fn every_other_option_is_named_and_no_secret_is_shown() {
    let translation = translated(&[("magnum.conf", SAMPLE)], false).unwrap();
    loaded(&translation);
    let keys: Vec<_> = translation.untranslated.iter().map(|option| option.key.as_str()).collect();
    let expected = "keystone_host log_dir transport_url workers connection region_name auth_type \
                    memcached_servers driver rsa_key_size";
    assert_eq!(keys.join(" "), expected);
    assert!(
        translation
            .remarks()
            .contains("[glance_client] region_name: keystone.region_name has another value, from ")
    );
    let all = serde_json::to_string(&translation).unwrap();
    assert!(
        !all.contains("-secret ") && !all.contains("-secret@") && !all.contains("trustee-secret"),
        "{all}"
    );
}

#[test]
fn later_files_win_and_the_policy_beside_the_first_is_found() {
    let files = [("magnum.conf", SAMPLE), ("site.conf", "[api]\nhost = ::\n"), ("policy.yaml", "")];
    let config = loaded(&translated(&files, true).unwrap());
    assert_eq!(config.api.listen, "[::]:9511");
    assert!(config.api.policy.unwrap().ends_with("policy.yaml"));
}

#[test]
fn credentials_come_from_one_section() {
    let text = "[keystone_authtoken]\npassword = other\n[keystone_auth]\nauth_url = http://k/v2.0\nusername \
                = m\npassword = mine\n";
    let translation = translated(&[("magnum.conf", text)], true).unwrap();
    let config = translation.config.as_deref().unwrap();
    assert!(
        config.contains("password = \"mine\"") && config.contains("auth_url = \"http://k/v3\""),
        "{config}"
    );
    assert_eq!(translation.untranslated.len(), 1);
}

#[test]
fn invalid_values_name_their_line() {
    for (text, expected) in [
        (
            "[api]\nport = 9511 # the usual",
            "magnum.conf:2 [api] port must be an integer; a comment needs a line of its own",
        ),
        ("[api]\nmax_limit = 99999", "magnum.conf:2 [api] max_limit: api.max_page_size must be from 1"),
        ("[api]\nhost = a\n port = 1", "magnum.conf:2 [api] host continues on the next line"),
        ("[api]\nenabled_ssl = on", "magnum.conf:2 [api] enabled_ssl needs ssl_cert_file"),
        (
            "[keystone_authtoken]\nauth_url = http://k\nusername = m",
            "keystone.password_file must name a file",
        ),
        ("# empty", "nothing to translate"),
    ] {
        let error = translated(&[("magnum.conf", text)], true).err().unwrap();
        assert!(error.contains(expected), "{error}");
    }
}
