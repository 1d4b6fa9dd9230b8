//! The provisioner axis: making the endpoint of a cluster.
//!
//! # The contract
//! * Outside names are derived from the cluster's id. `look` finds what is there by tag, whoever made it and whether or not its id was
//!   ever recorded; `create` looks first and adopts.
//! * Where the backend lets two things have one name, `create` looks for something else of it that *is* unique, derives that from the
//!   cluster's id too, and treats its refusal as "look again" (Docker: a network's interface). Where there is nothing, it lists again by
//!   tag after it made one and keeps the *oldest* (smallest id at equal age), removing its own if that is another; since age is given
//!   before a thing can be seen, the answer then holds only until the next look, and the id recorded is a hint, the tag the truth.
//! * No call lasts longer than [`limit::PROVISION`](crate::limit::PROVISION). Longer work answers [`Progress::Working`] with the time
//!   after which a look is worth it; the same call is then simply made again. Nothing is awaited in here.
//! * `update` leads what is there to the spec; nothing to do is success. `delete` removes everything that carries the cluster's tag, in
//!   an order in which an interruption leaves the rest findable; gone is success. Both act by the backend's own ids.
//! * A provisioner that keeps machines in groups says which they are (`nodes`) and works on those it is told, by its own ids: it removes
//!   them, replaces one, or leads them to another template. What is gone already, or there already, is success, so that every such call may
//!   come again, and no machine that was not named goes out of service by it. One that keeps none says so by `None`, and refuses the rest in
//!   plain words.
//! * Node groups beside the two that every cluster has come and go with `update`, where a provisioner can make them; one whose status says that it
//!   leaves has no machines afterwards.
//! * Where its machines are a cloud's, volumes of Cinder are attached to them for containers, before their engine is told of them, and removed when it has
//!   none of them any more. A volume that was lent by its id is taken off and stays.
//! * New credentials have a number: the same number again brings no further ones.
//! * While new authorities are brought the endpoint honours the certificates of the old ones and of the new ones alike. The old ones go last, right
//!   before the call is done: so long the owner shows the endpoint a certificate of the old one, and from then on one of the new.
//! * A backend that compares versions gets the epoch as a fence; see [`engine`](crate::engine) for what remains where none does.
//!
//! # How the provisioners to come fit in
//! *Heat* is there ([`heat`](crate::heat)), with all node groups of a cluster in one stack. The cluster's trust
//! comes with the calls that tell machines of it, opened from its seal by the conductor ([`trust`](crate::trust)).
//!
//! *Attach.* For Kubernetes it is there ([`attach`](crate::attach)): a namespace on an endpoint that somebody else made. For an endpoint that speaks
//! the Docker API it would be a labelled network, which is what `local` does.
//!
//! *Engines on top.* What a provisioner hands over is an address, and later the certificates for it; whether Kubernetes, the Docker
//! API, swarm mode or Marathon answers there is the coe's matter: see [`engine`](crate::engine).

use std::time::Duration;

use async_trait::async_trait;

use model::template::TemplateWish;

use crate::{
    error::Error,
    mark::Mark,
    seen::{NodeSeen, Provisioned, Tagged},
    spec::{ClusterSpec, ContainerSpec},
};

