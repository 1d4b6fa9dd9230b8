//! `make bench`: measures the release build, prints Markdown, and compares the results with their goals.
//!
//! Without a command it runs `throughput`, `failover`, `large` and `conduct::capacity`. A missed goal does not change the exit status.

mod arguments;
mod backup;
mod conduct;
mod etcd;
mod failover;
mod goal;
mod jeroboam;
mod large;
mod lists;
mod load;
mod peer;
mod plot;
mod table;
mod throughput;
mod usage;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use arguments::{Arguments, Benchmark, Capacity};
use clap::Parser;

/// An error message that ends the run.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Something under load: three servers behind HTTP.
trait Peer {
    /// Returns the system's name in the table.
    fn name(&self) -> &'static str;
    /// Returns the `host:port` of each member.
    fn endpoints(&self) -> Vec<String>;
    /// Process ids of all its servers.
    fn pids(&self) -> Vec<u32>;
    /// Returns the script and arguments that create objects through `member` in run `run`, with idempotency keys if it has such.
    fn create(&self, run: u32, member: usize, keyed: bool) -> (PathBuf, Vec<String>);
    /// Returns the script and arguments that read the created objects.
    fn read(&self) -> Result<(PathBuf, Vec<String>)>;
    /// Fetches the final number of objects from a member.
    fn count(&self) -> Result<u64>;
    /// Returns one durable write through `member`.
    fn write(&self, http: &reqwest::Client, member: usize) -> reqwest::RequestBuilder;
    /// Returns the metric that is 1 on the leader.
    fn leader_metric(&self) -> &'static str;
    /// Kills a member with SIGKILL.
    fn kill(&mut self, member: usize) -> Result<()>;

    /// Returns the leader's position among the endpoints.
    fn leader(&self) -> Result<usize> {
        let leads = format!("{} 1", self.leader_metric());
        for (member, endpoint) in self.endpoints().iter().enumerate() {
            if jeroboam::get(&format!("http://{endpoint}/metrics"))?.lines().any(|line| line == leads) {
                return Ok(member);
            }
        }
        Err(format!("{} has no leader", self.name()).into())
    }
}

/// A server, which is killed when it is dropped.
struct Process(std::process::Child);

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(error) = self.0.kill().and_then(|()| self.0.wait()) {
            eprintln!("bench: failed to stop process {}: {error}", self.0.id());
        }
    }
}

/// Blocks this thread, which belongs to no runtime.
fn pause(length: Duration) {
    #[expect(clippy::disallowed_methods, reason = "there is no runtime to block")]
    std::thread::sleep(length);
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    // The load scripts are in this crate's directory.
    let (root, given) = (&testkit::checkout("tests"), arguments.jeroboam.as_deref());
    let goals = match &arguments.what {
        None if !arguments.only_creates => {
            let mut goals = throughput::run(arguments, root)?;
            goals.extend(failover::run(given, root)?);
            goals.extend(large::run(given, root)?);
            goals.extend(conduct::capacity::run(arguments, root, &Capacity::default())?);
            goals
        }
        None | Some(Benchmark::Throughput) => throughput::run(arguments, root)?,
        Some(Benchmark::Failover) => failover::run(given, root)?,
        Some(Benchmark::Large) => large::run(given, root)?,
        Some(Benchmark::Capacity(plan)) => conduct::capacity::run(arguments, root, plan)?,
        Some(Benchmark::Fleet { clusters, members }) => return conduct::fleet::run(given, root, *clusters, *members),
        Some(Benchmark::Lists) => return lists::run(given, root),
        Some(Benchmark::Backup { objects, members }) => return backup::run(given, root, *objects, *members),
        Some(Benchmark::Peer) => return peer::run(arguments, root),
    };
    println!("{}", goal::markdown(&goals));
    Ok(())
}
