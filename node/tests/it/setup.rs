//! `jeroboam setup` and `jeroboam doctor --trial` on the fake cloud. `cargo xtask test-setup` runs them on a
//! real one.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    time::Duration,
};

use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::backend::{
    Backend,
    cloud::{PASSWORD, Quirk, REGION, Service},
    s3::S3,
};

use crate::{Member, complaint, group::wait_until, jeroboam, member::block_on, said};

const IMAGE: &str = "node-v1.34.3";

struct Site {
    backend: Backend,
    directory: TempDir,
    member: Member,
}

impl Site {
    fn new() -> Self {
        let backend = block_on(Backend::start_cloud()).unwrap();
        let directory = tempfile::tempdir().unwrap();
        backend.cloud(|cloud| {
            cloud.resources.add("networks", json!({"name": "public", "router:external": true}));
            for (name, vcpus, ram, disk) in [
                ("tiny", 1, 4096, 20),
                ("large", 4, 8192, 80),
                ("medium", 2, 4096, 40),
                ("diskless", 2, 4096, 0),
            ] {
                cloud
                    .resources
                    .add("flavors", json!({"name": name, "vcpus": vcpus, "ram": ram, "disk": disk}));
            }
            for name in ["admin", "member"] {
                cloud.resources.add("roles", json!({"name": name}));
            }
        });
        fs::write(directory.path().join(format!("{IMAGE}.qcow2")), qcow2("some")).unwrap();
        Self { backend, member: Member::new(directory.path()), directory }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn run_as(&self, user: &str, options: &str) -> Output {
        let login = [
            ("AUTH_URL", self.backend.identity()),
            ("USERNAME", user.to_owned()),
            ("PROJECT_NAME", user.to_owned()),
        ];
        let mut command = jeroboam(&["setup", "--json"]);
        command
            .args(options.split_whitespace())
            .envs(login.map(|(name, value)| (format!("OS_{name}"), value)));
        command.env("OS_PASSWORD", PASSWORD).current_dir(self.directory.path()).output().unwrap()
    }

    fn run(&self, options: &str) -> Value {
        serde_json::from_str(&said(&self.run_as("admin", options))).unwrap()
    }

    fn first_options(&self) -> String {
        format!("--members 127.0.0.1 --api-url https://{} --image {IMAGE}.qcow2", self.member.address)
    }

    /// Installs the files as the Ansible role does, and starts the member.
    fn start(&mut self) {
        let config = fs::read_to_string(self.path("site/etc/jeroboam.toml"))
            .unwrap()
            .replace("MEMBER_ADDRESS", "127.0.0.1");
        let config = config
            .replace("/etc/jeroboam/tls", "/etc/jeroboam/../pki/member-1")
            .replace("/etc/jeroboam", self.path("site/etc").to_str().unwrap());
        fs::write(self.path("member.toml"), config).unwrap();
        self.member.config = testkit::member::Config::FlagsOver(self.path("member.toml"));
        self.member.tls = Some(self.path("site/pki/member-1"));
        self.member.set("autoscaler.listen", &format!("127.0.0.1:{}", crate::free_port()));
        self.member.start(&["--bootstrap"]);
        self.member.status();
        wait_until("the member has registered its driver", || {
            said(&self.member.ask(&["member", "list"])).contains("openstack")
        });
    }

    fn list(&self, kind: &str) -> Vec<Value> {
        self.backend.cloud(|cloud| cloud.resources.list(kind).to_vec())
    }

    fn state(&self) -> (Vec<Vec<Value>>, BTreeMap<PathBuf, Vec<u8>>) {
        let kinds =
            ["users", "projects", "domains", "roles", "assignments", "services", "endpoints", "images"];
        (kinds.map(|kind| self.list(kind)).to_vec(), files(&self.path("site")))
    }

    fn trial(&self) -> Command {
        let mut doctor = crate::member::isolated(self.member.cli().command(&[
            "doctor",
            "--json",
            "--trial",
            "--set=drivers.openstack.poll=20ms",
        ]));
        doctor.stdout(Stdio::piped()).stderr(Stdio::null());
        doctor
    }

    /// Returns the findings of a trial whose server prints these lines.
    fn trial_with(&self, console: &[&str]) -> Vec<Value> {
        let mut doctor = self.trial().spawn().unwrap();
        let console: String =
            console.iter().map(|line| format!("[ 7.1] cloud-init: jeroboam-trial {line}\r\n")).collect();
        wait_until("the trial has ended", || {
            self.backend.cloud(|cloud| {
                cloud
                    .resources
                    .all("servers")
                    .iter_mut()
                    .for_each(|server| server["console"] = json!(console))
            });
            doctor.try_wait().unwrap().is_some()
        });
        let findings: Vec<Value> =
            serde_json::from_slice(&doctor.wait_with_output().unwrap().stdout).unwrap();
        findings.into_iter().filter(|finding| finding["about"] == "trial").collect()
    }
}

/// An image without clusters.
fn qcow2(tail: &str) -> Vec<u8> {
    [&b"QFI\xfb"[..], &[0; 19], &[16], &[0; 80], tail.as_bytes()].concat()
}

fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            fs::read(&path).map_or_else(|_| files(&path), |content| [(path.clone(), content)].into())
        })
        .collect()
}

