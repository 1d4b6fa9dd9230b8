//! New data keys for bays: all secrets of one are opened, sealed under another key, and proposed with it as one entry.
//!
//! A bay with which that cannot be done is named, and keeps no other from it.

use api::Operator;
use conductor::reseal::Opened;
use model::{Class, Command, View, command::SecretsReseal, id::ClusterId, safe};
use raft::{Consistency, Handle};
use secrets::Keeper;
use tokio::time::Instant;

use super::{
    Renewed,
    desk::{SHORT, words},
    operations::found,
};

/// How often it is begun anew with a bay whose secrets change meanwhile.
const ATTEMPTS: usize = 10;

/// Why a bay keeps its data key.
#[derive(Debug, thiserror::Error)]
enum Kept {
    #[error(transparent)]
    Closed(#[from] conductor::reseal::Error),
    #[error("its secrets change all the time; try again")]
    Restless,
    #[error("{0}")]
    Refused(String),
}

/// Who does it, and what has come of it so far.
struct Round<'a> {
    handle: &'a Handle,
    operator: &'a Operator,
    keeper: &'a Keeper,
    renewed: Renewed,
}

/// Gives this bay a new data key, or each of all.
pub(super) async fn reseal(handle: &Handle, operator: &Operator, keeper: &Keeper, bay: Option<&str>) -> Result<Renewed, String> {
    let mut round = Round { handle, operator, keeper, renewed: Renewed::default() };
    let bays = match bay {
        Some(bay) => vec![found(handle, bay).await?.id],
        None => all(handle).await?,
    };
    for cluster in bays {
        round.visit(cluster).await?;
    }
    Ok(round.renewed)
}

/// The bays that have secrets at one moment. Later ones have new keys anyway, and may be made faster than anybody could follow.
async fn all(handle: &Handle) -> Result<Vec<ClusterId>, String> {
    let reading = handle.read(Consistency::Linearizable, Instant::now() + SHORT).await.map_err(words)?;
    let mut bays = Vec::new();
    loop {
        let safes = safe::query::after(&*reading.view, bays.last().copied(), safe::BATCH).map_err(|fault| fault.to_string())?;
        if safes.is_empty() {
            return Ok(bays);
        }
        bays.extend(safes.iter().map(|safe| safe.cluster));
        tokio::task::yield_now().await;
    }
}

impl Round<'_> {
    async fn visit(&mut self, cluster: ClusterId) -> Result<(), String> {
        if let Some(reason) = self.renew(cluster).await.map_err(words)? {
            self.renewed.kept.push(format!("bay {cluster}: {reason}"));
        }
        Ok(())
    }

    /// `None`: nothing is sealed under its old data key any more, be it because the bay is gone.
    async fn renew(&mut self, cluster: ClusterId) -> Result<Option<Kept>, raft::Error> {
        for _ in 0..ATTEMPTS {
            let deadline = Instant::now() + SHORT;
            let command = match anew(&*self.handle.read(Consistency::Linearizable, deadline).await?.view, self.keeper, cluster) {
                Ok(Some(command)) => Command::SecretsReseal(command),
                other => return Ok(other.err()),
            };
            match self.handle.write(self.operator.write(command), deadline).await?.outcome.into_result() {
                Err(refusal) if matches!(refusal.class(), Class::Precondition | Class::Missing) => {}
                Err(refusal) => return Ok(Some(Kept::Refused(refusal.message))),
                Ok(_) => {
                    self.renewed.bays += 1;
                    return Ok(None);
                }
            }
        }
        Ok(Some(Kept::Restless))
    }
}

/// The secrets of a bay under a new data key; `None`: it has none.
fn anew(view: &dyn View, keeper: &Keeper, cluster: ClusterId) -> Result<Option<SecretsReseal>, Kept> {
    Ok(Opened::of(view, keeper, cluster)?.map(|opened| opened.seal(keeper)).transpose()?)
}
