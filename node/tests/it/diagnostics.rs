//! Reloading, Guru Meditation Reports and debug bundles.

use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    path::Path,
    time::{Duration, Instant},
};

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::{Member, complaint, post, run, said, secrets::canary, send};

fn signal(member: &Member, signal: Signal) {
    member.program.signal(signal).unwrap();
}

/// Waits until `read` returns text that contains `expected`.
fn wait_for(expected: &str, read: impl Fn() -> String) -> String {
    let began = Instant::now();
    loop {
        let text = read();
        if text.contains(expected) {
            return text;
        }
        assert!(began.elapsed() < Duration::from_secs(30), "never saw {expected:?} in: {text}");
        std::thread::park_timeout(Duration::from_millis(20));
    }
}

fn token_entry(token: &str, role: &str) -> String {
    format!("[[token]]\ntoken = \"{token}\"\nproject_id = \"p\"\nuser_id = \"u\"\nroles = [\"{role}\"]\n")
}

fn request(member: &Member, token: &str, path: &str) -> TcpStream {
    let mut stream = TcpStream::connect(&member.address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nhost: h\r\nconnection: close\r\nx-auth-token: {token}\r\n\r\n")
        .unwrap();
    stream
}

fn status_code(stream: &mut TcpStream) -> String {
    let mut start = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut start).unwrap();
    String::from_utf8_lossy(&start[9..]).into_owned()
}

/// A member whose configuration, tokens and policy are files in one directory.
struct Reloadable {
    member: Member,
    directory: tempfile::TempDir,
}

impl Reloadable {
    fn start(tokens: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut this = Self { member: Member::new(directory.path()), directory };
        this.configure("", "warn");
        this.write("tokens.toml", tokens);
        this.write("policy.yaml", "");
        this.member.launch_through(&["env", "-C", this.directory.path().to_str().unwrap()]);
        let settings = ["--set", "drivers.docker.endpoint=", "--set", "cluster.bootstrap_wait=1ms"];
        this.member.start_only_with(
            &[&["server", "--config", "j.toml", "-d", "data", "--insecure", "--bootstrap"][..], &settings]
                .concat(),
        );
        this.member.status();
        this
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.directory.path().join(name), text).unwrap();
    }

    fn configure(&self, api: &str, filter: &str) {
        self.write(
            "j.toml",
            &format!(
                "[api]\ntokens = \"tokens.toml\"\npolicy = \"policy.yaml\"\n{api}\n[log]\nfilter = \
                 \"{filter}\"\n"
            ),
        );
    }

    fn log(&self) -> String {
        self.member.program.read_log()
    }

    fn get(&self, token: &str, path: &str) -> String {
        status_code(&mut request(&self.member, token, path))
    }

    fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&said(&self.member.ask(&[arguments, &["--json"]].concat()))).unwrap()
    }
}

