//! `--trial`: boots one server, and explains each URL that it does not reach.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use drivers_openstack::trial::{Cause, Failure, Outcome, Probe, Purpose, Refusal, Trial};
use model::template::TemplateSpec;
use prost::Message as _;
use raft::platform::{OsRandom, OsWallClock, RandomSource as _, WallClock as _};
use tokio::signal::unix::{SignalKind, signal};

use super::{Finding, Verdict, heat, trial_cluster};
use crate::{base::config::Config, server::control, tools::import::printable};

pub(super) const CHECK: &str = "trial";
/// In the data directory.
const JOURNAL: &str = "trial.jsonl";

/// Without a `template`, it takes the newest public one. With a `project`, a whole cluster follows.
pub(crate) async fn run(config: &Config, template: Option<&str>, project: Option<&str>) -> Vec<Finding> {
    Box::pin(attempt(config, template, project)).await.unwrap_or_else(|finding| vec![finding])
}

async fn attempt(
    config: &Config,
    template: Option<&str>,
    project: Option<&str>,
) -> Result<Vec<Finding>, Finding> {
    let is_off = || {
        Finding::fail(
            CHECK,
            "the driver openstack is off",
            "configure [drivers.openstack], or run `jeroboam setup`",
        )
    };
    let settings = config.drivers.openstack.as_ref().ok_or_else(is_off)?;
    let template = read_template(config, template).map_err(|error| {
        let cure = "the trial needs a running member and a template; name one with --trial=TEMPLATE, or \
                    publish one with `jeroboam setup`";
        Finding::fail(CHECK, error, cure)
    })?;
    let unprepared = |error: String| {
        Finding::fail(
            CHECK,
            printable(&error),
            format!("correct the failures above, or the template {}", printable(&template.name)),
        )
    };
    let session = heat::session(&settings.cloud).map_err(|error| unprepared(error.to_string()))?;
    let listen = |kind| signal(kind).map_err(|error| unprepared(error.to_string()));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let mut stop = async |resource: &str| {
        tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} }
        jeroboam_client::note!("deleting the trial's {resource}");
    };
    let whole = match project {
        Some(project) => Some(trial_cluster::Trial::prepare(config, settings, &session, project).await?),
        None => None,
    };
    jeroboam_client::note!("booting a server of the template {}", printable(&template.name));
    let journal = config.member.data_dir.join(JOURNAL);
    let trial = Trial {
        settings,
        session: &session,
        template: &template,
        id: OsRandom.uuid(),
        journal: &journal,
        now_ms: || OsWallClock.now_ms(),
    };
    let refused = |refusal| match refusal {
        Refusal::Busy => Finding::fail(CHECK, "another trial is running on this host", "wait for its end"),
        Refusal::Unprepared(error) => unprepared(error),
    };
    let Outcome { probes, deletion } = Box::pin(trial.run(stop("server"))).await.map_err(refused)?;
    let mut findings = match probes {
        Ok(probes) => probes.iter().map(judge).collect(),
        Err(failure) => vec![explain(failure)],
    };
    findings.push(match deletion {
        Ok(()) => Finding::good(CHECK, "the trial's resources are deleted"),
        Err(cause) => Finding::fail(
            CHECK,
            printable(&cause),
            "run the trial on this host again, which deletes them first",
        ),
    });
    if let Some(whole) = whole {
        if findings.iter().any(|finding| finding.verdict == Verdict::Fail) {
            findings.push(Finding::note(CHECK, "no cluster was created", "correct the failures above first"));
        } else {
            jeroboam_client::note!("creating a cluster of that template");
            findings.extend(Box::pin(whole.run(&template.name, stop("cluster"))).await);
        }
    }
    Ok(findings)
}

fn read_template(
    config: &Config,
    template: Option<&str>,
) -> Result<TemplateSpec, Box<dyn std::error::Error>> {
    let encoded: String = control::call(
        &config.member.data_dir,
        &control::Request::Template { template: template.map(str::to_owned) },
    )?;
    Ok(TemplateSpec::decode(STANDARD.decode(encoded)?.as_slice())?)
}

fn explain(failure: Failure) -> Finding {
    match failure {
        Failure::Creation(cause) => Finding::fail(
            CHECK,
            format!("the server was not created: {}", printable(&cause)),
            "the driver's user needs the role member in its own project, and quota there for a server, a \
             network and a router",
        ),
        Failure::Silence(last) => Finding::fail(
            CHECK,
            format!(
                "the server has reported nothing within boot_timeout; its console log ends with: {:.300}",
                printable(&last)
            ),
            "the image needs cloud-init and a serial console; without a metadata service, set the label \
             config_drive=true",
        ),
        Failure::Interrupted => Finding::fail(CHECK, "the trial was interrupted", "run it again"),
    }
}

fn judge(probe: &Probe) -> Finding {
    let (name, without) = match probe.purpose {
        Purpose::Members => ("api_url", ""),
        Purpose::Cloud(name) => (name, "only add-ons that call the cloud need it; "),
        Purpose::Registry => {
            ("the registry", "the image has the control plane, so only other images need it; ")
        }
    };
    let subject = format!("{name} ({})", printable(&probe.url));
    let Some((cause, message)) = &probe.failure else {
        return Finding::good(CHECK, format!("the server reaches {subject}"));
    };
    let cure = match (cause, probe.purpose) {
        (Cause::Dns, _) => {
            "set the template's dns_nameserver to a DNS server that tenants' servers reach, and that knows \
             this name"
        }
        (Cause::Certificate, Purpose::Members) => {
            "put the CA of that certificate into drivers.openstack.node_ca_file, and check that the \
             certificate has the URL's host name"
        }
        (Cause::Certificate, _) => "add the CA of that certificate to drivers.openstack.node_ca_file",
        (Cause::Response, Purpose::Members) => {
            "point drivers.openstack.api_url at the members' TLS port, or at their load balancer"
        }
        (Cause::Response, _) => "check that service, and any proxy before it",
        (Cause::Connection, Purpose::Members) => {
            "set drivers.openstack.api_url to an address that the external network reaches, and open its \
             port in the firewalls"
        }
        (Cause::Connection, Purpose::Cloud(_)) => {
            "route the external network to the catalog's public endpoints, and open their ports"
        }
        (Cause::Connection, Purpose::Registry) => {
            "name a mirror in the label container_infra_prefix, or set the template's https_proxy"
        }
    };
    let found = format!("the server does not reach {subject}: {message}");
    if probe.is_required {
        Finding::fail(CHECK, found, cure)
    } else {
        Finding::note(CHECK, found, format!("{without}{cure}"))
    }
}
