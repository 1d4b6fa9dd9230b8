//! `jeroboam server`

use clap::Args;
use jeroboam_client::output::Output;

use super::{
    Common,
    member_flags::{Flag, MemberFlags},
};
use crate::{
    Error,
    base::config::{Config, Sources},
    server::run::run,
    tools::dev::DevServer,
};

/// Runs a member until SIGTERM or SIGINT; a second signal exits immediately.
///
/// Start the first member with --bootstrap, and each further one with the --token from `jeroboam member add`.
/// Both flags are ignored if the data directory already holds a member, and a member that has lost its data
/// refuses --bootstrap. Alternatively, give all members the same --peers.
#[derive(Args)]
pub(super) struct Server {
    /// Run a single member for trying things out: no files to prepare, loopback only, temporary data unless
    /// --data-dir is given
    #[arg(long)]
    dev: bool,
    #[command(flatten)]
    member: MemberFlags,
    /// human, json or auto (log.format)
    #[arg(long, value_name = "FORMAT")]
    log_format: Option<String>,
    /// Log filter, for example debug or info,raft=debug (log.filter)
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// Log as JSON, and print the details of a --dev server as JSON
    #[arg(long, conflicts_with = "log_format")]
    json: bool,
}

impl Server {
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        let sources = common.sources(self.flags())?;
        if !self.dev {
            return run(Config::load(&sources)?, || Ok(()));
        }
        // The machine's own configuration file belongs to its real member.
        let dev = DevServer::prepare(Sources { file: common.config.clone(), ..sources })?;
        let mut _listed = None;
        run(dev.config.clone(), || {
            _listed = dev.open_for_clients();
            Ok(Output { json: self.json }.print(&dev.summary(), &dev.banner())?)
        })
    }

    fn flags(&self) -> Vec<Flag> {
        let log = [
            ("log.format", self.log_format.clone(), "--log-format"),
            ("log.format", self.json.then(|| "json".to_owned()), "--json"),
            ("log.filter", self.log.clone(), "--log"),
        ];
        self.member
            .given()
            .into_iter()
            .chain(log.into_iter().filter_map(|(key, value, flag)| Some((key, value?, flag))))
            .collect()
    }
}
