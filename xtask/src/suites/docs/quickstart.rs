//! Runs the quickstart's `sh` blocks in one shell, and checks its claims at the engine and at the published
//! ports.
//!
//! Only the server's ports and the images differ from the page, so that it needs neither port 9511 nor a
//! registry.

use std::{
    io::{Read as _, Write as _},
    net::{TcpListener, TcpStream},
    time::Duration,
};

use anyhow::{Context, Result, anyhow, ensure};

use crate::{
    cargo,
    command::{search_path, which},
    files, install, node_image,
    services::docker,
    wait::{self, Cleanup},
};

const PREFIX: &str = "jeroboam-quickstart-";
const OLD: &str = "busybox:1.36";
const NEW: &str = "busybox:1.37";
const BROKEN: &str = "alpine:3";
const REDIS: &str = "redis:7-alpine";
const LIMIT_S: u64 = 300;

/// However the commands end, the server is killed and the cluster's ID is kept. `observe` runs between the
/// blocks.
const PRELUDE: &str = r#"
remember() { [ -s cluster ] || jeroboam cluster list --json --retry-for 0s | jq -j '.[].uuid' >cluster; }
observe() {
    remember
    [ -s cluster ] || return 0
    docker ps -a --filter "label=jeroboam.cluster=$(<cluster)" --format '{{.Image}}@{{.ID}}' | xargs >>replicas
    [ -e addresses ] || { jeroboam container show web --json | jq -r '.ports[0].addresses[]' >new; mv new addresses; }
}
trap 'set +e; remember; jobs -pr | xargs -r kill -KILL; wait' EXIT
set -euxo pipefail
"#;

pub(super) fn check() -> Result<()> {
    cargo::build(&["jeroboam"])?;
    install::debian(&["jq", "redis-tools"])?;
    let _docker = docker::up()?;
    let (_directory, work) = files::temporary()?;
    let _leftovers = Cleanup::new(|| match files::read(&format!("{work}/cluster")) {
        Ok(cluster) if !cluster.is_empty() => docker::clear(&format!("jeroboam.cluster={cluster}")),
        _ => Ok(()),
    });
    let page = files::read("docs/guide/quickstart.md")?;
    let blocks = Vec::from_iter(page.split("```sh\n").skip(1).filter_map(|block| block.split("```").next()));
    let (cleanup, blocks) = blocks.split_last().context("the quickstart has no commands")?;
    let mut script = format!("{PRELUDE}{}observe\nrm addresses\n{cleanup}", blocks.join("observe\n"));
    for image in [OLD, NEW, BROKEN, REDIS] {
        script = script.replace(image, &stand_in(image)?);
    }
    files::write(&format!("{work}/script"), script)?;
    // Not ephemeral ports, which another program's connection could take while the server is down.
    let mut free = (19_511..19_600)
        .map(|port| format!("127.0.0.1:{port}"))
        .filter(|address| TcpListener::bind(address).is_ok());
    let (api, peer) = free.next().zip(free.next()).context("no port is free")?;
    // An empty environment keeps the caller's proxies, OS_* variables and settings out.
    let path = format!("{}:{}", files::target("debug"), search_path());
    let shell = cmd!(
        "env -i HOME={work} TMPDIR={work} PATH={path} JEROBOAM__API__LISTEN={api}
         JEROBOAM__PEER__LISTEN={peer} bash script"
    );
    let (probed, output) = std::thread::scope(|scope| {
        let shell = scope.spawn(|| shell.directory(&work).limit(LIMIT_S).read());
        (probe(&format!("{work}/addresses"), || shell.is_finished()), shell.join())
    });
    let output = output
        .map_err(|_| anyhow!("the shell's thread panicked"))?
        .with_context(|| files::tail(&format!("{work}/quickstart.log"), 18))?;
    say!("{output}");
    for expected in [
        "+ cluster shop",
        "\n+PONG",
        "Ready to accept",
        "update failed",
        "web is rolled back",
        "cluster.delete succeeded",
    ] {
        ensure!(output.contains(expected), "the quickstart's output lacks {expected:?}");
    }
    probed.and_then(|()| check_replicas(&files::read(&format!("{work}/replicas"))?))
}

/// Builds an image from Debian's programs that behaves like a public one, and returns its name.
fn stand_in(image: &str) -> Result<String> {
    let name = format!("{PREFIX}{image}");
    if !docker::has_image(&name) {
        let (_directory, root) = files::temporary()?;
        docker::add_busybox(&root)?;
        let start = match image {
            REDIS => {
                for program in ["redis-check-rdb", "redis-cli"].into_iter().filter_map(which) {
                    files::copy(&program, &format!("{root}/bin/"))?;
                    node_image::libraries("/", &[program])?
                        .iter()
                        .try_for_each(|path| files::copy(path, &format!("{root}{path}")))?;
                }
                // The same program under another name. The server's own package would install a service.
                files::link("redis-check-rdb", &format!("{root}/bin/redis-server"))?;
                r#"CMD ["redis-server", "--protected-mode", "no", "--dir", "/data"]"#
            }
            // On Alpine, the page's command ends at once, with status 0.
            BROKEN => r#"ENTRYPOINT ["true"]"#,
            _ => r#"CMD ["sh"]"#,
        };
        docker::import(&root, &name, &[start])?;
    }
    Ok(name)
}

fn answers(address: &str) -> bool {
    let mut response = String::new();
    let asked = TcpStream::connect(address).and_then(|mut stream| {
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        stream.read_to_string(&mut response)
    });
    asked.is_ok() && response.contains("+PONG")
}

/// Fails if two of the addresses in a file are down at once while that file exists.
fn probe(file: &str, has_ended: impl Fn() -> bool) -> Result<()> {
    let mut rounds = 0;
    wait::poll(LIMIT_S, Duration::from_millis(100), || {
        if let Ok(addresses) = files::read(file) {
            ensure!(addresses.lines().count() == 3, "expected three addresses: {addresses}");
            let down = Vec::from_iter(addresses.lines().filter(|address| !answers(address)));
            // The probes are not simultaneous, so the first must still be down after the second.
            ensure!(
                down.len() < 2 || answers(down[0]) || !files::exists(file),
                "these replicas were down together: {down:?}"
            );
            rounds += 1;
        }
        Ok(has_ended().then_some(()))
    })?;
    ensure!(rounds > 0, "no replica was probed");
    say!("two replicas or more answered in each of {rounds} rounds");
    Ok(())
}

/// Each line has the cluster's containers after a block, as `IMAGE@ID`.
fn check_replicas(lines: &str) -> Result<()> {
    let [created, killed, updated, failed, restored] = Vec::from_iter(lines.lines())[..] else {
        anyhow::bail!("expected five blocks:\n{lines}")
    };
    let counts = |line: &str| [OLD, NEW, BROKEN].map(|image| line.matches(image).count());
    ensure!(killed.contains(OLD) && killed.contains(NEW), "the kill has missed the rollout:\n{lines}");
    ensure!(
        [created, updated, failed, restored].map(counts) == [[3, 0, 0], [0, 3, 0], [0, 2, 1], [0, 3, 0]],
        "wrong images:\n{lines}"
    );
    ensure!(
        updated.split(' ').filter(|kept| restored.contains(kept)).count() == 3,
        "db and two replicas must stay:\n{lines}"
    );
    Ok(())
}
