//! Fills one member with up to a million templates of one name in one project, and measures what that costs
//! everyone else.

use std::{
    cell::Cell,
    path::Path,
    time::{Duration, Instant},
};

use load::Call;
use tokio::runtime::Runtime;

use crate::{
    Peer as _, Result,
    goal::Goal,
    jeroboam::{self, Cluster, NEIGHBOUR, Settings, TOKEN},
    lists::ask::Client,
    measure, stall, usage,
};

/// The name of all templates.
const NAME: &str = "popular";
const LOOKUPS: usize = 501;
const PROBE_INTERVAL: Duration = Duration::from_millis(2);

struct Member {
    cluster: Cluster,
    templates: u64,
    http: reqwest::Client,
    runtime: Runtime,
}

/// Prints the table and returns the goals.
pub(crate) fn run(given: Option<&Path>) -> Result<Vec<Goal>> {
    let directory = tempfile::tempdir()?;
    let cluster =
        Cluster::start(given, directory.path(), Settings { ports: vec![24511], ..Settings::default() })?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(Client::new(&cluster.endpoint(0))?.make(TOKEN, NAME))?;
    let mut member = Member { cluster, templates: 0, http: client()?, runtime };
    println!(
        "| Templates | GET by name, p50 ms | Sorted list, ms | Slowest `/livez` meanwhile, ms | Memory MiB \
         |\n|---|---|---|---|---|"
    );
    let [(fewest, ..), (lookup, livez, _), (.., memory)] =
        [member.measure(50_000)?, member.measure(500_000)?, member.measure(1_000_000)?];
    println!();
    Ok(vec![
        Goal::at_most("GET by name among 500,000 templates", lookup / fewest, 1.5, "× that among 50,000"),
        Goal::at_most("`/livez` beside a sorted list of 500,000", livez, 20.0, "ms"),
        Goal::at_most("memory of a member with 1,000,000 templates", memory, 250.0, "MiB"),
    ])
}

fn client() -> reqwest::Result<reqwest::Client> {
    reqwest::Client::builder().no_proxy().timeout(Duration::from_secs(60)).build()
}

impl Member {
    /// Grows to this many templates. Returns the time of a lookup, that of the slowest `/livez`, and the
    /// memory.
    fn measure(&mut self, templates: u64) -> Result<(f64, f64, f64)> {
        eprintln!("bench: creating templates up to {templates} …");
        let load =
            measure::load(self.cluster.endpoints(), Call::Rest(jeroboam::create(NEIGHBOUR, NAME)), 256, 1);
        while self.templates < templates {
            stall::repeat(|| {
                let report = load.run()?;
                self.templates += report.successes();
                report
                    .first_error
                    .map_or(Ok(()), |cause| Err(format!("{} creates failed: {cause}", report.errors).into()))
            })?;
        }
        let (lookup, (list, livez)) = stall::repeat(|| {
            // The member has closed the idle connections meanwhile.
            self.http = client()?;
            Ok((self.runtime.block_on(self.lookups())?, self.runtime.block_on(self.list_and_probe())?))
        })?;
        let memory = usage::resident_mib(&self.cluster.pids())?;
        println!("| {} | {lookup:.2} | {list:.0} | {livez:.1} | {memory} |", self.templates);
        Ok((lookup, livez, memory as f64))
    }

    /// Returns the milliseconds that a successful request takes.
    async fn time(&self, token: &str, path: &str) -> Result<f64> {
        let request = self.http.get(format!("http://{}{path}", self.cluster.endpoint(0)));
        let began = Instant::now();
        request.header("x-auth-token", token).send().await?.error_for_status()?.bytes().await?;
        Ok(began.elapsed().as_secs_f64() * 1e3)
    }

    /// Returns the median time in which the other project gets its one template of that name.
    async fn lookups(&self) -> Result<f64> {
        let mut times = Vec::new();
        for _ in 0..LOOKUPS {
            times.push(self.time(TOKEN, &format!("/v1/baymodels/{NAME}")).await?);
        }
        times.sort_by(f64::total_cmp);
        Ok(times[LOOKUPS / 2])
    }

    /// Returns the time of a list in an unindexed order, and that of the slowest `/livez` meanwhile.
    async fn list_and_probe(&self) -> Result<(f64, f64)> {
        let listing = Cell::new(true);
        let list = async {
            let took = self.time(NEIGHBOUR, "/v1/baymodels?sort_key=image_id").await;
            listing.set(false);
            took
        };
        let probe = async {
            let mut slowest: f64 = 0.0;
            while listing.get() {
                slowest = slowest.max(self.time(TOKEN, "/livez").await?);
                tokio::time::sleep(PROBE_INTERVAL).await;
            }
            Ok(slowest)
        };
        tokio::try_join!(list, probe)
    }
}
