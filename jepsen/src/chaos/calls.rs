//! Counts the backend calls per idle bay and minute, and checks that only one member makes them.
//!
//! Bays of every kind are created on three members, against scripted backends that respond immediately. Once
//! polling has backed off to its default maximum interval, calls are counted per bay for some minutes.
//!
//! Each call carries its member and epoch. A different member may call only in a higher epoch, which is an
//! owner change. Two callers in one epoch, or a former owner that calls after its successor, are violations
//! even for reads.
//!
//! Watches (one per Kubernetes bay, one event stream per Docker Engine) name neither bay nor member, and are
//! counted separately.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::json;
use tokio::time::sleep;

use super::{Harness, Options, hang, outside};
use crate::{
    Clock, Error, RandomSource,
    backend::{Backend, Call, Journal, Script},
    check::{Finding, coverage::Coverage},
    report::{Progress, Summary, Table, number},
    rest::cluster,
};

/// The size of the campaign.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Bays of each kind
    #[arg(long, default_value_t = 20)]
    pub bays: usize,
    /// Minutes to count for; members reopen their watches every five minutes
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(2..=60))]
    pub minutes: u64,
}

/// A kind of bay with its own polling pattern.
struct Kind {
    /// The backend that is polled.
    backend: &'static str,
    driver: &'static str,
    coe: &'static str,
    /// Whether failed nodes are replaced. Only then is the provisioner polled continuously.
    healed: bool,
}

static KINDS: [Kind; 5] = [
    Kind { backend: "Docker", driver: "local", coe: "swarm", healed: false },
    Kind { backend: "swarm mode", driver: "heat", coe: "swarm-mode", healed: false },
    Kind { backend: "Kubernetes", driver: "attach", coe: "kubernetes", healed: false },
    Kind { backend: "Marathon", driver: "marathon", coe: "mesos", healed: false },
    Kind { backend: "Docker and Heat", driver: "heat", coe: "swarm", healed: true },
];

/// The time until polls are a minute apart: intervals of 10, 20 and 40 s, each with up to 20 % jitter, plus
/// the time to create the bays.
const SETTLES: Duration = Duration::from_secs(120);
/// Time limit for all bays to complete.
const SETTLE_LIMIT: Duration = Duration::from_secs(180);

/// Runs the campaign.
pub async fn run(options: &Options, plan: Plan) -> Result<Summary, Error> {
    // Attached clusters use a separate backend, which must be configured before the members start.
    let rng = RandomSource::seeded(options.seed).fork("attached");
    let attached = Backend::start(Clock::start(), rng, Script::default(), Journal::default()).await?;
    let directory = options.directory.join("attached");
    let settings = attached.member_settings(&directory)?;
    let [kubeconfigs, servers] =
        ["drivers.attach.kubeconfigs", "drivers.marathon.servers"].map(|key| (key, settings[key].as_str()));
    let tuning = [("api.default_quota", "1000000"), kubeconfigs, servers];
    let (mut harness, backend) =
        Harness::with_cloud(options, "calls", 3, &tuning, (Script::default(), Journal::default())).await?;
    let mut kinds = Vec::new();
    for kind in &KINDS {
        kinds.push((kind, create(&mut harness, kind, plan.bays).await?));
    }
    outside::all_reach(&harness, "CREATE_COMPLETE", KINDS.len() * plan.bays, SETTLE_LIMIT).await?;
    let window = window(&[&backend, &attached], plan.minutes).await;

    let mut summary = Summary::default();
    judge(&kinds, &window, plan.minutes, &mut summary);
    harness.final_checks(&mut summary).await?;
    backend.write(&harness.directory)?;
    attached.write(&directory)?;
    harness.cluster.stop().await?;
    Ok(summary)
}

/// Creates bays of one kind and returns their uuids.
async fn create(harness: &mut Harness, kind: &Kind, bays: usize) -> Result<BTreeSet<String>, Error> {
    let labels = if kind.healed { json!({"auto_healing_enabled": "true"}) } else { json!({}) };
    let body = json!({
        "name": format!("{}-{}", kind.driver, kind.coe),
        "image_id": "none",
        "keypair_id": "chaos",
        "coe": kind.coe,
        "driver": kind.driver,
        "external_network_id": "public",
        "labels": labels,
    });
    let request = cluster::template(body, harness.rng.key());
    let model = harness.api_client.create(&request).await?;
    let prefix = format!("{}-{}-", kind.driver, kind.coe);
    Ok(hang::create_all(&harness.api_client, &mut harness.rng, &model, &prefix, bays)
        .await?
        .into_iter()
        .collect())
}

/// The calls counted while all bays were idle.
#[derive(Debug, Default)]
struct Window {
    /// For bays, by their uuids; in order.
    calls: BTreeMap<String, Vec<Call>>,
    /// Requests without a cluster, by verb.
    others: BTreeMap<&'static str, u64>,
}

