//! Secrets are never stored in plain text, all members share the master key, and it can be rotated.

use std::{
    io::Read as _,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use crate::{Member, complaint, post, run, said, send};

/// Reads all files below a directory.
fn files(directory: &Path, all: &mut Vec<(PathBuf, Vec<u8>)>) {
    for entry in std::fs::read_dir(directory).into_iter().flatten() {
        let path = entry.unwrap().path();
        // A running member may delete a file meanwhile.
        if path.is_dir() {
            files(&path, all);
        } else if path.is_file() {
            all.extend(std::fs::read(&path).ok().map(|bytes| (path, bytes)));
        }
    }
}

/// Returns the files below a directory that contain any of the needles.
fn holding(directory: &Path, needles: &[&[u8]]) -> Vec<String> {
    let searcher = aho_corasick::AhoCorasick::new(needles).unwrap();
    let mut all = Vec::new();
    files(directory, &mut all);
    all.into_iter()
        .filter(|(_, bytes)| searcher.is_match(bytes))
        .map(|(path, _)| path.display().to_string())
        .collect()
}

/// Returns the files below a directory that contain any of the texts.
pub(crate) fn files_with(directory: &Path, texts: &[&str]) -> Vec<String> {
    holding(directory, &Vec::from_iter(texts.iter().map(|text| text.as_bytes())))
}

/// Returns whether a row of a backup contains any of the texts. The file itself is compressed.
pub(crate) fn backup_has(backup: &[u8], texts: &[&str]) -> bool {
    let mut rows = Vec::new();
    storage::backup::Reader::open(backup)
        .unwrap()
        .rows(|key, value| {
            rows.extend([key, value].concat());
            Ok(())
        })
        .unwrap();
    let rows = String::from_utf8_lossy(&rows);
    texts.iter().any(|text| rows.contains(text))
}

/// Random letters.
pub(crate) fn canary() -> String {
    let mut bytes = [0; 24];
    std::fs::File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Creates two members with certificates from `pki`, each with a data directory and a log in `kept`.
fn two(kept: &Path, pki: &Path, more: &[&str], filter: &str) -> Vec<Member> {
    let mut members: Vec<Member> = Vec::new();
    for number in 1..=2_u64 {
        let own = kept.join(number.to_string());
        std::fs::create_dir_all(&own).unwrap();
        let mut member = Member::secure(&own, pki, number);
        member.set("log.filter", filter);
        member.program.set_logs(own.join("stdout"), own.join("log"));
        match members.first() {
            None => member.start(&[more, &["--bootstrap"]].concat()),
            Some(first) => {
                let token = said(&first.ask(&["member", "add", "--quiet"]));
                member.start(&[more, &["--token", token.trim()]].concat());
            }
        }
        member.status();
        members.push(member);
    }
    members
}

/// A secret written through one of two members appears in neither member's files or most verbose log, while a
/// non-secret control value is found where it is expected.
#[test]
fn a_planted_secret_is_found_in_no_file_snapshot_or_log() {
    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().join("pki");
    said(&run(&["pki", "init", "--dir", pki.to_str().unwrap()]));
    let tokens = directory.path().join("tokens.toml");
    std::fs::write(
        &tokens,
        "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"alice\"\nroles = [\"admin\"]\n",
    )
    .unwrap();
    let more = ["--tokens", tokens.to_str().unwrap(), "--set", "drivers.docker.endpoint=tcp://127.0.0.1:1"];
    let kept = directory.path().join("members");
    let mut members = two(&kept, &pki, &more, "trace");
    let [first, second] = members.as_mut_slice() else { panic!("two members") };
    first.status_with("2 of 2 voters up");

    let began = Instant::now();
    while !post(&first.address, "/v1/baymodels", r#"{"name":"m","coe":"swarm","image_id":"i"}"#)
        .0
        .contains("201")
    {
        assert!(began.elapsed() < Duration::from_secs(30));
    }
    while !post(&first.address, "/v1/bays", r#"{"name":"web","baymodel_id":"m"}"#).0.contains("201") {
        assert!(began.elapsed() < Duration::from_secs(30), "the members do not say which drivers they have");
    }
    let private = canary();
    let public = canary();
    let pair =
        format!(r#"{{"name":"p","bay_uuid":"web","certificate":"{public}","private_key":"{private}"}}"#);
    let made = post(&second.address, "/v1/x509keypairs", &pair);
    assert!(made.0.contains("201") && made.1.contains(&private), "{made:?}");
    assert_eq!(said(&first.ask(&["secrets", "reencrypt", "web"])), "clusters with a new data key: 1\n");
    let request =
        serde_json::json!({"cluster_uuid": "web", "csr": include_str!("../../../api/tests/it/request.pem")})
            .to_string();
    let signed = post(&second.address, "/v1/certificates", &request);
    assert!(signed.0.contains("201") && signed.1.contains("BEGIN CERTIFICATE"), "{signed:?}");
    for member in [&*first, &*second] {
        assert!(said(&member.ask(&["snapshot"])).starts_with("snapshot at log index "));
    }
    // After a kill, one member replays its log and still decrypts the secret.
    second.kill();
    second.start(&more);
    second.status_with("2 of 2 voters up");
    let shown = send(&second.address, "GET", "/v1/x509keypairs/p", "");
    assert!(shown.1.contains(&private), "{shown:?}");
    assert_eq!((first.stop(), second.stop()), (Some(0), Some(0)));

    let key = std::fs::read_to_string(pki.join("secrets.key")).unwrap();
    let key = key.trim().trim_start_matches("jeroboam-key-1:");
    let secrets = [private.as_bytes(), key.as_bytes(), b"BEGIN PRIVATE KEY", b"BEGIN EC PRIVATE KEY"];
    assert_eq!(holding(&kept, &secrets), Vec::<String>::new());
    assert_eq!(
        holding(&pki, &[key.as_bytes()]).len(),
        3,
        "the key is where it belongs, and would have been found"
    );
    let open = holding(&kept, &[public.as_bytes(), b"BEGIN CERTIFICATE-----"]);
    for part in ["/1/data/", "/2/data/", "/snapshots/"] {
        assert!(open.iter().any(|file| file.contains(part)), "{part}: {open:?}");
    }
    assert!(std::fs::metadata(kept.join("1/log")).unwrap().len() > 10_000, "nothing was logged");
}

#[test]
fn a_member_with_another_key_for_secrets_does_not_start() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("tokens.toml");
    std::fs::write(
        &tokens,
        "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"alice\"\nroles = [\"admin\"]\n",
    )
    .unwrap();
    let key = |name: &str| {
        let path = directory.path().join(name).display().to_string();
        assert!(said(&run(&["pki", "key", &path])).contains("copy it to every member"));
        format!("secrets.key_file={path}")
    };
    let ours = key("ours");
    let other = key("other");
    let again = run(&["pki", "key", directory.path().join("ours").to_str().unwrap()]);
    assert!(complaint(&again).ends_with("nothing was overwritten"), "{}", complaint(&again));
    let more =
        ["--tokens", tokens.to_str().unwrap(), "--set", "drivers.docker.endpoint=tcp://127.0.0.1:1", "--set"];
    let mut member = Member::new(directory.path());
    member.start(&[&more[..], &[ours.as_str(), "--bootstrap"]].concat());
    member.status();
    let began = Instant::now();
    while !post(&member.address, "/v1/baymodels", r#"{"name":"m","coe":"swarm","image_id":"i"}"#)
        .0
        .contains("201")
    {
        assert!(began.elapsed() < Duration::from_secs(30));
    }
    while !post(&member.address, "/v1/bays", r#"{"name":"web","baymodel_id":"m"}"#).0.contains("201") {
        assert!(began.elapsed() < Duration::from_secs(30));
    }
    said(&member.ask(&["snapshot"]));
    assert_eq!(member.stop(), Some(0));
    let refused = member.command(&[&more[..], &[other.as_str()]].concat()).output().unwrap();
    assert_eq!(refused.status.code(), Some(2));
    assert!(complaint(&refused).contains("copy that key from another member"), "{}", complaint(&refused));
    let nonsense = format!("secrets.key_file={}", tokens.display());
    let refused = member.command(&[&more[..], &[nonsense.as_str()]].concat()).output().unwrap();
    assert_eq!(refused.status.code(), Some(2));
    assert!(complaint(&refused).contains("tokens.toml: invalid encryption key"), "{}", complaint(&refused));
    member.start(&[&more[..], &[ours.as_str()]].concat());
    member.status();
    assert_eq!(member.stop(), Some(0));
}

/// Returns the keys from `secrets status`.
fn keys(member: &Member) -> Vec<serde_json::Value> {
    let shown = said(&member.ask(&["secrets", "status", "--json"]));
    serde_json::from_str::<serde_json::Value>(&shown).unwrap()["keys"].as_array().unwrap().clone()
}

/// Polls the keys until the condition holds.
fn keys_are(member: &Member, expected: impl Fn(&[serde_json::Value]) -> bool) {
    let began = Instant::now();
    while !expected(&keys(member)) {
        assert!(began.elapsed() < Duration::from_secs(20), "{:?}", keys(member));
        std::thread::park_timeout(Duration::from_millis(50));
    }
}

/// Secrets are read and created through both members without errors while the master key and all data keys
/// are rotated.
#[test]
fn master_key_rotates_under_load() {
    let directory = tempfile::tempdir().unwrap();
    let pki = directory.path().join("pki");
    let tokens = directory.path().join("tokens.toml");
    said(&run(&["pki", "init", "--dir", pki.to_str().unwrap()]));
    std::fs::write(
        &tokens,
        "[[token]]\ntoken = \"secret\"\nproject_id = \"p\"\nuser_id = \"alice\"\nroles = [\"admin\"]\n",
    )
    .unwrap();
    let set =
        ["drivers.docker.endpoint=tcp://127.0.0.1:1", "secrets.key_reload=50ms", "api.default_quota=100000"];
    let more =
        [&["--tokens", tokens.to_str().unwrap()][..], &set.map(|pair| ["--set", pair]).concat()].concat();
    let mut members = two(directory.path(), &pki, &more, "warn");
    let [first, second] = members.as_mut_slice() else { panic!("two members") };
    first.status_with("2 of 2 voters up");
    let began = Instant::now();
    while !post(&first.address, "/v1/baymodels", r#"{"name":"m","coe":"swarm","image_id":"i"}"#)
        .0
        .contains("201")
    {
        assert!(began.elapsed() < Duration::from_secs(30));
    }
    let create = |address: &str, name: &str| {
        post(address, "/v1/bays", &format!(r#"{{"name":"{name}","baymodel_id":"m"}}"#))
    };
    while !create(&first.address, "web").0.contains("201") {
        assert!(began.elapsed() < Duration::from_secs(30), "the members do not say which drivers they have");
    }
    // Enough data keys for more than one log entry.
    for number in 0..120 {
        let made = create(&first.address, &format!("before-{number}"));
        assert!(made.0.contains("201"), "{made:?}");
    }
    let private = canary();
    let pair = format!(r#"{{"name":"p","bay_uuid":"web","certificate":"c","private_key":"{private}"}}"#);
    assert!(post(&second.address, "/v1/x509keypairs", &pair).0.contains("201"));

    let own = |number: u64| pki.join(format!("member-{number}")).join("secrets.key");
    let next = directory.path().join("next.key");
    said(&run(&["pki", "key", next.to_str().unwrap()]));
    let new = std::fs::read_to_string(&next).unwrap();
    let old = std::fs::read_to_string(own(1)).unwrap();
    std::fs::write(own(1), format!("{new}{old}")).unwrap();
    keys_are(first, |keys| keys.len() == 2);
    let early = complaint(&first.ask(&["secrets", "rotate"]));
    assert!(early.contains("member 2 does not have it"), "{early}");
    std::fs::write(own(2), format!("{new}{old}")).unwrap();
    keys_are(first, |keys| {
        keys.len() == 2 && keys.iter().all(|key| key["members"] == serde_json::json!([1, 2]))
    });

    let over = AtomicBool::new(false);
    let addresses = [first.address.clone(), second.address.clone()];
    let [rotated, resealed] = std::thread::scope(|scope| {
        let use_it = |address: &str| {
            let mut rounds = 0;
            while !over.load(Ordering::Relaxed) || rounds < 3 {
                let shown = send(address, "GET", "/v1/x509keypairs/p", "");
                assert!(shown.0.contains("200") && shown.1.contains(&private), "{shown:?}");
                let made = create(address, "during");
                assert!(made.0.contains("201"), "{made:?}");
                rounds += 1;
            }
        };
        let users: Vec<_> = addresses.iter().map(|address| scope.spawn(move || use_it(address))).collect();
        let both = ["rotate", "reseal"].map(|verb| first.ask(&["secrets", verb]));
        over.store(true, Ordering::Relaxed);
        users.into_iter().for_each(|user| user.join().unwrap());
        both
    });
    assert!(said(&resealed).split_whitespace().last().unwrap().parse::<u64>().unwrap() > 120);
    assert!(said(&rotated).contains("data keys rewrapped"), "{}", said(&rotated));
    keys_are(first, |keys| keys.iter().all(|key| (key["data_keys"] == 0) != (key["wraps"] == true)));
    assert!(said(&first.ask(&["secrets", "rotate"])).starts_with("0 data keys"));

    // The old key is no longer needed, even after a restart.
    for number in [1, 2] {
        std::fs::write(own(number), &new).unwrap();
    }
    keys_are(first, |keys| keys.len() == 1);
    assert_eq!(second.stop(), Some(0));
    second.start(&more);
    second.status_with("2 of 2 voters up");
    for address in &addresses {
        let shown = send(address, "GET", "/v1/x509keypairs/p", "");
        assert!(shown.1.contains(&private), "{shown:?}");
        assert!(create(address, "after").0.contains("201"));
    }
    assert_eq!((first.stop(), second.stop()), (Some(0), Some(0)));
}

#[test]
fn write_back_follows_a_link_keeps_each_damaged_file_and_replaces_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let [link, target, other] = ["link", "target", "other"].map(|name| directory.path().join(name));
    said(&run(&["pki", "key", target.to_str().unwrap()]));
    std::os::unix::fs::symlink("target", &link).unwrap();
    let key = std::fs::read(&target).unwrap();
    let mut member = Member::new(directory.path());
    member.set("secrets.key_file", link.to_str().unwrap());
    member.start(&crate::group::BOOTSTRAP);
    member.status();
    std::fs::remove_file(&target).unwrap();
    said(&member.ask(&["secrets", "write-back"]));
    assert!(link.is_symlink());
    for aside in ["target.damaged", "target.damaged-2"] {
        std::fs::write(&target, aside).unwrap();
        assert!(said(&member.ask(&["secrets", "write-back"])).ends_with(&format!("{aside}\n")));
        assert_eq!(std::fs::read_to_string(directory.path().join(aside)).unwrap(), aside);
    }
    assert_eq!(std::fs::read(&target).unwrap(), key);
    std::fs::write(&other, "precious").unwrap();
    let refused = member.ask(&["secrets", "write-back", other.to_str().unwrap()]);
    assert!(complaint(&refused).contains("holds no master key; nothing was written"));
    assert_eq!(std::fs::read_to_string(&other).unwrap(), "precious");
}