#[test]
fn two_runs_lead_to_a_template_and_a_third_changes_nothing() {
    let mut site = Site::new();
    site.backend.cloud(|cloud| {
        cloud.catalog.retain(|endpoint| ![Service::Cinder, Service::Octavia].contains(&endpoint.service))
    });
    let empty = site.state();
    let plan = site.run(&format!("{} --plan", site.first_options()));
    assert_eq!(site.state(), empty);
    assert_eq!(site.run(&site.first_options())["actions"], plan["actions"]);
    assert_eq!(site.list("images")[0]["kube_version"], "v1.34.3");
    assert!(site.list("endpoints").is_empty(), "the members do not run yet");
    assert_eq!(site.run_as("admin", "").status.code(), Some(6));

    site.start();
    let template = format!(
        "publish the template {IMAGE}, with calico, the flavor medium, no volumes and no load balancer"
    );
    assert_eq!(site.run("")["actions"][0], template);
    assert_eq!(site.list("endpoints").len(), 2);
    let done = site.state();
    for options in [String::new(), site.first_options()] {
        assert_eq!((&site.run(&options)["actions"], &site.state()), (&json!([]), &done));
    }
    assert_eq!(fs::metadata(site.path("site")).unwrap().permissions().mode() & 0o777, 0o700);
    assert!(done.1.values().all(|content| !String::from_utf8_lossy(content).contains(PASSWORD)));
    for public in ["site/api-ca.pem", "site/etc/node-ca.pem"] {
        assert!(!fs::read_to_string(site.path(public)).unwrap().contains("KEY-----"), "{public}");
    }
}

fn with_swift(site: &Site) -> S3 {
    let s3 = block_on(async { S3::start() }).unwrap();
    site.backend.cloud(|cloud| cloud.object_store = Some(format!("{}/v1/AUTH_admin", s3.url())));
    s3
}

#[test]
fn an_object_store_gets_the_snapshots_and_the_backups() {
    let mut site = Site::new();
    let s3 = with_swift(&site);
    let plan = site.run(&format!("{} --plan", site.first_options()));
    assert!(s3.buckets(|buckets| buckets.all.is_empty()));
    let report = site.run(&site.first_options());
    assert_eq!((&report["actions"], &report["warnings"]), (&plan["actions"], &json!([])));
    assert!(!report["notes"].to_string().contains("snapshots"), "{report}");

    // As after a kill before the last file.
    let configuration = site.path("site/etc/jeroboam.toml");
    let whole = fs::read_to_string(&configuration).unwrap();
    fs::remove_file(&configuration).unwrap();
    site.run("");
    assert_eq!(fs::read_to_string(&configuration).unwrap(), whole);
    let [credential] = &site.list("credentials")[..] else { panic!("there must be one credential") };
    let key: Value = serde_json::from_str(credential["blob"].as_str().unwrap()).unwrap();
    assert_eq!(key["secret"], fs::read_to_string(site.path("site/etc/s3.secret")).unwrap());

    site.member.set("backup.directory", site.path("backups").to_str().unwrap());
    site.start();
    let sizes = || s3.buckets(|buckets| Vec::from_iter(buckets.all.values().map(BTreeMap::len)));
    wait_until("a backup is in its bucket", || sizes() == [1, 0]);
    assert_eq!(key["access"], s3.buckets(|buckets| buckets.access_key.clone()));
    assert!(!site.member.status().contains("snapshots"));
}

