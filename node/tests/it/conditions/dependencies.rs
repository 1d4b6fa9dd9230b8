//! Breaks each file, certificate, directory and service of a member in turn.

use std::{fs, path::Path, time::Duration};

use certificates::{CertificateAuthority, Request};
use raft::platform::{OsWallClock, WallClock as _};
use testkit::backend::cloud::{Fault, Service};

use super::{Site, random};
use crate::{
    group::{tls_dir, wait_until},
    run, said,
};

const DAY: Duration = Duration::from_hours(24);

/// Writes a CA and a server's certificate that last for 1000 days, and have this age.
pub(super) fn write_certificates(home: &Path, age_days: u64) {
    let now_ms = OsWallClock.now_ms() - age_days * 86_400_000;
    let ca = CertificateAuthority::with_validity("cloud", now_ms, DAY * 1000).unwrap();
    let request = Request { name: "a".into(), names: vec!["127.0.0.1".into()], now_ms, valid: DAY * 1000 };
    let issued = ca.issue(&request).unwrap();
    fs::write(home.join("cloud-ca.pem"), ca.certificate_pem()).unwrap();
    fs::write(home.join("server.pem"), issued.certificate_pem + issued.key.pem()).unwrap();
}

/// Moves a file or a directory away while `check` runs.
fn without(path: &Path, check: impl FnOnce()) {
    let aside = path.with_added_extension("aside");
    fs::rename(path, &aside).unwrap();
    check();
    fs::rename(&aside, path).unwrap();
}

fn with_text(path: &Path, text: &str, check: impl FnOnce()) {
    without(path, || {
        fs::write(path, text).unwrap();
        check();
    });
}

fn master_key(site: &mut Site, number: u64) {
    let file = tls_dir(site.member(number)).join("secrets.key");
    let key = fs::read_to_string(&file).unwrap();
    for damage in [None, Some("damaged")] {
        damage.map_or_else(|| fs::remove_file(&file), |text| fs::write(&file, text)).unwrap();
        // This does not wait for the member to notice.
        let advice = String::from_utf8(site.doctor(number).stdout).unwrap();
        assert!(advice.contains("do not restart this member") && !advice.contains("creates one"), "{advice}");
        let condition = site.expect(number, "alarm", "key_only_in_memory", "");
        assert!(condition["remedy"].as_str().unwrap().contains("`jeroboam secrets write-back`"));
        assert_eq!(
            [number, number % 3 + 1].map(|asked| site.status(asked)["can_restart"] == true),
            [false, true]
        );
        said(&site.member(number).ask(&["secrets", "write-back"]));
        assert_eq!(fs::read_to_string(&file).unwrap(), key);
        site.await_no_condition();
    }
    assert_eq!(fs::read_to_string(file.with_added_extension("damaged")).unwrap(), "damaged");
}

fn peer_files(site: &mut Site, number: u64) {
    with_text(&tls_dir(site.member(number)).join("member.pem"), "damaged", || {
        site.expect(number, "alarm", "refused_files", "peer certificates");
    });
}

fn peer_certificate(site: &mut Site, number: u64) {
    let pki = site.pki();
    let renew =
        |flags: &[&str]| said(&run(&[&["pki", "renew", "--dir", pki.to_str().unwrap()], flags].concat()));
    for (valid, severity) in [("89d", "warning"), ("29d", "alarm")] {
        renew(&["--force", "--valid", valid]);
        let condition = site.expect(number, severity, "certificate", "peer.tls_dir/member.pem");
        assert!(condition["remedy"].as_str().unwrap().contains("`jeroboam pki renew`"));
    }
    assert_eq!(site.status(number)["can_restart"], true, "the Ansible role may have to restart it");
    renew(&[]);
}

/// The server's certificate is reloaded, and the CA is not.
fn other_certificates(site: &mut Site, number: u64) {
    let home = site.file(number, "");
    write_certificates(&home, 980);
    site.expect(number, "alarm", "certificate", "autoscaler.tls_certificate");
    assert_eq!(site.expect(number, "warning", "not_applied", "")["remedy"], "restart the member");
    site.restart_with(number, &[]);
    site.expect(number, "alarm", "certificate", "keystone.cafile");
    write_certificates(&home, 0);
    site.restart_with(number, &[]);
}

fn files_of_the_next_start(site: &mut Site, number: u64) {
    for name in ["jeroboam.toml", "policy.yaml", "cloud-ca.pem", "kubeconfig"] {
        with_text(&site.file(number, name), "[damaged", || {
            drop(site.expect(number, "alarm", "next_start", ""))
        });
        site.await_no_condition();
    }
    without(&site.file(number, "credential"), || {
        site.expect(number, "alarm", "next_start", "");
        assert_eq!(site.status(number)["restart_obstacles"], serde_json::json!(["next_start"]));
    });
}

