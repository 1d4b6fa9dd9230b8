//! Rotates a bay's CAs and kills its owner in each phase.
//!
//! The members run the test build, which kills itself exactly at a phase boundary. A client continuously
//! fetches the CA certificate and has a CSR signed. The old CA must be used until the rotation succeeds, and
//! the new one afterwards. OpenSSL verifies which CA signed, as an engine that trusts only one of them would.
//!
//! Not covered: delivering the new CAs to an engine. `cargo xtask boot` tests that for stack machines, and
//! the conductor's tests cover the certificate that an owner presents to such an engine.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use reqwest::Method;
use serde_json::json;
use tokio::time::sleep;

use super::{Harness, Options};
use crate::{
    Error,
    backend::{Journal, Script},
    check::coverage::Coverage,
    files, lock,
    nemesis::Fault,
    process::run as run_program,
    report::{Progress, Summary, Table},
    rest::{ApiClient, Request, cluster},
    workload::{Load, load::Stop},
};

/// The size of the campaign.
#[derive(Clone, Debug, clap::Args)]
pub struct Plan {
    /// The test build [default: jeroboam-faulty next to this one, or in $CARGO_TARGET_DIR/debug]
    #[arg(long, value_name = "FILE")]
    pub faulty: Option<PathBuf>,
    /// Rotations per phase
    #[arg(long, default_value_t = 3)]
    pub runs: u64,
}

/// The fault points that interrupt a rotation, each with a description of the phase.
const PHASES: [(&str, &str); 8] = [
    ("step::intent::before", "accepted"),
    ("step::intent::after", "declared"),
    ("step::call::before", "before the driver call"),
    ("step::call::after", "applied, not recorded"),
    ("step::record::before", "applied, about to be recorded"),
    ("step::record::after", "recorded"),
    ("operation::end::before", "observed, not finished"),
    ("operation::end::after", "finished, owner not notified"),
];

/// A short lease, because most of the time is spent waiting for it.
const LEASE: Duration = Duration::from_secs(2);
/// Time limit for the owner to exit.
const DIES: Duration = Duration::from_secs(20);
/// Time limit for a rotation.
const SETTLE_LIMIT: Duration = Duration::from_secs(90);
/// Time limit for one request, including retries.
const RETRY_LIMIT: Duration = Duration::from_secs(30);
/// The client's poll interval.
const PAUSE: Duration = Duration::from_millis(150);
/// The client keeps running for this long after a rotation.
const AFTER: Duration = Duration::from_secs(1);
/// Time limit for an OpenSSL command.
const COMMAND: Duration = Duration::from_secs(20);

/// The certificates that a client received between two reads of the bay's status.
#[derive(Clone, Debug)]
struct Served {
    before: String,
    shown: String,
    signed: String,
    after: String,
}

type Shared = Arc<Mutex<Vec<Result<Served, Error>>>>;

/// A client that repeatedly fetches the CA certificate and has a CSR signed.
#[derive(Clone, Debug)]
struct Client {
    api_client: ApiClient,
    status: Request,
    show: Request,
    sign: Request,
}

/// The results of the rotations for one phase.
#[derive(Clone, Copy, Debug, Default)]
struct PhaseResult {
    killed: u64,
    old: u64,
    new: u64,
    wrong: u64,
}