#[test]
fn a_store_without_s3_is_reported_and_not_configured() {
    let site = Site::new();
    let s3 = with_swift(&site);
    s3.buckets(|buckets| buckets.failure = Some(http::StatusCode::PRECONDITION_FAILED));
    let report = site.run(&site.first_options());
    assert!(report["warnings"][0].as_str().unwrap().contains("412"), "{report}");
    assert!(report["notes"].to_string().contains("clusters get no etcd snapshots"), "{report}");
    assert!(!fs::read_to_string(site.path("site/etc/jeroboam.toml")).unwrap().contains(&s3.url()));
}

#[test]
fn magnum_s_endpoint_is_replaced_only_on_request() {
    let mut site = Site::new();
    site.backend.cloud(|cloud| {
        let service = cloud.resources.add("services", json!({"type": "container-infra"}));
        for region in [REGION, "elsewhere"] {
            let url = "http://magnum.example:9511/v1";
            cloud.resources.add(
                "endpoints",
                json!({"service_id": service["id"], "interface": "public", "region_id": region, "url": url}),
            );
        }
    });
    let magnum = site.list("endpoints");
    site.run(&format!("{} --replace-endpoint", site.first_options()));
    site.start();
    let report = site.run("");
    assert!(
        report["actions"][0].as_str().unwrap().ends_with(
"volumes of 20 GB and a load balancer; its labels are cloud_provider_enabled=true, cinder_csi_enabled=true"),
        "{report}"
    );
    assert!(report["notes"].to_string().contains("--replace-endpoint"), "{report}");
    assert_eq!(site.list("endpoints"), magnum);
    site.run("--replace-endpoint");
    let endpoints = site.list("endpoints");
    let url = format!("https://{}/v1", site.member.address);
    assert_eq!(Vec::from_iter(endpoints.iter().map(|endpoint| endpoint["url"] == url)), [true, false, true]);
}

/// Takes each thing that a whole run creates away, as if the run had been killed before it.
#[test]
fn a_run_completes_any_other() {
    let site = Site::new();
    site.run(&site.first_options());
    let whole = site.state();
    for name in
        ["etc/jeroboam.toml", "etc/api.pem", "etc/node-ca.pem", "api-ca.pem", "inventory.yml", "pki/member-1"]
    {
        let path = site.path(&format!("site/{name}"));
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap();
        site.run("");
        assert!(site.state().1.keys().eq(whole.1.keys()), "{name}");
    }
    site.backend.cloud(|cloud| {
        cloud.resources.all("users").retain(|user| user["name"] != "jeroboam");
        cloud.resources.all("images")[0]["status"] = "queued".into();
    });
    assert!(complaint(&site.run_as("admin", "")).contains("is queued"));
    site.run(&site.first_options());
    let password = fs::read_to_string(site.path("site/etc/service.password")).unwrap();
    assert_eq!(
        (&site.list("users").pop().unwrap()["password"], &site.list("images")),
        (&json!(password), &whole.0[7])
    );
}

#[test]
fn a_lost_key_is_reported_and_never_replaced() {
    let site = Site::new();
    site.run(&site.first_options());
    for name in ["secrets.key", "ca.key", "cluster.id", "ca.pem"] {
        fs::remove_file(site.path(&format!("site/pki/{name}"))).unwrap();
        let before = site.state();
        let output = site.run_as("admin", "");
        assert!(
            String::from_utf8_lossy(&output.stdout).contains(name) && site.state() == before,
            "{output:?}"
        );
    }
    for name in ["etc/api.pem", "api-ca.pem", "pki/api-ca.key"] {
        fs::remove_file(site.path(&format!("site/{name}"))).unwrap();
    }
    assert!(complaint(&site.run_as("admin", "")).contains("restore one"));
}

/// Follows the manual's steps for a lost directory.
#[test]
fn a_member_s_files_replace_a_lost_directory() {
    let site = Site::new();
    site.run(&site.first_options());
    let accounts = site.state().0;
    let etc = files(&site.path("site/etc"));
    fs::rename(site.path("site"), site.path("lost")).unwrap();
    assert!(
        complaint(&site.run_as("admin", &site.first_options())).contains("If its members still run, restore")
    );
    fs::create_dir(site.path("site"))
        .and_then(|()| fs::rename(site.path("lost/etc"), site.path("site/etc")))
        .unwrap();
    assert!(complaint(&site.run_as("admin", &site.first_options())).contains("write {} into it"));
    fs::write(site.path("site/setup.json"), "{}").unwrap();
    fs::copy(site.path("site/etc/node-ca.pem"), site.path("site/api-ca.pem")).unwrap();
    site.run(&site.first_options());
    assert!(site.path("site/inventory.yml").exists() && !site.path("site/pki").exists());
    assert_eq!((site.state().0, files(&site.path("site/etc"))), (accounts, etc));
}

