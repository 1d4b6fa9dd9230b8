//! Containers that serve, on the real Docker Engine and on a real swarm.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    process::{Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use serde_json::Value;

use super::{
    DOCKER, Tenant,
    registry::{BUSYBOX, PASSWORD, Registry, USER, docker, has_docker},
};
use crate::{
    group::wait_until,
    said,
    secrets::{backup_has, files_with},
};

const SECRET: &str = "environment-value-91c2";
/// Serves `/etc`, and exits with 3 once `/tmp/crash` exists.
const SERVER: &str =
    "sh -c 'trap exit TERM; httpd -h /etc; until rm /tmp/crash 2>/dev/null; do sleep 0.1; done; exit 3'";

/// A cluster named `web` on the real engine. Whatever is left of it is removed at the end.
pub(super) struct Cluster {
    uuid: String,
    deletion: Command,
}

impl Cluster {
    pub(super) fn create(tenant: &Tenant, template: &str, flags: &str) -> Self {
        tenant.text(template);
        tenant.text(&format!("cluster create web -t docker {flags}"));
        let uuid = tenant.json("cluster show web")["uuid"].as_str().unwrap().to_owned();
        let cluster =
            Self { deletion: tenant.command(&format!("cluster delete {uuid} --retry-for 3s")), uuid };
        tenant.text("cluster wait web --timeout 10m");
        cluster
    }

    pub(super) fn swarm(tenant: &Tenant) -> Self {
        let cluster = Self::create(
            tenant,
            "template create docker --coe swarm-mode --driver local --image jeroboam/swarm-node:1",
            "",
        );
        wait_until("the nodes have their image", || {
            cluster
                .containers()
                .iter()
                .all(|node| docker(&["exec", node, "docker", "images"]).contains("jeroboam/busybox"))
        });
        cluster
    }

    /// Returns the names of its Docker containers, in order.
    pub(super) fn containers(&self) -> Vec<String> {
        let listed = docker(&[
            "ps",
            "--all",
            "--format",
            "{{.Names}}",
            "--filter",
            &format!("label=jeroboam.cluster={}", self.uuid),
        ]);
        Vec::from_iter(std::collections::BTreeSet::from_iter(listed.lines().map(str::to_owned)))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Otherwise its owner would create the removed containers again.
        let _accepted = self.deletion.output();
        let filter = format!("label=jeroboam.cluster={}", self.uuid);
        let output = |arguments: Vec<&str>| {
            Command::new("docker").args(arguments).output().map(|output| output.stdout).unwrap_or_default()
        };
        for (list, remove) in
            [("ps -aq", "rm -fv"), ("network ls -q", "network rm"), ("volume ls -q", "volume rm")]
        {
            // A removal fails while the owner is at the same container, and the chaos campaigns refuse an
            // engine with leftovers.
            for _ in 0..100 {
                let ids = output(list.split(' ').chain(["--filter", &filter]).collect());
                if ids.is_empty() {
                    break;
                }
                output(remove.split(' ').chain(String::from_utf8_lossy(&ids).lines()).collect());
                std::thread::park_timeout(Duration::from_millis(100));
            }
        }
    }
}

impl Tenant {
    pub(super) fn with_docker(count: usize) -> Self {
        let settings = [
            ("drivers.docker.endpoint", "unix:///var/run/docker.sock"),
            ("conductor.poll_min", "1s"),
            ("conductor.poll_max", "2s"),
        ];
        Self::new(count, |_, _| settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into())
    }

    /// Returns the index of the member that owns the only cluster.
    pub(super) fn owner(&self) -> usize {
        let status = self
            .members
            .iter()
            .map(|member| member.ask(&["status", "--json"]))
            .find(|output| output.status.success())
            .unwrap();
        let status: Value = serde_json::from_slice(&status.stdout).unwrap();
        usize::try_from(status["bays"][0]["owner"].as_u64().unwrap()).unwrap() - 1
    }

    #[track_caller]
    pub(super) fn until(&self, container: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let mut shown = Value::Null;
        for _ in 0..300 {
            shown = self.json(&format!("container show {container}"));
            if holds(&shown) {
                return shown;
            }
            std::thread::park_timeout(Duration::from_millis(200));
        }
        panic!("the container stays {shown}");
    }