#[test]
fn a_reload_applies_everything_or_nothing() {
    let server = Reloadable::start(&token_entry("old", "member"));
    let probe = || {
        [("old", "/v1/clusters"), ("new", "/v1/clusters"), ("new", "/v1/clustertemplates")]
            .map(|(token, path)| server.get(token, path))
    };
    let change_all = || {
        server.configure("project_rate = 1\nproject_burst = 3\nconnections = 77", "info");
        server.write("tokens.toml", &token_entry("new", "member"));
        server.write("policy.yaml", "cluster:get_all: '!'");
    };
    for (file, text, reason) in [
        ("policy.yaml", "a: rule:a", "api.policy"),
        ("tokens.toml", "[[token]]\ntoken = \"new\"", "api.tokens"),
        ("j.toml", "[api]\nproject_rate = -1", "api.project_rate must be"),
    ] {
        change_all();
        server.write(file, text);
        signal(&server.member, Signal::SIGHUP);
        wait_for(reason, || server.log());
        let refused = server.member.ask(&["config", "reload"]);
        assert!(
            refused.status.code() == Some(1) && complaint(&refused).contains(reason),
            "{}",
            complaint(&refused)
        );
        assert_eq!(probe(), ["200", "401", "401"], "{file}");
    }
    assert!(!server.log().contains("INFO"), "{}", server.log());

    change_all();
    signal(&server.member, Signal::SIGHUP);
    let log = wait_for("only after a restart", || server.log());
    assert!(
        log.contains(r#""applied":"api.project_burst, api.project_rate, log.filter""#)
            && log.contains(r#""keys":"api.connections""#),
        "{log}"
    );
    assert_eq!(probe(), ["401", "403", "200"]);
    wait_for("429", || server.get("new", "/v1/clustertemplates"));
    assert_eq!(
        server.json(&["config", "reload"]),
        json!({"applied": [], "restart_required": ["api.connections"], "warnings": []})
    );
    let in_effect = &server.json(&["debug", "report"])["Configuration"]["api"];
    assert_eq!([&in_effect["project_rate"], &in_effect["connections"]], [1, 10_000]);
}

#[test]
fn a_reload_ends_the_watches_of_revoked_tokens_only() {
    let admin = token_entry("secret", "admin");
    let server = Reloadable::start(&(token_entry("revoked", "admin") + &admin));
    let [mut revoked, mut kept] =
        ["revoked", "secret"].map(|token| request(&server.member, token, "/v1/jeroboam/watch"));
    assert_eq!([status_code(&mut revoked), status_code(&mut kept)], ["200", "200"]);
    server.write("tokens.toml", &admin);
    server.json(&["config", "reload"]);
    let created =
        post(&server.member.address, "/v1/baymodels", r#"{"name":"t","coe":"swarm","image_id":"i"}"#);
    assert!(created.0.contains("201"), "{created:?}");
    let mut rest = String::new();
    revoked.read_to_string(&mut rest).unwrap();
    assert!(!rest.contains("template.created"), "{rest}");
    // Keep-alive comments would prevent a read timeout.
    let mut lines = BufReader::new(kept).lines().map(Result::unwrap).take_while(|line| line != ": alive");
    assert!(lines.any(|line| line == "event: template.created"));
}

fn unpack(path: &Path) -> BTreeMap<String, String> {
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(fs::File::open(path).unwrap()));
    let entries = archive.entries().unwrap().map(Result::unwrap);
    let name = |entry: &tar::Entry<'_, _>| {
        entry.path().unwrap().strip_prefix("jeroboam-debug").unwrap().display().to_string()
    };
    entries.map(|entry| (name(&entry), std::io::read_to_string(entry).unwrap())).collect()
}

/// Starts two members with a secret in each place that can hold one, and returns those secrets too.
fn members_with_secrets(root: &Path, engine: &TcpListener) -> ([Member; 2], Vec<String>) {
    let text = |name: &str| root.join(name).display().to_string();
    let mut secrets: Vec<String> = std::iter::repeat_with(canary).take(7).collect();
    said(&run(&["pki", "init", "--dir", &text("pki")]));
    fs::write(root.join("tokens.toml"), token_entry(&secrets[0], "member") + &token_entry("secret", "admin"))
        .unwrap();
    fs::write(root.join("webhook-token"), &secrets[1]).unwrap();
    let address = engine.local_addr().unwrap();
    let settings = [
        format!("--set=api.tokens={}", text("tokens.toml")),
        format!("--set=audit.webhook_token_file={}", text("webhook-token")),
        format!("--set=audit.webhook=http://{address}/hooks/{}", secrets[2]),
        format!("--set=keystone.password={}", secrets[3]),
        format!(
            "--set=keystone.www_authenticate_uri=http://user:{}@keystone.example/v3?key={}",
            secrets[4], secrets[5]
        ),
        format!("--set=drivers.docker.endpoint=tcp://{address}"),
        "--set=cluster.bootstrap_wait=1ms".to_owned(),
    ];
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let [mut first, mut second] =
        [1, 2].map(|number| Member::secure(&root.join(number.to_string()), &root.join("pki"), number));
    first.start(
        &[&settings[..], &["--bootstrap", &format!("--set=log.report_dir={}", text("reports"))]].concat(),
    );
    first.status();
    let invite = || said(&first.ask(&["member", "add", "--quiet"])).trim().to_owned();
    let used = invite();
    let unused = invite();
    second.program.set_environment("OS_PASSWORD", Some(&secrets[6]));
    second.start(&[&settings[..], &["--token", &used]].concat());
    first.status_with("2 of 2 voters up");
    second.status();
    secrets.extend([used, unused]);
    for file in ["secrets.key", "member.key"] {
        let key = fs::read_to_string(crate::group::tls_dir(&first).join(file)).unwrap();
        secrets.extend(
            key.lines().filter(|line| line.len() > 20 && !line.starts_with(['-', '#'])).map(str::to_owned),
        );
    }
    ([first, second], secrets)
}

#[test]
fn reports_and_bundles_need_no_quorum_and_hold_no_secret() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    fs::create_dir(root.join("reports")).unwrap();
    let silent_engine = TcpListener::bind("127.0.0.1:0").unwrap();
    let ([first, second], secrets) = members_with_secrets(root, &silent_engine);
    assert!(
        post(&first.address, "/v1/baymodels", r#"{"name":"t","coe":"swarm","image_id":"local"}"#)
            .0
            .contains("201")
    );
    assert!(post(&first.address, "/v1/bays", r#"{"name":"web","baymodel_id":"t"}"#).0.contains("201"));
    let bundle = |name: &str| first.ask(&["debug", "bundle", root.join(name).to_str().unwrap()]);

    assert!(said(&bundle("all.tar.gz")).ends_with("with the reports of 2 of 2 members\n"));
    assert!(complaint(&bundle("all.tar.gz")).contains("exists"));
    let all = unpack(&root.join("all.tar.gz"));
    for number in [1, 2] {
        let report: Value = serde_json::from_str(&all[&format!("member-{number}/report.json")]).unwrap();
        assert_eq!(
            (&report["Raft"]["member"], &report["Configuration"]["keystone"]["password"]),
            (&json!(number), &json!("***"))
        );
        assert!(all[&format!("member-{number}/metrics.txt")].contains("raft_term"));
    }
    let remote = send(
        &second.address,
        "POST",
        "/v1/jeroboam/control",
        r#"{"command":{"request":"diagnostics","member":1}}"#,
    )
    .1;
    assert!(remote.contains("Green Threads"), "{remote}");
    signal(&second, Signal::SIGUSR2);
    let on_stderr = wait_for("owned_omitted", || second.program.read_log());
    assert!(on_stderr.contains("Guru Meditation"));

    drop(second);
    wait_for("cannot write", || String::from_utf8_lossy(&first.ask(&["status"]).stdout).into_owned());
    let told = said(&bundle("half.tar.gz"));
    assert!(told.contains("1 of 2 members") && told.contains("no report from member 2"), "{told}");
    let half = unpack(&root.join("half.tar.gz"));
    assert_eq!(serde_json::from_str::<Value>(&half["manifest.json"]).unwrap()["unreachable"][0]["member"], 2);
    signal(&first, Signal::SIGUSR2);
    let reports = || {
        fs::read_dir(root.join("reports"))
            .unwrap()
            .map(|file| fs::read_to_string(file.unwrap().path()).unwrap())
            .collect()
    };
    let in_file = wait_for("owned_omitted", reports);
    for expected in [
        " Package ",
        env!("CARGO_PKG_VERSION"),
        "name=raft state=",
        " Processes ",
        "password = ***",
        "member = 1",
        "unowned = ",
    ] {
        assert!(in_file.contains(expected), "{expected} is not in: {in_file}");
    }
    assert!(!in_file.contains("unready = None"), "{in_file}");

    let everything: String = all.into_values().chain(half.into_values()).chain([remote, in_file]).collect();
    assert!(secrets.len() >= 11);
    assert_eq!(secrets.iter().position(|secret| everything.contains(secret.as_str())), None);
}
