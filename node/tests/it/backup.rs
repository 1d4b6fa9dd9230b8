//! `jeroboam backup` and scheduled backups.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt as _,
    path::Path,
    time::{Duration, Instant},
};

use serde_json::Value;
use testkit::backend::s3::S3;

use crate::{
    Member, complaint, get,
    group::{BOOTSTRAP, wait_until},
    member::block_on,
    post, said, send,
};

fn json(member: &Member, arguments: &[&str]) -> Value {
    serde_json::from_str(&said(&member.ask(&[arguments, &["--json"]].concat()))).unwrap()
}

fn create_template(member: &Member, name: &str) {
    let created = post(
        &member.address,
        "/v1/baymodels",
        &format!(r#"{{"name":"{name}","coe":"swarm","image_id":"local"}}"#),
    );
    assert!(created.0.contains("201"), "{created:?}");
}

fn has_template(member: &Member, name: &str) -> bool {
    send(&member.address, "GET", &format!("/v1/baymodels/{name}"), "").0.contains("200")
}

/// Checks that damaged copies of `file` are refused before the data directory exists.
fn refuse_damaged_copies(member: &Member, file: &Path) {
    let intact = fs::read(file).unwrap();
    let copy = file.with_extension("bad");
    let mut flipped = intact.clone();
    flipped[intact.len() / 2] ^= 1;
    for (bytes, reason) in [
        (&flipped[..], "is damaged"),
        (&intact[..intact.len() - 1], "is truncated"),
        (b"", "not a Jeroboam backup"),
    ] {
        fs::write(&copy, bytes).unwrap();
        for command in ["verify", "restore"] {
            assert!(
                complaint(&member.ask(&["backup", command, copy.to_str().unwrap()])).contains(reason),
                "{command}: {reason}"
            );
        }
    }
    assert!(!member.data.exists());
}

#[test]
fn restored_group_has_the_saved_objects_and_moves_past_the_old_one() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("tokens.toml");
    let path = directory.path().join("state.backup");
    let entry = |token: &str, role: &str| {
        format!("[[token]]\ntoken = '{token}'\nproject_id = 'p'\nuser_id = 'alice'\nroles = ['{role}']\n")
    };
    fs::write(&tokens, entry("secret", "admin") + &entry("tenant", "member")).unwrap();
    let tokens = tokens.to_str().unwrap();
    let file = path.to_str().unwrap();
    let mut old = Member::new(&directory.path().join("old"));
    old.start(&["--bootstrap", "--tokens", tokens, "--set", "cluster.bootstrap_wait=1ms"]);
    old.status();
    create_template(&old, "saved");
    said(&old.ask(&["member", "add"]));
    let saved = json(&old, &["backup", "save", file]);
    let piped = directory.path().join("piped");
    fs::write(&piped, old.ask(&["backup", "save", "-"]).stdout).unwrap();
    assert!(
        json(&old, &["backup", "verify", piped.to_str().unwrap()])["index"].as_u64()
            >= saved["index"].as_u64()
    );
    assert_eq!(old.ask(&["backup", "save", "-", "--json"]).status.code(), Some(2));
    let through_api = |token: &str| {
        let url = format!("http://{}", old.address);
        let mut command = crate::jeroboam(&["backup", "save", "--force", "--url"]);
        command.arg(url).arg(&piped).env("OS_TOKEN", token).output().unwrap()
    };
    fs::remove_file(&piped).unwrap();
    assert!(complaint(&through_api("tenant")).contains("(HTTP 403)") && !piped.exists());
    said(&through_api("secret"));
    assert!(
        json(&old, &["backup", "verify", piped.to_str().unwrap()])["index"].as_u64()
            >= saved["index"].as_u64()
    );
    create_template(&old, "lost");
    assert_eq!(fs::metadata(file).unwrap().mode() & 0o777, 0o600);
    assert!(complaint(&old.ask(&["backup", "save", file])).ends_with("the file exists; --force replaces it"));
    assert_eq!(json(&old, &["backup", "verify", file]), saved);
    assert_eq!(old.ask(&["backup", "restore", file]).status.code(), Some(3), "the directory is in use");
    let old_index = json(&old, &["status"])["applied"].as_u64().unwrap();
    assert_eq!(old.stop(), Some(0));
    assert!(complaint(&old.ask(&["backup", "restore", file])).contains("never overwrites"));

    let mut new = Member::new(&directory.path().join("new"));
    refuse_damaged_copies(&new, &path);
    let group = saved["raft_group"].as_str().unwrap();
    let other = "00000000-0000-0000-0000-000000000001";
    for (flag, value, reason) in [
        ("--cluster", group, "needs a new ID"),
        ("--member", "2", "above 2"),
        ("--from", other, "comes from"),
    ] {
        assert!(complaint(&new.ask(&["backup", "restore", file, flag, value])).contains(reason), "{flag}");
    }
    let restored = json(&new, &["backup", "restore", file, "--from", group, "--peer", &new.peer]);
    assert_eq!((&restored["backup"], &restored["removed_members"]), (&saved, &serde_json::json!([1, 2])));
    assert!(restored["raft_group"] != group && restored["index"].as_u64().unwrap() > old_index, "{restored}");
    new.start(&["--tokens", tokens]);
    new.status_with("member 1001 leads term");
    create_template(&new, "new");

    let mut joined = Member::new(&directory.path().join("joined"));
    joined.start(&["--tokens", tokens, "--token", said(&new.ask(&["member", "add", "--quiet"])).trim()]);
    assert!(joined.status_with("2 of 2 voters up").contains("1002"));
    assert_eq!(["saved", "lost", "new"].map(|name| has_template(&joined, name)), [true, false, true]);
}