/// Runs the campaign.
pub async fn run(options: &Options, plan: &Plan) -> Result<Summary, Error> {
    let options =
        Options { binary: super::find_binary(plan.faulty.as_deref(), "jeroboam-faulty")?, ..options.clone() };
    let lease = format!("{}ms", LEASE.as_millis());
    let tuning = [("conductor.lease", lease.as_str()), ("conductor.margin", "500ms")];
    let slow = Script { look: Duration::from_millis(300), ..Script::default() };
    let (mut harness, _backend) =
        Harness::with_backend(&options, "authorities", 3, &tuning, (slow, Journal::default())).await?;
    let model = harness.create_template("authorities").await?;
    let request = cluster::create(
        json!({"name": "rotated", "cluster_template_id": model, "node_count": 1}),
        harness.rng.key(),
    );
    let bay = harness.api_client.create(&request).await?;
    cluster::wait_until_idle(harness.api_client.roster(), &bay, SETTLE_LIMIT).await?;
    let client = Client::new(&harness, &bay).await?;

    let mut summary = Summary::default();
    let title = format!("CA rotation with the owner killed in each phase, {} rotations per phase", plan.runs);
    let columns = ["rotation phase", "owners killed", "signed by old CA", "signed by new CA", "violations"];
    let mut table = Table::new(&title, &columns);
    let mut coverage = Coverage::default();
    let progress = Progress::new("authorities", PHASES.len() as u64 * plan.runs);
    for (place, (point, words)) in (0..).zip(PHASES) {
        let mut came = PhaseResult::default();
        for number in 0..plan.runs {
            progress.at(place * plan.runs + number, &format!("kill -9 at {point}"));
            rotate(&mut harness, (&bay, point), &client, &mut came, &mut summary).await?;
        }
        let PhaseResult { killed, old, new, wrong } = came;
        table.values(&[&words, &killed, &old, &new, &wrong]);
        coverage = coverage.with(point, killed.min(old).min(new), plan.runs.min(1));
    }
    summary.table(table);
    summary.coverage("authorities", coverage);
    harness.finish(None, summary).await
}

/// Rotates the CAs once, killing the owner at a fault point.
async fn rotate(
    harness: &mut Harness,
    (bay, point): (&str, &str),
    client: &Client,
    came: &mut PhaseResult,
    summary: &mut Summary,
) -> Result<(), Error> {
    let old = client.field(&client.show, "pem").await?;
    let owner = harness.owner(bay).await.and_then(|number| harness.cluster.name_of(number));
    let victim = owner.ok_or_else(|| Error::Setup(format!("bay {bay} has no owner")))?;
    harness.cluster.tell(&victim, &["fault", "arm", &format!("{point}=kill")]).await?;
    let request = Request::change(Method::PATCH, format!("/v1/certificates/{bay}"), None, harness.rng.key());
    harness.api_client.with_retry_limit(RETRY_LIMIT).expect_success(&request, summary).await;

    let mut load = Load::default();
    let served = Shared::default();
    load.add(client.clone().run(Arc::clone(&served), load.stop_signal()));
    if harness.cluster.exits(&victim, DIES).await? {
        came.killed += 1;
        sleep(harness.downtime(0..500, 3000..3500)).await;
        Fault::Kill.heal(&mut harness.cluster, &victim, &harness.recorder).await?;
    } else {
        harness.cluster.tell(&victim, &["fault", "clear"]).await?;
    }
    let shown =
        cluster::wait_until_idle(harness.api_client.roster(), bay, SETTLE_LIMIT).await?.unwrap_or_default();
    if cluster::text(&shown, "status") != "UPDATE_COMPLETE" {
        summary.finding(format!("{point}: the rotation failed: {shown}"));
    }
    sleep(AFTER).await;
    load.stop().await;
    let new = client.field(&client.show, "pem").await?;
    let all = std::mem::take(&mut *lock(&served));
    for served in all {
        let (signed, words) = match served {
            Ok(served) => judge(&harness.directory, &served, (&old, &new)).await?,
            Err(error) => (None, Some(error.to_string())),
        };
        came.old += u64::from(signed == Some(false));
        came.new += u64::from(signed == Some(true));
        came.wrong += u64::from(words.is_some());
        if let Some(words) = words {
            summary.finding(format!("{point}: {words}"));
        }
    }
    Ok(())
}

impl Client {
    /// Creates a client with its own private key.
    async fn new(harness: &Harness, bay: &str) -> Result<Self, Error> {
        Ok(Self {
            api_client: harness.api_client.with_retry_limit(RETRY_LIMIT),
            status: Request::get(format!("/v1/clusters/{bay}")),
            show: Request::get(format!("/v1/certificates/{bay}")),
            sign: signing_request(
                &harness.directory.join("client.key"),
                bay,
                &["-subj", "/O=system:masters/CN=admin"],
            )
            .await?,
        })
    }

    async fn run(self, served: Shared, stop: Stop) {
        while !stop.is_cancelled() {
            let round = self.round().await;
            lock(&served).push(round);
            sleep(PAUSE).await;
        }
    }

