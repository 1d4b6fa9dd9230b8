//! `make bench-backup`: backs up a large state from the leader while clients write and read, then restores
//! it.
//!
//! The run fails if a request fails, if the backup lacks a write that was acknowledged before it began, if a
//! digest differs, or if the restored member takes more than a minute to serve, counted from the start of
//! `jeroboam backup restore` to an acknowledged write.

mod seed;
mod traffic;

use std::{
    path::Path,
    time::{Duration, Instant},
};

use model::{KeyRange, View as _, Visit, tables::table};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use storage::{Expect, Store, backup::Reader};
use tokio::runtime::Runtime;
use traffic::{Record, Traffic};

use crate::{
    Peer as _, Result,
    jeroboam::{Cluster, Settings, TOKEN},
    lists::ask::Client,
    usage,
};

/// The time within which the restored member must serve.
const RESTORE_GOAL: Duration = Duration::from_secs(60);
/// The load runs this long before the backup, for comparison.
const BASELINE: Duration = Duration::from_secs(10);
/// The number of the last writes before the backup that are read from the restored member.
const LAST_WRITES: usize = 200;
/// The restored member's number.
const RESTORED: usize = 1001;

/// A backup, with the requests before and during it.
struct Saved {
    description: Value,
    took: Duration,
    memory_growth: u64,
    before: Record,
    during: Record,
}

/// Runs the benchmark and prints its table.
pub(crate) fn run(given: Option<&Path>, objects: u64, members: usize) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let seed = directory.path().join("seed.backup");
    let file = directory.path().join("saved.backup");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    eprintln!("bench: generating {objects} templates …");
    runtime.block_on(seed::write(&seed, objects))?;

    eprintln!("bench: starting {members} members on them …");
    // No real backup can be restored as member 1, which would take its membership record for evidence of a
    // rollback.
    let mut settings = Settings { backup: Some(seed.clone()), first: 2, ..Settings::default() };
    settings.ports.truncate(members);
    // While these are off, only root may have the peak of its memory counted afresh.
    settings.set.push("runtime.core_dumps=true".to_owned());
    let old = Cluster::start(given, directory.path(), settings.clone())?;
    std::fs::remove_file(seed)?;
    old.wait_for_voters()?;
    eprintln!("bench: saving a backup under load …");
    let mut saved = runtime.block_on(save_under_load(&old, &file))?;
    drop(old);
    std::fs::remove_dir_all(directory.path().join(&settings.name))?;
    println!("| Measurement | Result |\n|---|---|");
    println!(
        "| Load | {objects} templates, {members} members, {} clients that create and list |",
        traffic::CLIENTS
    );
    println!("| Requests before the backup | {} |", saved.before.describe(BASELINE));
    println!("| Requests during the backup | {} |", saved.during.describe(saved.took));
    println!(
        "| Backup | {} rows, {} bytes, {:.1?} |",
        saved.description["rows"], saved.description["bytes"], saved.took
    );
    println!("| Growth of the member's memory | {} MiB |", saved.memory_growth >> 20);

    eprintln!("bench: restoring it …");
    settings.ports.truncate(1);
    let began = Instant::now();
    let new = Cluster::start(
        given,
        directory.path(),
        Settings { backup: Some(file.clone()), first: RESTORED, ..settings },
    )?;
    let serving = check_restored(&runtime, new, &file, &saved, objects)? - began;
    println!("| From the restore's start to an acknowledged write | {serving:.1?} |");
    println!("| Digest of the backup and of the restored state | {} |", saved.description["digest"]);
    println!(
        "| Load average | {} |",
        std::fs::read_to_string("/proc/loadavg")?.split(' ').take(3).collect::<Vec<_>>().join(" ")
    );
    if let Some(failure) = saved.before.failures.iter().chain(&saved.during.failures).next() {
        return Err(format!("a request failed: {failure}").into());
    }
    if serving > RESTORE_GOAL {
        Err(format!("the restore took longer than {RESTORE_GOAL:?}").into())
    } else {
        Ok(())
    }
}

async fn save_under_load(cluster: &Cluster, file: &Path) -> Result<Saved> {
    let clients =
        cluster.endpoints().iter().map(|endpoint| Client::new(endpoint)).collect::<Result<Vec<_>>>()?;
    let pid = cluster.pids().first().copied().ok_or("there is no member")?;
    let mut command = cluster.command(&["backup", "save", "--json"]);
    command.arg(file);
    let traffic = Traffic::default();
    let save = async {
        tokio::time::sleep(BASELINE).await;
        usage::forget_peak(pid)?;
        let before = traffic.take();
        let began = Instant::now();
        let (memory, _) = usage::resident(pid)?;
        let description =
            crate::jeroboam::json(&tokio::task::spawn_blocking(move || command.output()).await??)?;
        let memory_growth = usage::resident(pid)?.1.saturating_sub(memory);
        Result::Ok(Saved {
            description,
            took: began.elapsed(),
            memory_growth,
            before,
            during: Record::default(),
        })
    };
    let save_then_stop = async {
        let saved = save.await;
        traffic.stop();
        saved
    };
    let (saved, ()) = tokio::join!(save_then_stop, traffic.run(&clients));
    Ok(Saved { during: traffic.take(), ..saved? })
}

/// Checks the restored member against the backup, and returns the moment at which it acknowledged its first
/// write.
fn check_restored(
    runtime: &Runtime,
    cluster: Cluster,
    file: &Path,
    saved: &Saved,
    objects: u64,
) -> Result<Instant> {
    let client = Client::new(&cluster.endpoint(0))?;
    let serving = runtime.block_on(async {
        client.make(TOKEN, "after-restore").await?;
        let serving = Instant::now();
        client.request(reqwest::Method::DELETE, "after-restore").await?;
        for name in saved.before.created.iter().rev().take(LAST_WRITES) {
            client.request(reqwest::Method::GET, name).await?;
        }
        Result::Ok(serving)
    })?;
    if cluster.restored.as_ref().map(|report| &report["backup"]["digest"])
        != Some(&saved.description["digest"])
    {
        return Err("the restore reports another digest than the backup".into());
    }
    crate::jeroboam::finish(&mut cluster.command(&["snapshot"]))?;
    let data = cluster.data(RESTORED);
    drop(cluster);

    // Independently of the restore's own check: after serving, the member holds exactly the backup's
    // templates.
    let mut in_file = Templates::default();
    let mut on_disk = Templates::default();
    Reader::open(std::fs::File::open(file)?)?.rows(|key, value| {
        in_file.add(key, value);
        Ok(())
    })?;
    Store::open_in(&data, Expect::default())?.state.view()?.scan(
        KeyRange::prefix(&[table::TEMPLATE]),
        &mut |key, value| {
            on_disk.add(key, value);
            Visit::Continue
        },
    )?;
    let acknowledged = objects + saved.before.created.len() as u64;
    println!(
        "| Templates | {acknowledged} acknowledged before the backup, {} in it, {} restored |",
        in_file.count, on_disk.count
    );
    if in_file.count < acknowledged || in_file.digest.finalize() != on_disk.digest.finalize() {
        return Err("the restored templates are not those that were acknowledged".into());
    }
    Ok(serving)
}

/// The number and the digest of the template records among some rows.
#[derive(Default)]
struct Templates {
    count: u64,
    digest: Sha256,
}

impl Templates {
    fn add(&mut self, key: &[u8], value: &[u8]) {
        if key.first() == Some(&table::TEMPLATE) {
            self.count += 1;
            self.digest.update([key, value].concat());
        }
    }
}
