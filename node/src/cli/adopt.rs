//! `jeroboam adopt`

use std::path::PathBuf;

use adoption::Verdict;
use clap::{Args, Subcommand};
use jeroboam_client::output::Output;
use raft::platform::{OsWallClock, WallClock as _};

use super::{
    Common,
    import::{Administrator, INCOMPLETE, parse_url, write_private},
};
use crate::{
    Error,
    adopt::{Sources, management::Management, summary::Summary},
    config,
};

#[derive(Debug, Subcommand)]
pub(super) enum Adopt {
    /// Report for each of Magnum's clusters whether it meets the conditions for an adoption, and why not
    ///
    /// Changes nothing, and needs no running member. Needs an administrator's credentials in clouds.yaml or the OS_* variables.
    /// Exits with 6 if a cluster is refused.
    Inspect(Inspect),
}

#[derive(Debug, Args)]
pub(super) struct Inspect {
    /// UUIDs or names; a name selects that cluster of every project [default: all clusters]
    #[arg(value_name = "CLUSTER")]
    clusters: Vec<String>,
    /// Magnum's URL [default: the container-infra endpoint of the catalog]
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    from: Option<String>,
    /// The kubeconfig of Magnum's management cluster; Heat clusters need none
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Also write the objects that were read, without their secrets, to a new file
    #[arg(long, value_name = "FILE")]
    evidence: Option<PathBuf>,
}

impl Adopt {
    pub(super) fn run(&self, common: &Common, output: Output) -> Result<u8, Error> {
        let Self::Inspect(inspect) = self;
        if common.data_dir.is_some() || !common.set.is_empty() {
            return Err(config::Error("the inspection uses no member; remove --data-dir and --set".to_owned()).into());
        }
        if let Some(path) = inspect.evidence.as_ref().filter(|path| path.exists()) {
            return Err(config::Error(format!("--evidence: {} exists already; name a new file", path.display())).into());
        }
        let administrator = Administrator::find(common, "the inspection")?;
        let management =
            inspect.kubeconfig.as_deref().map(Management::open).transpose().map_err(|error| config::Error(error.to_string()))?;
        let (magnum, cloud) = (administrator.service("Magnum", inspect.from.as_deref())?, administrator.session(&[])?);
        let sources = Sources { magnum, cloud, management, now_ms: OsWallClock.now_ms() };
        let evidence = administrator.runtime()?.block_on(sources.read(&inspect.clusters))?;
        let summary = Summary::of(&evidence);
        output.print(&summary, &summary.text())?;
        if let Some(path) = &inspect.evidence {
            let text = serde_json::to_string_pretty(&evidence).map_err(std::io::Error::from);
            text.and_then(|text| write_private(path, &text)).map_err(Error::system(path.display().to_string()))?;
        }
        Ok(if summary.count(Verdict::Refused) == 0 { 0 } else { INCOMPLETE })
    }
}