#[test]
fn a_later_run_names_the_options_that_it_does_not_apply() {
    let site = Site::new();
    site.backend.cloud(|cloud| cloud.resources.add("domains", json!({"name": "former"})));
    site.run(&format!("{} --domain former", site.first_options()));
    site.backend.cloud(|cloud| cloud.resources.all("domains").retain(|domain| domain["name"] != "former"));
    let notes = site.run(&format!("{} --image-property keepalived=true --flavor tiny", site.first_options()))
        ["notes"]
        .to_string();
    for part in [
        "no domain former any more",
        "--property keepalived=true",
        "tiny is smaller",
        "fewer than three members",
        "loopback",
    ] {
        assert!(notes.contains(part), "{part}: {notes}");
    }
    assert!(!notes.contains("os_distro"), "{notes}");
}

#[test]
fn a_strict_cloud_is_read_instead_of_assumed() {
    let site = Site::new();
    site.backend.cloud(|cloud| {
        cloud.identity.passwords_have_expired = true;
        let admin = cloud.resources.find_mut("users", "admin").unwrap();
        admin["roles"] = json!(["Admin"]);
        admin["options"] = json!({"ignore_password_expiry": true});
        let resources = &mut cloud.resources;
        resources.all("roles").clear();
        for name in ["Admin", "Member", "manager"] {
            resources.add("roles", json!({"name": name}));
        }
        for (name, description) in [("customers", "a shop"), ("heat", "Heat stack user project")] {
            let domain = resources.add("domains", json!({"name": name}));
            resources.add("projects", json!({"domain_id": domain["id"], "description": description}));
        }
        let small = |name| json!({"name": name, "vcpus": 2, "ram": 4096, "disk": 20});
        let [mut private, mut gpu] = ["private", "gpu"].map(small);
        private["os-flavor-access:is_public"] = false.into();
        gpu["extra_specs"] = json!({"resources:VGPU": "1"});
        for flavor in [private, gpu] {
            resources.add("flavors", flavor);
        }
        *resources.all("providers") = vec![json!({"name": "ovn"})];
    });
    let report = site.run(&site.first_options()).to_string();
    for part in [
        "the role Member in all projects of the domain customers",
        "give trustee_admin the role manager",
        "the flavor medium",
        "octavia_provider=ovn, cloud_provider_enabled=true",
    ] {
        assert!(report.contains(part), "{part}: {report}");
    }
    assert!(!report.contains("domain heat") && !report.contains("the role Admin"), "{report}");

    // As an earlier release has left its user, on a cloud that has gained a domain since.
    site.backend.cloud(|cloud| {
        let user = cloud.resources.all("users").iter_mut().find(|user| user["name"] == "jeroboam").unwrap();
        user["options"] = json!({});
        let domain = cloud.resources.add("domains", json!({"name": "late comers"}));
        cloud.resources.add("projects", json!({"domain_id": domain["id"]}));
    });
    let report = site.run("");
    assert_eq!(report["actions"], json!(["exempt jeroboam from password expiry and lockout"]));
    assert!(report["notes"].to_string().contains("add --domain 'late comers'"), "{report}");

    site.backend.cloud(|cloud| {
        let domains = cloud.resources.all("domains");
        domains.iter_mut().find(|domain| domain["name"] == "customers").unwrap()["name"] = "clients".into();
    });
    let notes = String::from_utf8(site.run_as("admin", "").stdout).unwrap();
    assert!(notes.contains("late comers cannot have clusters"), "{notes}");
    assert!(!notes.contains("clients cannot have clusters"), "the role has outlasted the name: {notes}");
}

#[test]
fn what_an_administrator_has_disabled_is_named_and_stays_disabled() {
    let site = Site::new();
    site.run(&site.first_options());
    for (kind, list, name) in
        [("project", "projects", "service"), ("user", "users", "jeroboam"), ("domain", "domains", "jeroboam")]
    {
        let set_enabled = |is_enabled: bool| {
            site.backend.cloud(|cloud| {
                let found = cloud.resources.all(list).iter_mut().find(|found| found["name"] == name);
                found.unwrap()["enabled"] = is_enabled.into();
            });
        };
        set_enabled(false);
        let before = site.state();
        let output = site.run_as("admin", "");
        let advice =
            format!("the {kind} {name} is disabled; to enable it, run: openstack {kind} set --enable");
        assert!(complaint(&output).contains(&advice), "{output:?}");
        assert_eq!(site.state(), before);
        set_enabled(true);
    }
}