    async fn round(&self) -> Result<Served, Error> {
        Ok(Served {
            before: self.field(&self.status, "status").await?,
            shown: self.field(&self.show, "pem").await?,
            signed: self.field(&self.sign, "pem").await?,
            after: self.field(&self.status, "status").await?,
        })
    }

    /// Sends a request and returns a field of the response.
    async fn field(&self, request: &Request, field: &str) -> Result<String, Error> {
        Ok(cluster::text(&self.api_client.must(request).await?, field).to_owned())
    }
}

/// Writes a new private key, and builds the request that has a bay's CA sign it. `names` are OpenSSL's
/// options for the subject.
pub(super) async fn signing_request(key: &Path, bay: &str, names: &[&str]) -> Result<Request, Error> {
    let key = key.display().to_string();
    let command = [
        "req",
        "-new",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:prime256v1",
        "-nodes",
        "-keyout",
        &key,
    ];
    let csr = run_program(Path::new("openssl"), &[&command[..], names].concat(), COMMAND).await?;
    // Signing stores nothing, so a retry cannot duplicate anything.
    Ok(Request {
        method: Method::POST,
        body: Some(json!({"cluster_uuid": bay, "csr": csr})),
        ..Request::get("/v1/certificates")
    })
}

/// Determines the signing CA (true for the new one) and any violation.
async fn judge(
    directory: &Path,
    served: &Served,
    (old, new): (&str, &str),
) -> Result<(Option<bool>, Option<String>), Error> {
    let by_old = has_signed(directory, old, &served.signed).await?;
    let by_new = has_signed(directory, new, &served.signed).await?;
    if by_old == by_new {
        let words = if by_old { "both CAs" } else { "neither CA" };
        return Ok((None, Some(format!("{words} signed a certificate: {served:?}"))));
    }
    Ok((Some(by_new), broken(served, by_new, (old, new)).map(str::to_owned)))
}

/// Verifies the certificate against this CA with OpenSSL.
async fn has_signed(directory: &Path, authority: &str, certificate: &str) -> Result<bool, Error> {
    let put = |name: &str, text: &str| files::write(&directory.join(name), text);
    let authority = put("authority.pem", authority)?;
    let certificate = put("certificate.pem", certificate)?;
    Ok(run_program(Path::new("openssl"), &["verify", "-CAfile", &authority, &certificate], COMMAND)
        .await
        .is_ok())
}

/// Returns the violated guarantee, if any.
fn broken(served: &Served, by_new: bool, (old, new): (&str, &str)) -> Option<&'static str> {
    let goes_on = |status: &str| status.ends_with("_IN_PROGRESS");
    let shows_new = served.shown == new;
    if !shows_new && served.shown != old {
        return Some("the API returned a CA certificate that is neither the old nor the new one");
    }
    if goes_on(&served.after) && (shows_new || by_new) {
        return Some("the new CA was used before the rotation succeeded");
    }
    if !(goes_on(&served.before) || shows_new && by_new) {
        return Some("the old CA was used after the rotation succeeded");
    }
    (shows_new && !by_new).then_some("the old CA signed a certificate after the API had returned the new CA")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_phase_has_its_ca() {
        let busy = "UPDATE_IN_PROGRESS";
        let done = "UPDATE_COMPLETE";
        let kept = |before: &str, shown: &str, by_new: bool, after: &str| {
            let served = Served {
                before: before.to_owned(),
                shown: shown.to_owned(),
                signed: String::new(),
                after: after.to_owned(),
            };
            broken(&served, by_new, ("old", "new")).is_none()
        };
        assert!(kept(busy, "old", false, busy) && kept(done, "new", true, done));
        // The rotation finished between the two status reads.
        assert!(
            kept(busy, "old", false, done) && kept(busy, "old", true, done) && kept(busy, "new", true, done)
        );
        assert!(!kept(busy, "new", true, busy) && !kept(busy, "old", true, busy), "too early");
        assert!(!kept(done, "old", false, done) && !kept(done, "new", false, done), "too late");
        assert!(!kept(busy, "new", false, done) && !kept(busy, "other", false, busy));
    }

    #[test]
    fn phases_are_unique() {
        let points: std::collections::BTreeSet<_> = PHASES.iter().map(|(point, _)| point).collect();
        assert_eq!(points.len(), PHASES.len());
    }
}
