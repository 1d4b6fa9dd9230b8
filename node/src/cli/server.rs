//! `jeroboam server`

use clap::Args;

use super::{Common, output::Output};
use crate::{
    Error,
    config::{Config, Sources},
    dev::DevServer,
    run::run,
};

/// Runs a member until SIGTERM or SIGINT; a second signal exits immediately.
///
/// Start the first member with --bootstrap, and each further one with the --token from `jeroboam member add`. Both flags are ignored if the
/// data directory already holds a member. Alternatively, give all members the same --peers.
#[derive(Args)]
pub(super) struct Server {
    /// Run a single member for trying things out: no files to prepare, loopback only, temporary data unless --data-dir is given
    #[arg(long)]
    dev: bool,
    /// The member's display name (member.name)
    #[arg(long)]
    name: Option<String>,
    /// Failure zone (member.zone)
    #[arg(long)]
    zone: Option<String>,
    /// Listen address of the REST API (api.listen)
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// File of static tokens (api.tokens)
    #[arg(long, value_name = "FILE")]
    tokens: Option<String>,
    /// Listen address for other members (peer.listen)
    #[arg(long, value_name = "HOST:PORT")]
    peer_listen: Option<String>,
    /// Directory of this member's certificate (peer.tls_dir)
    #[arg(long, value_name = "DIR")]
    tls_dir: Option<String>,
    /// Connect to other members without TLS (peer.insecure)
    #[arg(long)]
    insecure: bool,
    /// Create a new Raft group if the data directory is empty (cluster.bootstrap)
    #[arg(long, conflicts_with_all = ["join", "token", "token_file"])]
    bootstrap: bool,
    /// Additional peer addresses to try when joining (cluster.join)
    #[arg(long, value_name = "HOST:PORT,…")]
    join: Option<String>,
    /// Join token from `jeroboam member add`, used if the data directory is empty (cluster.token)
    #[arg(long, env = "JEROBOAM_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// File with the join token (cluster.token_file)
    #[arg(long, value_name = "FILE")]
    token_file: Option<String>,
    /// Discovery addresses of all members, which then form the Raft group without tokens (discovery.peers)
    #[arg(long, value_name = "HOST:PORT,…")]
    peers: Option<String>,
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
        run(dev.config.clone(), || Output { json: self.json }.print(&dev.summary(), &dev.banner()))
    }

    fn flags(&self) -> Vec<(&'static str, String, &'static str)> {
        let if_set = |flag: bool| flag.then(|| "true".to_owned());
        [
            ("member.name", self.name.clone(), "--name"),
            ("member.zone", self.zone.clone(), "--zone"),
            ("api.listen", self.listen.clone(), "--listen"),
            ("api.tokens", self.tokens.clone(), "--tokens"),
            ("peer.listen", self.peer_listen.clone(), "--peer-listen"),
            ("peer.tls_dir", self.tls_dir.clone(), "--tls-dir"),
            ("peer.insecure", if_set(self.insecure), "--insecure"),
            ("cluster.bootstrap", if_set(self.bootstrap), "--bootstrap"),
            ("cluster.join", self.join.clone(), "--join"),
            ("cluster.token", self.token.clone(), "--token"),
            ("cluster.token_file", self.token_file.clone(), "--token-file"),
            ("discovery.peers", self.peers.clone(), "--peers"),
            ("log.format", self.log_format.clone(), "--log-format"),
            ("log.format", self.json.then(|| "json".to_owned()), "--json"),
            ("log.filter", self.log.clone(), "--log"),
        ]
        .into_iter()
        .filter_map(|(key, value, flag)| Some((key, value?, flag)))
        .collect()
    }
}