#[test]
fn an_older_keystone_needs_the_role_admin_and_another_domain_can_hold_the_user() {
    let site = Site::new();
    let domain = site.backend.cloud(|cloud| {
        cloud.quirks.insert(Quirk::NoDomainManager);
        cloud.resources.add("roles", json!({"name": "manager"}));
        cloud.resources.add("domains", json!({"name": "services"}))
    });
    let report = site
        .run(&format!("{} --user-domain services --cloud-addons false", site.first_options()))
        .to_string();
    assert!(
        report.contains("give trustee_admin the role admin") && report.contains("manage the whole cloud"),
        "{report}"
    );
    assert!(
        report.contains("create the user jeroboam in the domain services") && !report.contains("_enabled"),
        "{report}"
    );
    let config = fs::read_to_string(site.path("site/etc/jeroboam.toml")).unwrap();
    assert!(
        config.contains(&format!("user_domain_id = {}", domain["id"]))
            && config.contains("user_domain = \"services\"")
    );
}

#[test]
fn a_refusal_changes_nothing() {
    let site = Site::new();
    let refuses = |user: &str, options: &str, reason: &str| {
        let before = site.state();
        let output = site.run_as(user, options);
        assert!(complaint(&output).contains(reason), "{options}: {output:?}");
        assert_eq!(site.state(), before, "{options}");
    };
    fs::write(site.path("packed.qcow2"), b"\xfd7zXZ").unwrap();
    fs::write(site.path("cut.qcow2"), &qcow2("")[..40]).unwrap();
    let first = site.first_options();
    let bare = "--members 127.0.0.1 --api-url https://127.0.0.1:1024";
    refuses("demo", &first, "needs the role admin");
    for (options, reason) in [
        ("", "needs --members and --api-url"),
        (&format!("{bare} --members 127.0.0.1"), "different hosts"),
        (&format!("{bare} --dir ."), "has files"),
        (&format!("{bare} --user conductor"), "has a user conductor already"),
        (&format!("{bare} --user Default"), "has tenants"),
        (&format!("{bare} --domain nowhere"), "no domain nowhere"),
        (&format!("{bare} --image packed.qcow2"), "neither qcow2"),
        (&format!("{bare} --image cut.qcow2"), "truncated"),
        (&format!("{bare} --image missing"), "neither a file nor a public image"),
        (&format!("{first} --image-property name=x"), "cannot set name"),
        (&format!("{first} --flavor huge"), "no public flavor huge"),
        (&format!("{first} --external-network private"), "the cloud has \"public\""),
    ] {
        refuses("admin", options, reason);
    }
    site.run(&first);
    let old = certificates::CertificateAuthority::new("old", 86_400_000).unwrap();
    let request = certificates::Request {
        name: "api".into(),
        names: vec!["127.0.0.1".into()],
        now_ms: 86_400_000,
        valid: Duration::from_secs(60),
    };
    let expired = old.issue_server(&request).unwrap();
    fs::write(site.path("expired.pem"), expired.certificate_pem + expired.key.pem()).unwrap();
    let own = "--tls-certificate site/etc/api.pem --tls-key site/etc/api.pem";
    fs::write(site.path(&format!("{IMAGE}.qcow2")), qcow2("another")).unwrap();
    for (options, reason) in [
        ("--api-url https://127.0.0.2", "another --api-url"),
        ("--members 127.0.0.2", "other --members"),
        ("--user other", "the user jeroboam"),
        (&first, "another image named"),
        (
            "--dir new --user new --members 127.0.0.1 --api-url https://127.0.0.2 --tls-certificate \
             site/etc/api.pem --tls-key site/etc/api.pem",
            "do not serve 127.0.0.2",
        ),
        ("--tls-certificate site/etc/api.pem --tls-key site/pki/ca.key", "do not serve 127.0.0.1"),
        (
            &format!("{bare} --dir new --user new {own} --tls-ca site/pki/ca.pem"),
            "a client that trusts --tls-ca",
        ),
        ("--tls-certificate expired.pem --tls-key expired.pem", "expired at 1970"),
    ] {
        refuses("admin", options, reason);
    }
    site.run(&format!("{bare} --dir own --user own {own} --tls-ca site/pki/api-ca.key"));
    assert_eq!(
        fs::read(site.path("own/etc/node-ca.pem")).unwrap(),
        fs::read(site.path("site/api-ca.pem")).unwrap()
    );
    fs::write(site.path("site/etc/service.password"), "wrong").unwrap();
    refuses("admin", "", "its login with the password in site/etc/service.password failed");
}

