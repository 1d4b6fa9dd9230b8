//! Other authorities for the machines of a stack, in two phases, each an update of the stack.
//!
//! They find what a phase tells them ([`rotation`]) in the metadata of their server, and say by themselves that they have it, or why not. Heat waits for
//! that, a quarter of an hour at most.
//!
//! How far a rotation is the stack says: by the phase among its parameters, and by the operation in its tags. So whoever owns the cluster next goes on
//! where it stands. Another operation begins anew. After one that got stuck it first takes back the phase, because only with a new one come new tokens, by
//! which machines say anything.

use certificates::Authority;
use model::safe::Purpose;
use serde_json::{Map, Value, json};

use crate::{
    boot::rotation::{self, BOTH, NEW},
    error::Error,
    heat::{coe::Coe, stack::Stack},
    mark::Mark,
    spec::ClusterSpec,
};

/// The parameter that says which phase machines are to follow.
pub(super) const PHASE: &str = "rotation";

/// What a rotation tells the machines in each phase: the parameters of their stack.
pub(super) struct Rotation {
    both: Value,
    new: Value,
}

impl Rotation {
    /// That of a cluster; `None`: its machines have nothing of an authority.
    pub(super) async fn of(spec: &ClusterSpec) -> Result<Option<Self>, Error> {
        let refused = |words: &str| Err(Error::Refused(words.to_owned()));
        let Some(new) = spec.authorities.coming(Purpose::Cluster).await? else {
            return refused("of its credentials a cluster of the driver \"heat\" gets another trust only, and here none are lent");
        };
        if !Coe::of(&spec.coe)?.api(&spec.template)?.secured {
            return Ok(None);
        }
        let both = rotation::both(&spec.authorities).await?;
        Ok(Some(Self { both: json!({ PHASE: BOTH, "authority": both }), new: alone(&new)? }))
    }

    /// The request that leads a stack on; nothing, if this operation has led it to the end.
    pub(super) fn next(&self, mark: &Mark, stack: &Stack) -> Result<Map<String, Value>, Error> {
        let Some(phase) = stack.parameter(PHASE) else {
            let words = "the machines of this cluster are of a time when none could take another authority: make another cluster";
            return Err(Error::Refused(words.to_owned()));
        };
        let parameters = match (phase.as_str(), stack.is_of(mark)) {
            (NEW, true) => return Ok(Map::new()),
            (BOTH, true) => self.new.clone(),
            (BOTH, false) => json!({ PHASE: "" }),
            _ => self.both.clone(),
        };
        Ok(Map::from_iter([("parameters".to_owned(), parameters)]))
    }
}

/// The last phase, after which machines to come are born with the new authority.
fn alone(new: &Authority) -> Result<Value, Error> {
    let (certificate, key) = (new.certificate_pem(), new.key());
    Ok(json!({ PHASE: NEW, "authority": rotation::alone(new)?, "ca_certificate": certificate, "ca_key": key.pem() }))
}