    /// Runs a command with this input, and returns its exit status, standard output and standard error.
    pub(super) fn piped(&self, line: &str, input: Vec<u8>) -> (Option<i32>, Vec<u8>, String) {
        let mut child = self
            .command(line)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = child.stdin.take().unwrap();
        std::thread::spawn(move || stdin.write_all(&input));
        let output = child.wait_with_output().unwrap();
        (output.status.code(), output.stdout, String::from_utf8(output.stderr).unwrap())
    }
}

pub(super) fn answers(address: &str) -> bool {
    let mut response = String::new();
    let asked = TcpStream::connect(address).and_then(|mut stream| {
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        stream.write_all(b"GET /passwd HTTP/1.0\r\n\r\n")?;
        stream.read_to_string(&mut response)
    });
    asked.is_ok() && response.contains("root:x:0")
}

pub(super) fn addresses(container: &Value) -> Vec<String> {
    container["ports"][0]["addresses"]
        .as_array()
        .unwrap()
        .iter()
        .map(|address| address.as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn a_web_server_from_a_private_registry_outlasts_its_crash_and_its_owner() {
    if !has_docker(&["docker-registry"]) {
        return;
    }
    let mut tenant = Tenant::with_docker(3);
    let registry = Registry::start(tenant.directory.path());
    let _cluster = Cluster::create(&tenant, DOCKER, "");
    let run = |name: &str, password: &str| {
        fs::write(tenant.directory.path().join("password"), format!("{password}\r\n")).unwrap();
        let flags = "-p 80 --restart on-failure --health-cmd 'wget -q -O /dev/null http://127.0.0.1/passwd' \
                     --health-interval 1s";
        let login = format!("--registry-user {USER} --registry-password-file password");
        format!(
            "container run --cluster web --name {name} -e KEY={SECRET} {flags} {login} {} {SERVER}",
            registry.image()
        )
    };
    // A refusal is the result of one attempt. A failure that is retried would end as 503, or not within the
    // request.
    tenant.fails(
        &format!("container run --cluster web {}", registry.image()),
        1,
        "no basic auth credentials (HTTP 400)",
    );
    tenant.fails(&run("wrong", "wrong"), 1, "authentication required (HTTP 400)");
    assert_eq!(tenant.text("container ls --json"), "[]\n", "a failed run leaves nothing");
    let started = tenant.text(&run("server", PASSWORD));
    let shown = tenant.until("server", |shown| shown["health"] == "healthy");
    let address = addresses(&shown).remove(0);
    assert!(started.contains(&format!("{address}->80/tcp")) && answers(&address), "{started}");
    assert!(
        shown["environment"]["KEY"] == SECRET
            && shown["registry_username"] == USER
            && !shown.to_string().contains(PASSWORD)
    );
    // The engine has the image now, which must not make the login optional.
    tenant.fails(&run("cached", "wrong"), 1, "authentication required (HTTP 400)");

    tenant.fails(
        &format!("container update server --force --registry-user {USER} --registry-password-file password"),
        1,
        "authentication",
    );
    fs::write(tenant.directory.path().join("password"), PASSWORD).unwrap();
    tenant.text(&format!("container update server --registry-user {USER} --registry-password-file password"));

    let name = format!("jeroboam-{}", shown["uuid"].as_str().unwrap());
    docker(&["exec", "-d", &name, "touch", "/tmp/crash"]);
    wait_until("the container is restarted", || {
        docker(&["inspect", "-f", "{{.RestartCount}}", &name]) == "1\n" && answers(&address)
    });

    let owner = tenant.owner();
    let is_over = AtomicBool::new(false);
    let probes = std::thread::scope(|scope| {
        let probe = || {
            (!is_over.load(Ordering::Relaxed))
                .then(|| (answers(&address), std::thread::park_timeout(Duration::from_millis(50))).0)
        };
        let probes = scope.spawn(move || Vec::from_iter(std::iter::from_fn(probe)));
        tenant.members[owner].kill();
        // Only an owner runs a command.
        let taken_over = tenant.command("container exec server sh -c 'echo $KEY'").output();
        is_over.store(true, Ordering::Relaxed);
        assert_eq!(said(&taken_over.unwrap()), format!("{SECRET}\n"));
        probes.join().unwrap()
    });
    assert!(probes.len() > 5 && !probes.contains(&false), "{probes:?}");

    let backup = tenant.members[(owner + 1) % 3].ask(&["backup", "save", "-"]).stdout;
    let image = registry.image();
    assert!(backup_has(&backup, &[&image]) && !backup_has(&backup, &[PASSWORD, SECRET]));
    for member in &tenant.members {
        assert!(!files_with(&member.data, &[&image]).is_empty(), "the search finds plain text");
        assert_eq!(files_with(&member.data, &[PASSWORD, SECRET]), [""; 0]);
    }
}

#[test]
fn followed_logs_continue_through_the_death_of_the_relay_and_of_the_owner() {
    if !has_docker(&[]) {
        return;
    }
    let mut tenant = Tenant::with_docker(3);
    let _cluster = Cluster::create(&tenant, DOCKER, "");
    let count = "i=0; until [ -e /tmp/end ]; do echo $((i += 1)); usleep 5000; done; echo last; exit 4";
    tenant.text(&format!("container create --cluster web --name counter {BUSYBOX} sh -c '{count}'"));
    let name = format!("jeroboam-{}", tenant.json("container show counter")["uuid"].as_str().unwrap());
    tenant.text("container start counter");
    let owner = tenant.owner();
    let [relay, other] = [1, 2].map(|step| (owner + step) % 3);
    let urls = [relay, other].map(|index| format!("http://{}", tenant.members[index].address)).join(",");
    let mut child = tenant
        .command(&format!("container logs --follow counter --url {urls}"))
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let mut followed = Vec::new();
    // Reads up to a line that was written after this call.
    let mut catch_up = || {
        let newest: usize = docker(&["logs", "--tail", "1", &name]).trim().parse().unwrap_or(0);
        followed.extend(lines.by_ref().take(newest + 10 - followed.len()));
    };
    catch_up();
    tenant.members[relay].kill();
    catch_up();
    tenant.members[relay].start(&[]);
    tenant.members[relay].status_with("3 of 3 voters up");
    tenant.members[owner].kill();
    catch_up();
    docker(&["exec", "-d", &name, "touch", "/tmp/end"]);
    followed.extend(lines);
    assert!(child.wait().unwrap().success());
    assert_eq!(followed.join("\n") + "\n", docker(&["logs", &name]));
    assert_eq!(tenant.text("container logs counter --tail 1"), "last\n");
    assert_eq!(tenant.text("container logs counter --tail 1 --follow --json"), "{\"output\":\"last\\n\"}\n");
    tenant.until("counter", |shown| shown["exit_code"] == 4);
    wait_until("the list shows the exit", || {
        tenant.text("container list").contains("Stopped (exit status 4)")
    });
}

/// The behaviour that a single engine and a swarm share.
fn check_replicas_and_sessions(tenant: &Tenant) {
    let flags = "--replicas 2 -p 80 --restart always --health-cmd 'test ! -e /tmp/sick' --health-interval 1s";
    tenant.text(&format!("container run --cluster web --name pair {flags} {BUSYBOX} {SERVER}"));
    let is_whole = |shown: &Value| shown["health"] == "healthy" && shown["running_replicas"] == 2;
    let shown = tenant.until("pair", is_whole);
    let all = addresses(&shown);
    assert!(all.len() == 2 && all[0] != all[1], "{shown}");
    wait_until("both replicas answer", || all.iter().all(|address| answers(address)));
    tenant.fails(
        &format!("container run --cluster web -p {}:81 {BUSYBOX}", shown["ports"][0]["host_port"]),
        1,
        "is in use",
    );

    let bytes = Vec::from_iter((0..300_000_u32).map(|number| number.to_le_bytes()[0]));
    let (status, output, errors) = tenant.piped(
        "container exec -i --replica 2 pair sh -c 'tee /tmp/copy; echo done >&2; exit 7'",
        bytes.clone(),
    );
    assert!(
        (status, errors.as_str()) == (Some(7), "done\n") && output == bytes,
        "{status:?} {errors} {}",
        output.len()
    );
    assert_eq!(tenant.piped("container exec --replica 1 pair test -e /tmp/copy", Vec::new()).0, Some(1));
    tenant.fails("container exec --replica 3 pair true", 1, "has no replica 3");
    tenant.fails("container logs --replica 3 --follow pair", 1, "has no replica 3");
    tenant.fails("container exec -it pair sh", 2, "not a terminal");
    // `script` gives the client a terminal.
    let client =
        format!("stty rows 31 cols 97; {} container exec -it pair sh", env!("CARGO_BIN_EXE_jeroboam"));
    let mut script = crate::member::isolated(Command::new("script"));
    script.args(["-qec", &client, "/dev/null"]).env("JEROBOAM_URL", tenant.urls()).env("OS_TOKEN", "secret");
    let mut child = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut keys = child.stdin.take().unwrap();
    let mut screen = BufReader::new(child.stdout.take().unwrap());
    screen.read_until(b'#', &mut Vec::new()).unwrap();
    keys.write_all(b"sh -c 'stty size; sleep 600'\r").unwrap();
    assert!((&mut screen).lines().any(|line| line.unwrap() == "31 97"));
    keys.write_all(b"\x03").unwrap();
    screen.read_until(b'#', &mut Vec::new()).unwrap();
    keys.write_all(b"exit 5\r").unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(5));

    tenant.command("container exec --replica 2 pair touch /tmp/sick").output().unwrap();
    let shown = tenant.until("pair", |shown| shown["health"] != "healthy");
    assert_eq!(shown["status"], "Running");
    tenant.command("container exec --replica 2 pair mv /tmp/sick /tmp/crash").output().unwrap();
    assert_eq!(addresses(&tenant.until("pair", is_whole)).len(), 2);

    assert_eq!(tenant.text("container stop pair"), "container pair is stopped\n");
    assert!(!all.iter().any(|address| answers(address)));
    tenant.text("container start pair");
    tenant.until("pair", is_whole);
    wait_until("the same addresses answer", || all.iter().all(|address| answers(address)));
    tenant.text("container delete pair");
    wait_until("no address answers", || !all.iter().any(|address| answers(address)));
}

#[test]
fn replicas_and_sessions_on_docker() {
    if !has_docker(&[]) {
        return;
    }
    let tenant = Tenant::with_docker(2);
    let cluster = Cluster::create(&tenant, DOCKER, "");
    check_replicas_and_sessions(&tenant);
    assert_eq!(cluster.containers(), [""; 0]);

    let other_program = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = other_program.local_addr().unwrap().port();
    tenant.fails(
        &format!("container run --cluster web -p {port}:80 {BUSYBOX}"),
        1,
        "address already in use (HTTP 409)",
    );
    let own = tenant.members[1].peer.rsplit(':').next().unwrap();
    tenant.fails(
        &format!("container run --cluster web -p {own}:80 {BUSYBOX}"),
        1,
        "a member uses the host port",
    );
}

#[test]
fn replicas_and_sessions_on_real_nodes_of_a_swarm() {
    if !super::has_nodes("jeroboam/swarm-node:1") || !has_docker(&["docker-registry"]) {
        return;
    }
    let tenant = Tenant::with_docker(2);
    let cluster = Cluster::swarm(&tenant);
    check_replicas_and_sessions(&tenant);
    tenant.fails(
        &format!("container run --cluster web --replicas 3 -p 80 {BUSYBOX}"),
        1,
        "but the swarm has 2",
    );

    // Docker uses a registry without TLS only on loopback, so each node gets one there, with the same images.
    let registry = Registry::start(tenant.directory.path());
    let _copies = Vec::from_iter(cluster.containers().iter().map(|node| registry.copy_into(node)));
    let run = |password: &str| {
        fs::write(tenant.directory.path().join("password"), password).unwrap();
        let login = format!("--registry-user {USER} --registry-password-file password");
        format!(
            "container run --cluster web --name {password} --replicas 2 -p 80 {login} {} {SERVER}",
            registry.image()
        )
    };
    tenant.fails(&run("wrong"), 1, "authentication required (HTTP 400)");
    tenant.text(&run(PASSWORD));
    tenant.text(&format!("container update {PASSWORD} -e A=1"));
    let all = addresses(&tenant.until(PASSWORD, |shown| shown["running_replicas"] == 2));
    wait_until("both replicas answer", || all.iter().all(|address| answers(address)));
}