#[test]
fn the_survey_names_missing_features_last() {
    let site = Site::new();
    let assert_has = |features: &str| {
        let plan = site.run(&format!("{} --plan", site.first_options()));
        assert!(plan["cloud"].as_str().unwrap().ends_with(&format!(" has {features}.")), "{plan}");
    };
    assert_has("Cinder, Octavia and no TLS");
    for (service, features) in [
        (Service::Cinder, "Octavia, no TLS and no Cinder"),
        (Service::Octavia, "no TLS, no Cinder and no Octavia"),
    ] {
        site.backend.cloud(|cloud| cloud.catalog.retain(|endpoint| endpoint.service != service));
        assert_has(features);
    }
}

#[test]
fn a_failed_login_or_list_of_projects_is_no_missing_role() {
    let mut site = Site::new();
    site.run(&site.first_options());
    site.start();
    let assert_fix = |problem: &str, fix: &str| {
        let findings: Vec<Value> =
            serde_json::from_slice(&site.member.ask(&["doctor", "--json"]).stdout).unwrap();
        let finding = findings.iter().find(|finding| finding["found"].as_str().unwrap().contains(problem));
        assert!(
            finding.is_some_and(|finding| finding["cure"].as_str().unwrap().contains(fix)),
            "{findings:?}"
        );
    };
    assert_fix("failed to log in to the project", "are enabled");
    site.backend.cloud(|cloud| cloud.quirks.insert(Quirk::NoProjectList));
    assert_fix("identity:get_auth_projects", "lets a user list its projects");
}

#[test]
fn a_trial_names_each_failure_and_leaves_nothing() {
    let mut site = Site::new();
    site.run(&format!("{} --cloud-addons false", site.first_options()));
    site.start();
    assert_eq!(site.trial_with(&[])[0]["found"], "there is no public template for Kubernetes");
    site.run("");
    let refused = site.trial().args(["--trial-project", "other"]).output().unwrap();
    let refused = String::from_utf8_lossy(&refused.stdout);
    assert!(refused.contains("openstack role add --user jeroboam --project other member"), "{refused}");
    let resources = || {
        ["servers", "networks", "subnets", "routers", "ports", "floatingips", "security_groups"]
            .map(|kind| site.list(kind))
    };
    let before = resources();

    site.backend.cloud(|cloud| cloud.quirks.insert(Quirk::NoDefaultEgress));
    let mut killed = site.trial().spawn().unwrap();
    wait_until("the server exists", || !site.list("servers").is_empty());
    wait_until("it may send", || json!(site.list("security_groups")).to_string().contains("egress"));
    assert_eq!(site.trial_with(&[])[0]["found"], "another trial is running on this host");
    killed.kill().and_then(|()| killed.wait()).unwrap();

    let services = [
        "Keystone status 200",
        "Nova status 401",
        "Neutron status 200",
        "Cinder status 200",
        "Octavia status 300",
    ];
    let reachable = [&services[..], &["members status 200", "registry status 401", "images 0"]].concat();
    for (lines, verdict, fix) in [
        (
            &["members curl: (60) SSL certificate problem: unable to get local issuer certificate"][..],
            "mend",
            "node_ca_file",
        ),
        (
            &["members curl: (28) Failed to connect to a port 9511 after 10001 ms: Timeout was reached"],
            "mend",
            "open its port",
        ),
        (&["members foreign 404"], "mend", "the members' TLS port"),
        (&["registry curl: (6) Could not resolve host: registry.k8s.io"], "mend", "dns_nameserver"),
        (&["registry curl: (7) Failed to connect", "images 3"], "note", "container_infra_prefix"),
        (&["Nova status 503"], "note", "only add-ons"),
    ] {
        let findings = site.trial_with(&[&reachable, lines].concat());
        let problems = Vec::from_iter(findings.iter().filter(|finding| finding["verdict"] != "good"));
        assert!(findings.len() == 8 && problems.len() == 1, "{findings:?}");
        assert!(
            problems[0]["verdict"] == verdict && problems[0]["cure"].as_str().unwrap().contains(fix),
            "{problems:?}"
        );
        assert_eq!(resources(), before);
    }
}