/// Waits until polling has backed off, then counts calls for `minutes`.
async fn window(backends: &[&Backend], minutes: u64) -> Window {
    let progress = Progress::new("calls", minutes + 2);
    progress.at(0, "waiting for the poll interval to reach its maximum");
    sleep(SETTLES).await;
    let began: Vec<_> = backends
        .iter()
        .map(|backend| (backend.now(), backend.look(|_, journal| journal.without_cluster().clone())))
        .collect();
    for minute in 0..minutes {
        progress.at(minute + 2, "counting calls");
        sleep(Duration::from_secs(60)).await;
    }
    let mut window = Window::default();
    for (backend, (from, before)) in backends.iter().zip(began) {
        backend.look(|_, journal| {
            for call in journal.calls().iter().filter(|call| call.at >= from) {
                if let Some(caller) = &call.caller {
                    window.calls.entry(caller.cluster.to_string()).or_default().push(call.clone());
                }
            }
            for (verb, count) in journal.without_cluster() {
                *window.others.entry(*verb).or_default() += count - before.get(verb).copied().unwrap_or(0);
            }
        });
    }
    window.others.retain(|_, count| *count > 0);
    window
}

/// Counts the owner changes in one bay's calls.
///
/// # Errors
/// Two members called without an owner change.
fn changes(calls: &[Call]) -> Result<u64, String> {
    let mut callers = calls.iter().filter_map(|call| Some((call.verb, call.caller.as_ref()?)));
    let Some((_, mut last)) = callers.next() else { return Ok(0) };
    let mut changes = 0;
    for (verb, caller) in callers {
        if caller.epoch > last.epoch {
            changes += 1;
        } else if caller.member != last.member {
            let member = caller.member;
            let epoch = caller.epoch;
            return Err(format!(
                "member {member} called {verb} in epoch {epoch} after member {} had called in epoch {}",
                last.member, last.epoch
            ));
        }
        last = caller;
    }
    Ok(changes)
}

/// Reports the counts and checks that each bay had one caller at a time.
fn judge(kinds: &[(&Kind, BTreeSet<String>)], window: &Window, minutes: u64, summary: &mut Summary) {
    let title = format!("backend calls for idle bays over {minutes} min");
    let mut table = Table::new(
        &title,
        &["backend", "driver", "coe", "bays", "calls per bay per minute", "calls", "owner changes"],
    );
    let mut least = u64::MAX;
    let mut members = BTreeSet::new();
    for (kind, bays) in kinds {
        let mut asked = BTreeMap::<&str, u64>::new();
        let mut moved = 0;
        for bay in bays {
            let calls = window.calls.get(bay).map(Vec::as_slice).unwrap_or_default();
            least = least.min(calls.len() as u64);
            for call in calls {
                *asked.entry(call.verb).or_default() += 1;
                members.extend(call.caller.as_ref().map(|caller| caller.member));
            }
            match changes(calls) {
                Ok(changes) => moved += changes,
                Err(words) => summary.findings(&[Finding::about("single caller per bay", bay, words)], &[]),
            }
        }
        let rate = |count: u64| format!("{:.2}", number(count) / number(minutes) / number(bays.len()));
        let which: Vec<String> =
            asked.iter().map(|(verb, count)| format!("{verb} {}", rate(*count))).collect();
        let names = [kind.backend, kind.driver, kind.coe].map(str::to_owned);
        let figures =
            [bays.len().to_string(), rate(asked.values().sum()), which.join(", "), moved.to_string()];
        table.row(&[names.as_slice(), figures.as_slice()].concat());
    }
    summary.table(table);
    let mut table =
        Table::new("watch and event stream requests, for all bays together", &["request", "per minute"]);
    for (verb, count) in &window.others {
        table.row(&[(*verb).to_owned(), format!("{:.2}", number(*count) / number(minutes))]);
    }
    summary.table(table);
    let coverage = Coverage::default().with("fewest calls for one bay", least, 1).with(
        "calling members",
        members.len() as u64,
        3,
    );
    summary.coverage("calls", coverage);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Verdict,
        backend::{Caller, Outcome},
        check::synthetic,
    };

    /// Calls by these members under these epochs.
    fn calls(by: &[(u64, u64)]) -> Vec<Call> {
        let call = |&(member, epoch): &(u64, u64)| {
            let call = synthetic::call(0, "", epoch, epoch, Outcome::Nothing);
            Call {
                caller: call.caller.clone().map(|caller| Caller { member, ..caller }),
                verb: "info",
                changes: false,
                ..call
            }
        };
        by.iter().map(call).collect()
    }

    #[test]
    fn another_member_calls_only_after_a_change_of_owner() {
        let changes = |by: &[(u64, u64)]| changes(&calls(by)).ok();
        assert_eq!(
            [changes(&[]), changes(&[(1, 5), (1, 5)]), changes(&[(1, 5), (2, 9), (2, 9)])],
            [Some(0), Some(0), Some(1)]
        );
        assert_eq!(changes(&[(1, 5), (2, 5)]), None, "concurrent callers");
        assert_eq!(changes(&[(1, 5), (2, 9), (1, 5)]), None, "one that has a successor");
    }

    #[test]
    fn calls_are_shown_by_minute_and_bay_and_two_members_at_one_bay_do_not_pass() {
        let judged = |second: u64| {
            let by = [("a", [(1, 5), (second, 5)]), ("b", [(2, 6), (2, 6)]), ("c", [(3, 7), (3, 7)])];
            let window = Window {
                calls: by.iter().map(|(bay, by)| ((*bay).to_owned(), calls(by))).collect(),
                ..Window::default()
            };
            let mut summary = Summary::default();
            judge(&[(&KINDS[0], window.calls.keys().cloned().collect())], &window, 2, &mut summary);
            (summary.verdict(), summary.to_string().contains("info 1.00"))
        };
        assert_eq!(judged(1), (Verdict::True, true));
        assert_eq!(judged(3), (Verdict::False, true));
    }
}
