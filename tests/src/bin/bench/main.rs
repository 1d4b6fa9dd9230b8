//! `make bench`: measures the release build, prints Markdown, and compares the results with their goals.
//!
//! Without a command it runs `throughput`, `failover`, `large`, `isolation`, `conduct::capacity`, and
//! `conduct::fleet` on both backends. A missed goal does not change the exit status.

mod arguments;
mod backup;
mod conduct;
mod etcd;
mod failover;
mod goal;
mod instructions;
mod isolation;
mod jeroboam;
mod large;
mod lists;
mod measure;
mod peer;
mod plot;
mod stall;
mod table;
mod throughput;
mod usage;

use std::{process::ExitCode, time::Duration};

use arguments::{Arguments, Backend, Benchmark, Capacity, Fleet};
use clap::Parser;
use load::Call;

/// An error message that ends the run.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The number of objects that reads choose from.
const READ_OBJECTS: usize = 1000;

/// A system under load: three servers.
trait Peer {
    /// Returns the system's name in the table.
    fn name(&self) -> &'static str;
    /// Returns the `host:port` of each member.
    fn endpoints(&self) -> Vec<String>;
    /// Process ids of all its servers.
    fn pids(&self) -> Vec<u32>;
    /// Returns the request that creates an object, with an idempotency key if the system has such.
    fn create(&self, keyed: bool) -> Call;
    /// Returns the request that reads one of [`READ_OBJECTS`] created objects.
    fn read(&self) -> Result<Call>;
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

/// Returns a runtime for requests that are not measured.
fn runtime() -> Result<tokio::runtime::Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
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
    let given = arguments.jeroboam.as_deref();
    let goals = match &arguments.what {
        None if !arguments.only_creates => {
            let mut goals = throughput::run(arguments)?;
            goals.extend(failover::run(arguments)?);
            goals.extend(large::run(given)?);
            goals.extend(isolation::run(given, arguments.seconds)?);
            goals.extend(conduct::capacity::run(arguments, &Capacity::default())?);
            for backend in [Backend::Kubernetes, Backend::Docker] {
                goals.extend(conduct::fleet::run(given, &Fleet { backend, ..Fleet::default() })?);
            }
            goals
        }
        None | Some(Benchmark::Throughput) => throughput::run(arguments)?,
        Some(Benchmark::Failover) => failover::run(arguments)?,
        Some(Benchmark::Large) => large::run(given)?,
        Some(Benchmark::Isolation) => isolation::run(given, arguments.seconds)?,
        Some(Benchmark::Instructions { baseline, profiles }) => {
            instructions::run(given, baseline, profiles.as_deref())?
        }
        Some(Benchmark::Capacity(plan)) => conduct::capacity::run(arguments, plan)?,
        Some(Benchmark::Fleet(plan)) => conduct::fleet::run(given, plan)?,
        Some(Benchmark::Lists) => return lists::run(given),
        Some(Benchmark::Backup { objects, members }) => return backup::run(given, *objects, *members),
        Some(Benchmark::Peer) => return peer::run(arguments),
    };
    println!("{}", goal::markdown(&goals));
    Ok(())
}
