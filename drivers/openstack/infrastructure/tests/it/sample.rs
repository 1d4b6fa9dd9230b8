//! A spec, and an owner that keeps its ledger in memory.

use std::sync::{Arc, Mutex};

use infrastructure::{
    Change, InvalidChange, Ledger, Owner, Spec,
    spec::{Balancer, Flavor, Network, Node, NodeId, Rule, Source, Tier, Volume},
};
use tokio::time::Instant;

pub(crate) const CLUSTER: &str = "5d12f6fd-a196-4bf0-ae4c-1f639a523a52";

pub(crate) fn id(group: &str, index: u64) -> NodeId {
    NodeId { group: group.to_owned(), index }
}

pub(crate) fn volume() -> Option<Volume> {
    Some(Volume { size_gb: 1, volume_type: None, zone: None })
}

/// Adds a node with a floating IP. The group `master` has the masters.
pub(crate) fn add_node<'a>(spec: &'a mut Spec, group: &str, index: u64) -> &'a mut Node {
    spec.nodes.entry(id(group, index)).or_insert(Node {
        name: format!("{group}-{index}"),
        tier: if group == "master" { Tier::Masters } else { Tier::Workers },
        image: "image".to_owned(),
        flavor: Flavor { id: "flavor".to_owned(), cores: 1, ram_mb: 512 },
        floating_ip: true,
        ..Node::default()
    })
}

/// One master behind a load balancer, in the cluster's own network.
pub(crate) fn spec(workers: u64) -> Spec {
    let rule = |tier, protocol, ports, source| Rule { tier, protocol, ports, source };
    let mut spec = Spec {
        external_network: "public".to_owned(),
        network: Network::Own { cidr: "10.0.0.0/16".to_owned(), nameservers: vec!["192.0.2.53".to_owned()] },
        ipv6_subnet: None,
        port_security: true,
        rules: vec![
            rule(Tier::Masters, "tcp", Some((6443, 6443)), Source::Subnet),
            rule(Tier::Masters, "tcp", Some((6443, 6443)), Source::Cidr("2001:db8::/32".to_owned())),
            rule(Tier::Masters, "tcp", Some((2379, 2380)), Source::Tier(Tier::Masters)),
            rule(Tier::Workers, "udp", Some((1, 65535)), Source::Tier(Tier::Masters)),
            rule(Tier::Workers, "icmp", None, Source::Cidr("0.0.0.0/0".to_owned())),
        ],
        balancer: Some(Balancer {
            port: 6443,
            floating_ip: true,
            provider: None,
            algorithm: "ROUND_ROBIN".to_owned(),
            monitor: true,
            flavor: None,
            borrowed_address: None,
            is_virtual_ip: false,
            allowed_cidrs: vec!["192.0.2.0/24".to_owned()],
        }),
        names: [].into(),
        server_groups: [("master".to_owned(), "soft-anti-affinity".to_owned())].into(),
        nodes: [].into(),
        balancer_address: None,
        paused: [].into(),
    };
    add_node(&mut spec, "master", 0);
    (0..workers).for_each(|index| _ = add_node(&mut spec, "worker", index));
    spec
}

/// Stands in for the Raft log.
#[derive(Debug, Default)]
pub(crate) struct Log {
    pub ledger: Ledger,
    pub epoch: u64,
    /// The next commit is applied, but reports a failure.
    pub loses_response: bool,
}

#[derive(Debug, PartialEq)]
pub(crate) enum CommitError {
    Deposed,
    Unknown,
}

#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub log: Arc<Mutex<Log>>,
    epoch: u64,
    began: Instant,
}

impl Member {
    pub(crate) fn first() -> Self {
        Self { log: Arc::default(), epoch: 0, began: Instant::now() }
    }

    /// Takes the cluster over.
    pub(crate) fn successor(&self) -> Self {
        let mut log = self.log.lock().unwrap();
        log.epoch += 1;
        Self { epoch: log.epoch, ..self.clone() }
    }

    pub(crate) fn ledger(&self) -> Ledger {
        self.log.lock().unwrap().ledger.clone()
    }
}

impl Owner for Member {
    type Error = CommitError;

    fn invalid(error: InvalidChange) -> CommitError {
        panic!("{error}")
    }

    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis().try_into().unwrap()
    }

    fn user_data(&self, node: &NodeId, attempt: u64) -> String {
        format!("#!/bin/sh\n# {node} {attempt}\n")
    }

    async fn commit(&self, changes: Vec<Change>) -> Result<Ledger, CommitError> {
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        let mut log = self.log.lock().unwrap();
        if log.epoch != self.epoch {
            return Err(CommitError::Deposed);
        }
        log.ledger.apply(self.now_ms(), &changes).unwrap();
        if std::mem::take(&mut log.loses_response) {
            Err(CommitError::Unknown)
        } else {
            Ok(log.ledger.clone())
        }
    }
}
