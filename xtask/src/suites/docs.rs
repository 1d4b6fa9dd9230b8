//! Checks of the manual.

use std::net::TcpListener;

use anyhow::{Context, Result, ensure};

use super::{selection, sources};
use crate::{
    cargo,
    command::search_path,
    files, install,
    services::docker::{self, BUSYBOX},
    wait::Cleanup,
};

const REFERENCE: &str = "docs/reference/configuration.md";

pub(crate) fn check(arguments: &[&str]) -> Result<()> {
    selection(arguments, &["links", "config", "quickstart"])?.into_iter().try_for_each(|check| match check {
        "links" => install::debian(&["python3"]).and_then(|()| cmd!("python3 tests/docs/check_links.py").args(sources(&["*.md"])?).run()),
        "config" => {
            cmd!("diff -u {REFERENCE} -").input(reference()?).run().context("to update the page, run: cargo xtask config-reference")
        }
        _ => quickstart(),
    })
}

fn reference() -> Result<String> {
    cmd!("awk -f tests/docs/config-reference.awk node/src/config/default.toml").read_verbosely()
}

pub(crate) fn write_reference() -> Result<()> {
    files::write(REFERENCE, reference()?)
}

pub(crate) fn rustdoc() -> Result<()> {
    cargo::dev(&["doc", "--workspace", "--no-deps", "--locked"])?.env("RUSTDOCFLAGS", "-D warnings").run()?;
    say!("open {}", files::target("doc/node/index.html"));
    Ok(())
}

/// Runs the page's `sh` blocks in one shell. Only the ports and the image differ, so that it needs neither port 9511 nor a registry.
fn quickstart() -> Result<()> {
    cargo::build(&["jeroboam"])?;
    let (_docker, (_directory, work)) = (docker::up()?, files::temporary()?);
    let _leftovers = Cleanup::new(|| match files::read(&format!("{work}/cluster")) {
        Ok(cluster) if !cluster.is_empty() => docker::clear(&format!("jeroboam.cluster={cluster}")),
        _ => Ok(()),
    });
    let listeners = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    let (api, peer) = (listeners[0].local_addr()?.to_string(), listeners[1].local_addr()?.to_string());
    drop(listeners);
    // However the commands end, the server is killed and the cluster's ID is kept.
    let keep = "jeroboam cluster list --retry-for 0s | awk \"/^web / {printf \\$NF}\" >cluster";
    let mut script = format!("trap 'set +e; {keep}; jobs -pr | xargs -r kill -KILL; wait' EXIT\nset -euxo pipefail\n");
    script.extend(files::read("docs/guide/quickstart.md")?.split("```sh\n").skip(1).filter_map(|block| block.split("```").next()));
    ensure!(script.contains(" busybox "), "the quickstart no longer runs busybox");
    let script = script.replace("busybox", BUSYBOX);
    // An empty environment keeps the caller's proxies, OS_* variables and settings out.
    let path = format!("{}:{}", files::target("debug"), search_path());
    let shell =
        cmd!("env -i HOME={work} TMPDIR={work} PATH={path} JEROBOAM__API__LISTEN={api} JEROBOAM__PEER__LISTEN={peer} bash -c {script}");
    let output = shell.directory(&work).limit(90).read().with_context(|| files::tail(&format!("{work}/quickstart.log"), 18))?;
    say!("{output}");
    for expected in
        ["CREATE_COMPLETE", "\nhello\n", "\nLinux\n", "site is rolled back", "\nwelcome to release two\n", "cluster.delete succeeded"]
    {
        ensure!(format!("{output}\n").contains(expected), "the quickstart's output lacks {expected:?}");
    }
    Ok(())
}