fn forgotten_reload(site: &mut Site, number: u64) {
    fs::write(site.file(number, "jeroboam.toml"), "[api]\nwatches = 7\n").unwrap();
    assert_eq!(
        site.expect(number, "warning", "not_applied", "")["remedy"],
        "run `jeroboam config reload` there"
    );
    said(&site.member(number).ask(&["config", "reload"]));
}

fn directories(site: &mut Site, number: u64) {
    for (name, key) in [("disk", "backup.directory"), ("audit", "audit.file")] {
        without(&site.file(number, name), || drop(site.expect(number, "warning", "directory", key)));
    }
    without(&site.store(), || {
        drop(site.expect(number, "warning", "service", "drivers.openstack.snapshot_store"))
    });
}

fn disk_space(site: &mut Site, number: u64) {
    let found = rustix::fs::statvfs(site.directory.path()).unwrap();
    let reserve = found.f_bavail * found.f_frsize / 10 * 7;
    site.restart_with(number, &[("member.space_reserve_bytes", &reserve.to_string())]);
    site.expect(number, "warning", "disk_space", "");
    site.restart_with(number, &[]);
}

fn password(site: &mut Site, number: u64) {
    site.cloud.cloud(|cloud| cloud.set_password("admin", "another"));
    let condition = site.expect(number, "alarm", "service", "keystone");
    assert!(condition["remedy"].as_str().unwrap().starts_with("put the right password into"), "{condition}");
    for number in 1..=3 {
        fs::write(site.file(number, "password"), "another").unwrap();
    }
}

fn cloud_services(site: &mut Site, number: u64) {
    let outages = [
        (Service::Keystone, "alarm", "keystone"),
        (Service::Nova, "warning", "drivers.openstack/Nova"),
        (Service::Heat, "warning", "drivers.heat/Heat"),
    ];
    for (service, severity, subject) in outages {
        site.cloud.cloud(|cloud| cloud.faults.inject(service, Fault::Error(503, "down")));
        site.expect(number, severity, "service", subject);
        site.cloud.cloud(|cloud| cloud.faults.clear());
    }
}

fn servers(site: &mut Site, number: u64) {
    site.servers.listener().set_open(false);
    for subject in ["drivers.docker", "drivers.attach/lab", "drivers.marathon/lab"] {
        site.expect(number, "warning", "service", subject);
    }
    site.servers.listener().set_open(true);
}

fn configuration(site: &mut Site, number: u64) {
    let wrong = [
        ("api.disabled_drivers", "haet"),
        ("log.filter", "warning,rfat=debug"),
        ("drivers.openstack.snapshot_store", ""),
    ];
    site.restart_with(number, &wrong);
    site.expect(number, "warning", "unknown_name", "api.disabled_drivers");
    site.expect(number, "warning", "unknown_name", "log.filter");
    site.expect(number, "warning", "no_snapshots", "");
    site.restart_with(number, &[]);
}

#[test]
fn a_member_offers_no_driver_that_only_it_cannot_use() {
    let mut site = Site::start();
    let number = random().between(1, 4);
    let own_store = site.file(number, "own-store");
    site.restart_with(number, &[("drivers.openstack.snapshot_store", own_store.to_str().unwrap())]);
    let offering = || said(&site.member(number).ask(&["member", "list"])).matches("openstack").count();
    wait_until("it has withdrawn the driver", || offering() == 2);
    site.expect(number, "warning", "driver_withdrawn", "openstack");
    fs::create_dir(&own_store).unwrap();
    wait_until("it offers the driver again", || offering() == 3);
}

type Accident = fn(&mut Site, u64);

/// Each accident breaks something on one member, expects its condition, and follows the remedy.
fn suffer(mut accidents: Vec<Accident>) {
    let mut random = random();
    let mut site = Site::start();
    random.shuffle(&mut accidents);
    for accident in accidents {
        accident(&mut site, random.between(1, 4));
        site.await_no_condition();
    }
}

#[test]
fn each_broken_file_is_named_everywhere_until_its_remedy() {
    suffer(vec![
        master_key,
        peer_files,
        peer_certificate,
        other_certificates,
        files_of_the_next_start,
        forgotten_reload,
    ]);
}

#[test]
fn each_broken_directory_or_service_is_named_everywhere_until_its_remedy() {
    suffer(vec![directories, disk_space, password, cloud_services, servers, configuration]);
}
