//! Selects the member that a fault hits.

use std::{fmt, time::Duration};

use crate::{Error, RandomSource, cluster::Cluster};

/// A role at the moment of the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// Raft's leader.
    Leader,
    /// Any voter that is not the leader.
    Follower,
    /// The owner of a bay, preferably not the leader, so that the two failures can be distinguished.
    Owner,
}

impl fmt::Display for Target {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Owner => "owner",
        })
    }
}

impl Target {
    /// Returns the name of a member that currently has this role.
    pub async fn find(self, cluster: &Cluster, rng: &mut RandomSource) -> Result<String, Error> {
        let leader = cluster.leader(Duration::from_secs(20)).await?;
        let found = match self {
            Self::Leader => Some(leader),
            Self::Follower => rng
                .pick(&cluster.names().into_iter().filter(|one| *one != leader).collect::<Vec<_>>())
                .cloned(),
            Self::Owner => {
                let owners: Vec<_> = cluster
                    .ownership()
                    .await
                    .iter()
                    .filter_map(|owned| cluster.name_of(owned.member))
                    .collect();
                owners.iter().find(|one| **one != leader).or(owners.first()).cloned()
            }
        };
        found.ok_or_else(|| Error::Setup(format!("no {self} to inject the fault into")))
    }
}
