//! The flags that describe a member, which `jeroboam server` and `jeroboam doctor` share.

use clap::Args;

/// The key, the value and the name of a flag that was given.
pub(super) type Flag = (&'static str, String, &'static str);

// No `Debug`, because of the token.
#[derive(Args)]
pub(super) struct MemberFlags {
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
}

impl MemberFlags {
    pub(super) fn given(&self) -> Vec<Flag> {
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
        ]
        .into_iter()
        .filter_map(|(key, value, flag)| Some((key, value?, flag)))
        .collect()
    }
}
