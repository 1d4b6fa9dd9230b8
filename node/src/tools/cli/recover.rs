//! `jeroboam recover`

use std::{path::Path, sync::Arc};

use clap::Args;
use jeroboam_client::output::Output;
use raft::{
    membership::Addresses,
    platform::{OsRandom, RandomSource as _},
};
use serde_json::json;
use storage::{DataDirectory, Disk, Expect, RocksDisk, Store};
use uuid::Uuid;

use super::Common;
use crate::{
    Error,
    base::config::Origin,
    server::membership::{self, Records},
};

/// Recovers from permanent quorum loss or from lost writes, using one member's data directory.
///
/// The member must be stopped. It becomes the only voter of a Raft group with a new ID, and keeps its whole
/// log, including entries not known to be committed. Choose the member that an alarm names, or else the one
/// with the longest log: the highest term, then the highest entry. Without --yes this command only prints
/// these. The old members are fenced by the new ID and must never be restarted with their data directories.
#[derive(Debug, Args)]
pub(super) struct Recover {
    /// Perform the recovery; without this flag nothing is changed
    #[arg(long)]
    yes: bool,
    /// This member's peer address [default: the configured address, or else the recorded one]
    #[arg(long, value_name = "HOST:PORT")]
    peer: Option<String>,
    /// The new Raft group's ID [default: random]. With TLS, certificates must be issued for this ID
    #[arg(long, value_name = "UUID")]
    cluster: Option<Uuid>,
    #[command(flatten)]
    output: Output,
}

impl Recover {
    pub(super) fn run(&self, common: &Common) -> Result<(), Error> {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(Error::system("failed to start the async runtime"))?;
        runtime.block_on(self.recover(&common.directory()?, common))
    }

    async fn recover(&self, directory: &Path, common: &Common) -> Result<(), Error> {
        // Opening would create the directory.
        if !directory.is_dir() {
            return Err(Error::Directory(format!(
                "the data directory {} does not exist",
                directory.display()
            )));
        }
        let disk = RocksDisk::open(directory).map_err(Error::storage)?;
        let identity = DataDirectory::peek(&*disk).map_err(Error::storage)?;
        let shown = directory.display();
        let store = Store::open(disk as Arc<dyn Disk>, Expect::default()).map_err(Error::storage)?;
        let applied = store.state.applied().map_or(0, |mark| mark.index);
        let last = store.log.last_index().max(applied);
        if !self.yes {
            let term = raft::last_term(&store).map_err(Error::storage)?;
            let conflict = store.directory.conflict().map_err(Error::storage)?;
            let advice = match &conflict {
                Some(reason) => format!(
                    "it holds writes that the Raft group has lost ({reason}); run this again with --yes to \
                     keep them"
                ),
                None => "compare with the other surviving members, then run this again with --yes on the \
                         one with the longest log: the highest term, then the highest entry"
                    .to_owned(),
            };
            let found = json!({
                "recovered": false,
                "raft_group": identity.cluster,
                "member": identity.member,
                "last_index": last,
                "applied_index": applied,
                "last_term": term,
                "conflict": conflict,
            });
            return Ok(self.output.print(
                &found,
                &format!(
                    "{shown} is member {} of Raft group {}; last log entry {last}, last applied entry \
                     {applied}, term {term}\n{advice}\n",
                    identity.member, identity.cluster
                ),
            )?);
        }
        let config = crate::base::config::Layers::load(&common.sources(Vec::new())?)?;
        let recorded = raft::recorded_addresses(&store).map_err(Error::storage)?;
        let configured = *config.origin("peer.advertise")? != Origin::Default
            || *config.origin("peer.listen")? != Origin::Default;
        let peer = match (&self.peer, &recorded) {
            (Some(peer), _) => peer.clone(),
            (None, _) if configured => config.peer_address()?,
            (None, Some(recorded)) => recorded.peer.clone(),
            (None, None) => {
                return Err(Error::Directory(format!(
                    "{shown} records no address for this member; give one with --peer"
                )));
            }
        };
        let addresses = Addresses { peer: peer.clone(), ..recorded.unwrap_or_default() };
        let cluster = self.cluster.unwrap_or_else(|| OsRandom.uuid());
        let replaced = store.identity().cluster;
        let had_peers = membership::has_had_peers(&*store.state.view().map_err(Error::storage)?);
        let done = raft::recover(store, addresses, cluster).await.map_err(Error::storage)?;
        let raft::Recovered { cluster, member, committed, last } = done;
        if had_peers {
            Records::write_offline(&config, cluster, member, &peer, Some(replaced))?;
        }
        let recovered = json!({
            "recovered": true,
            "raft_group": cluster,
            "member": member.0,
            "last_index": last,
            "committed_index": committed,
            "peer": peer,
        });
        Ok(self.output.print(
            &recovered,
            &format!(
                "{shown} is now member {member}, the only voter of the new Raft group {cluster}\nentries up \
                 to {last} are kept; up to {committed} were known to be committed\nnew members will connect \
                 to it at {peer}\n\nWith TLS, create its new certificate where the CA is kept, and make the \
                 printed directory its peer.tls_dir:\n\n    jeroboam pki member {member} --dir PKI \
                 --cluster {cluster}\n\nThen start it, run `jeroboam member remove NUMBER` for each old \
                 member, and `jeroboam member add` for each new one.\n"
            ),
        )?)
    }
}
