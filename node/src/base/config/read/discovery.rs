//! `[discovery]`

use super::{Error, Reader};
use crate::base::config::{Discovery, is_dialable};

/// Every peer is a voter, and each one more slows down writes.
const MAX_PEERS: usize = 15;

impl Reader<'_> {
    /// An empty `discovery.peers` disables discovery.
    pub(super) fn discovery(&self) -> Result<Option<Discovery>, Error> {
        let key = "discovery.peers";
        let peers = self.list(key)?;
        let listen = self.address("discovery.listen")?;
        if peers.is_empty() {
            return Ok(None);
        }
        if peers.len() > MAX_PEERS {
            return Err(self.invalid(key, &format!("must hold at most {MAX_PEERS} addresses")));
        }
        for (index, peer) in peers.iter().enumerate() {
            if !is_dialable(peer) {
                return Err(self.invalid(key, &format!("must hold addresses as host:port, not {peer:?}")));
            }
            if peers.iter().take(index).any(|earlier| earlier == peer) {
                return Err(self.invalid(key, &format!("holds {peer} twice")));
            }
        }
        let cluster = self.cluster()?;
        let conflicts = [
            (cluster.bootstrap, "cluster.bootstrap"),
            (cluster.token.is_some(), "a join token"),
            (!cluster.join.is_empty(), "cluster.join"),
            (!cluster.promote, "cluster.promote = false"),
        ];
        if let Some((_, other)) = conflicts.iter().find(|(set, _)| *set) {
            return Err(self.invalid(key, &format!("and {other} exclude each other")));
        }
        let unauthenticated = || {
            self.invalid(
                key,
                "needs peer.tls_dir with the CA from `jeroboam pki init`, which authenticates the peers",
            )
        };
        Ok(Some(Discovery { peers, listen, ca_dir: self.path("peer.tls_dir")?.ok_or_else(unauthenticated)? }))
    }
}

#[cfg(test)]
mod tests {
    use crate::base::config::{Config, Sources};

    fn load(flags: &[(&str, &str)]) -> Result<Config, String> {
        let base = [("peer.tls_dir", "pki"), ("discovery.peers", "a:1,b:1")];
        let flags = base
            .iter()
            .chain(flags)
            .map(|(key, value)| ((*key).into(), (*value).into(), "--set".into()))
            .collect();
        Config::load(&Sources { flags, ..Sources::default() }).map_err(|error| error.0)
    }

    #[test]
    fn discovery_needs_distinct_peers_and_a_ca_and_excludes_manual_joining() {
        assert_eq!(load(&[]).unwrap().discovery.unwrap().peers, ["a:1", "b:1"]);
        assert!(load(&[("discovery.peers", "")]).unwrap().discovery.is_none());
        for (flags, expected) in [
            (&[("discovery.peers", "a:1,b")][..], "must hold addresses as host:port, not \"b\""),
            (&[("discovery.peers", "a:1,a:1")], "holds a:1 twice"),
            (&[("cluster.bootstrap", "true")], "and cluster.bootstrap exclude each other"),
            (&[("cluster.token", "t")], "and a join token exclude each other"),
            (&[("cluster.promote", "false")], "and cluster.promote = false exclude each other"),
            (&[("peer.tls_dir", ""), ("peer.insecure", "true")], "needs peer.tls_dir"),
        ] {
            let error = load(flags).unwrap_err();
            assert!(error.starts_with(&format!("--set: discovery.peers {expected}")), "{error}");
        }
    }
}