/// Makes, changes and removes the endpoints of clusters. See the module for the contract.
#[async_trait]
pub trait Provisioner: Send + Sync {
    /// Engines that can be had on what this one makes, as coe names.
    fn coes(&self) -> &[&'static str];

    /// Whether what it makes for this coe trusts the cluster's own authorities: then it is told them ([`ClusterSpec::authorities`]), and its endpoints, where
    /// they speak TLS, are shown a certificate of one.
    fn secures(&self, _coe: &str) -> bool {
        false
    }

    /// Queries the ID of this member's Docker Engine, for a provisioner whose backend can differ from member to member. A cluster then belongs
    /// to members with the same ID. Bound: [`limit::LOOK`](crate::limit::LOOK).
    async fn engine_id(&self) -> Result<Option<String>, Error> {
        Ok(None)
    }

    /// Rejects addresses that a member must not connect to. A provisioner whose addresses a tenant can influence has to implement this. It is
    /// called before every connection, so it also covers addresses that an earlier version has stored.
    fn check_addresses(&self, _provisioned: &Provisioned) -> Result<(), Error> {
        Ok(())
    }

    /// What is there, found by tag. Bound: [`limit::LOOK`](crate::limit::LOOK).
    async fn look(&self, cluster: &ClusterSpec) -> Result<Option<Provisioned>, Error>;

    /// Creates or adopts.
    async fn create(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error>;

    /// Leads what is there to the spec, group sizes included. [`Error::Gone`] when there is nothing.
    async fn update(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<Provisioned>, Error>;

    /// Removes all of it, containers included.
    async fn delete(&self, mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<()>, Error>;

    /// Everything at its endpoint that carries the tag of any cluster of ours, for those who look for what nobody looks after any more.
    /// Bound: [`limit::LOOK`](crate::limit::LOOK).
    async fn tagged(&self) -> Result<Vec<Tagged>, Error> {
        Err(Error::Refused("this driver cannot list what carries the tags of all clusters".to_owned()))
    }

    /// Its machines, each with its group, in the order of their names; `None`: it keeps none in groups, and its engine knows best. Bound:
    /// [`limit::LOOK`](crate::limit::LOOK).
    async fn nodes(&self, _cluster: &ClusterSpec) -> Result<Option<Vec<NodeSeen>>, Error> {
        Ok(None)
    }

    /// Removes these nodes. If a group would fall below its size in `cluster`, the provisioner may add replacements in the same call.
    async fn remove_nodes(&self, _mark: &Mark, cluster: &ClusterSpec, _nodes: &[String]) -> Result<Progress<()>, Error> {
        unsupported(cluster, "remove single nodes")
    }

    /// Removes this machine and puts another one in its place.
    async fn replace_node(&self, _mark: &Mark, cluster: &ClusterSpec, _node: &str) -> Result<Progress<()>, Error> {
        unsupported(cluster, "replace a node")
    }

    /// Leads these machines to another template; without any of them, what else the cluster has of its template, and machines to come of the groups
    /// that are being updated, as their status says.
    async fn upgrade(&self, _mark: &Mark, cluster: &ClusterSpec, _to: &TemplateWish, _nodes: &[String]) -> Result<Progress<()>, Error> {
        unsupported(cluster, "upgrade a cluster")
    }

    /// Brings the credentials with this number, and takes away those before them.
    async fn rotate(&self, _mark: &Mark, cluster: &ClusterSpec, _credentials: u64) -> Result<Progress<()>, Error> {
        unsupported(cluster, "replace credentials")
    }

    /// Tells its machines of the trust in the spec, in place of the one before it.
    async fn entrust(&self, _mark: &Mark, cluster: &ClusterSpec) -> Result<Progress<()>, Error> {
        unsupported(cluster, "tell its machines of a trust")
    }

    /// Makes the volumes of Cinder that a container asks for, or finds them, and attaches them to the machine that it names, or else to the one whose
    /// engine is the cluster's. Gives the container as its engine is to be told of it: with the ids of its volumes, and the machine that has them.
    async fn attach_volumes(
        &self,
        _mark: &Mark,
        cluster: &ClusterSpec,
        _container: &ContainerSpec,
    ) -> Result<Progress<ContainerSpec>, Error> {
        unsupported(cluster, "attach volumes of Cinder")
    }

    /// Takes the volumes of a container that is gone off its machine, and removes those that were made for it. Who attaches none has none to remove.
    async fn remove_volumes(&self, _mark: &Mark, _cluster: &ClusterSpec, _container: &ContainerSpec) -> Result<Progress<()>, Error> {
        Ok(Progress::Done(()))
    }
}

fn unsupported<T>(cluster: &ClusterSpec, what: &str) -> Result<T, Error> {
    Err(Error::Refused(format!("the driver {:?} cannot {what}", cluster.driver)))
}

/// How far a provisioner got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress<T> {
    /// Finished.
    Done(T),
    /// The backend is at it; make the same call again after this time.
    Working {
        /// When a repetition is worth it.
        look_again: Duration,
    },
}