#[test]
fn schedule_keeps_the_newest_files_and_reports_them() {
    let directory = tempfile::tempdir().unwrap();
    let backups = directory.path().join("backups");
    let mut member = Member::new(directory.path());
    let set = [
        &format!("backup.directory={}", backups.display()),
        "backup.interval=1s",
        "backup.keep=1",
        "cluster.bootstrap_wait=1ms",
    ];
    member.start(&[vec!["--bootstrap"], set.iter().flat_map(|pair| ["--set", pair]).collect()].concat());
    member.status();
    let only_file_but = |earlier: &str| {
        let began = Instant::now();
        loop {
            let entries = fs::read_dir(&backups).into_iter().flatten();
            let mut files: Vec<String> =
                entries.map(|entry| entry.unwrap().path().display().to_string()).collect();
            if files.len() == 1 && files[0].ends_with(".backup") && files[0] != earlier {
                return files.remove(0);
            }
            assert!(began.elapsed() < Duration::from_secs(30), "{files:?}");
            std::thread::park_timeout(Duration::from_millis(20));
        }
    };
    only_file_but(&only_file_but(""));
    let metrics = get(&member.address, "/metrics").1;
    assert!(metrics.contains("\njeroboam_backup_failures_total 0\n"), "{metrics}");
    assert!(
        !metrics.contains("\njeroboam_backup_last_success_timestamp_seconds 0\n")
            && metrics.contains("backup_last_success")
    );
    assert_eq!(member.stop(), Some(0));
    let kept = fs::read_dir(&backups).unwrap().map(|entry| entry.unwrap().path()).max().unwrap();
    assert_eq!(json(&member, &["backup", "verify", kept.to_str().unwrap()])["member"], 1);

    fs::write(&kept, "").unwrap();
    member.set("backup.directory", backups.to_str().unwrap());
    member.start(&["--set=backup.interval=6h"]);
    let is_whole = |entry: fs::DirEntry| {
        crate::run(&["backup", "verify", entry.path().to_str().unwrap()]).status.success()
    };
    wait_until("a damaged backup has a successor", || {
        fs::read_dir(&backups).unwrap().flatten().any(is_whole)
    });
}

#[test]
fn a_bucket_mirrors_the_schedule_and_both_failures_are_conditions() {
    let directory = tempfile::tempdir().unwrap();
    let disk = directory.path().join("disk");
    fs::create_dir(&disk).unwrap();
    let secret = directory.path().join("secret");
    fs::write(&secret, "secret").unwrap();
    let bucket = block_on(async { S3::start() }).unwrap();
    bucket.buckets(|buckets| buckets.all.insert("bucket".to_owned(), BTreeMap::new()));
    let mut member = Member::new(directory.path());
    member.start(&BOOTSTRAP);
    member.status_with("warning: no member takes scheduled backups; ");
    member.stop();
    member.set("backup.directory", disk.join("backups").to_str().unwrap());
    member.set("backup.s3_bucket", &format!("{}/bucket", bucket.url()));
    member.set("backup.s3_secret_key_file", secret.to_str().unwrap());
    member.start(&["--set=backup.interval=1s", "--set=backup.keep=2", "--set=backup.s3_access_key=access"]);
    let stored = || bucket.buckets(|buckets| buckets.all["bucket"].clone());
    wait_until("there is a copy", || !stored().is_empty());
    let (oldest, bytes) = stored().pop_first().unwrap();
    let copy = directory.path().join("copy");
    fs::write(&copy, bytes).unwrap();
    said(&crate::run(&["backup", "verify", copy.to_str().unwrap()]));
    wait_until("the oldest copy is gone", || stored().len() == 2 && !stored().contains_key(&oldest));

    assert_eq!(bucket.buckets(|buckets| buckets.access_key.clone()), "access");
    bucket.buckets(|buckets| buckets.failure = Some(http::StatusCode::SERVICE_UNAVAILABLE));
    member.status_with("warning: on member 1, the bucket for backups is not up to date: ");
    bucket.buckets(|buckets| buckets.failure = None);
    wait_until("the copies resume", || !member.status().contains("bucket"));

    fs::rename(&disk, directory.path().join("unmounted")).unwrap();
    member.status_with("warning: on member 1, the last scheduled backup has failed: ");
    member.status_with("alarm: the newest scheduled backup is ");
    assert!(stored().len() >= 2, "no copy goes without a newer one");
    fs::create_dir(&disk).unwrap();
    member.status_with(": healthy");
}
