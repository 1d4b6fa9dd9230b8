//! Searches for the cluster's resources and rules that are newer than its ledger.

use std::collections::BTreeSet;

use futures::future::join_all;
use openstack_client::Error;

use super::{Client, parse, wire};
use crate::{
    adoption::{Stray, Strays},
    ledger::Ledger,
    observation::{ObservedRule, Parts},
    role::{Kind, Role},
    spec::Tier,
};

const PORTS_PER_REQUEST: usize = 100;

/// Tells strays from the other resources in a list.
struct Sieve {
    /// The IDs and the marks in the ledger.
    known: BTreeSet<String>,
    /// The part of the cluster's marks before the serial.
    prefix: String,
    first_serial: u64,
}

impl Sieve {
    fn select(&self, kind: Kind, listed: &[wire::Resource]) -> Vec<Stray> {
        listed.iter().filter_map(|found| self.stray(kind, found)).collect()
    }

    fn stray(&self, kind: Kind, found: &wire::Resource) -> Option<Stray> {
        let resource = parse::resource(kind, found, "")?;
        if found.is_deleted() || self.known.contains(&resource.id) || self.known.contains(&resource.mark) {
            return None;
        }
        let (serial, _) = resource.mark.strip_prefix(&self.prefix)?.split_once('.')?;
        let serial = serial.parse().ok()?;
        (serial >= self.first_serial).then_some(Stray { kind, serial, resource })
    }

    fn lacks_mark(&self, server: &wire::Resource) -> bool {
        let resource = parse::resource(Kind::Server, server, "");
        !server.is_deleted() && resource.is_some_and(|resource| !resource.mark.starts_with(&self.prefix))
    }
}

impl Client<'_> {
    /// Returns `None` if the masters have no security group.
    pub(crate) async fn rules_of_masters(&self, ledger: &Ledger) -> Result<Option<Vec<ObservedRule>>, Error> {
        let role = Role::SecurityGroup(Tier::Masters);
        let Some(id) = ledger.live(&role).and_then(|entry| entry.id.as_ref()) else { return Ok(None) };
        let found = self.show(role.kind(), id).await?;
        let group = found.and_then(|found| parse::resource(role.kind(), &found, &self.tag()));
        Ok(match group.map(|group| group.parts) {
            Some(Parts::Rules(rules)) => Some(rules),
            _ => None,
        })
    }

    /// Finds the marks from `first_serial` on. An earlier one is that of a user's copy, or of a resource that
    /// was kept on purpose.
    pub(crate) async fn strays(&self, ledger: &Ledger, first_serial: u64) -> Result<Strays, Error> {
        let mut known = BTreeSet::new();
        for entry in ledger.entries() {
            known.extend(entry.id.clone());
            known.insert(entry.mark(self.cluster));
        }
        let sieve = Sieve { known, prefix: format!("{} resource=", self.tag()), first_serial };
        let mut strays = Strays::default();
        // The cluster's ports, by which its floating IPs are found.
        let mut ports = Vec::new();
        // The servers on them.
        let mut servers = BTreeSet::new();

        let tagged = [Kind::Server, Kind::ServerGroup, Kind::Volume, Kind::Balancer];
        let results = join_all(tagged.map(|kind| self.search(kind, &[]))).await;
        for (kind, result) in tagged.into_iter().zip(results) {
            match result {
                Ok(listed) => {
                    ports.extend(listed.iter().filter_map(|found| found.vip_port_id.non_empty()));
                    strays.found.extend(sieve.select(kind, &listed));
                }
                Err(error) if kind.service() == Kind::Server.service() => return Err(error),
                // A cloud may lack Cinder or Octavia, and their outage must not block the workers.
                Err(error) => {
                    if error.is_transient() && strays.unsearched.is_none() {
                        strays.unsearched = Some(error);
                    }
                }
            }
        }

        let named = [
            Role::Network,
            Role::Subnet,
            Role::Ipv6Subnet,
            Role::Router,
            Role::SecurityGroup(Tier::Masters),
            Role::SecurityGroup(Tier::Workers),
        ];
        for role in named {
            let listed = self.list(role.kind(), &[("name", &self.name(&role))]).await?;
            strays.found.extend(sieve.select(role.kind(), &listed));
        }

        let network = match strays.found.iter().find(|stray| stray.kind == Kind::Network) {
            Some(stray) => Some(stray.resource.id.clone()),
            None => ledger.live(&Role::Network).and_then(|entry| entry.id.clone()),
        };
        if let Some(network) = network {
            let listed = self.list(Kind::Port, &[("network_id", &network)]).await?;
            for port in listed.iter().filter_map(|found| parse::resource(Kind::Port, found, "")) {
                if port.mark.starts_with(&sieve.prefix) {
                    ports.push(port.id);
                    servers.extend(port.servers);
                }
            }
            strays.found.extend(sieve.select(Kind::Port, &listed));
        }
        // A user may have removed a server's tag, and its port must not pass for an unused one.
        servers.retain(|id| {
            !sieve.known.contains(id) && strays.found.iter().all(|stray| stray.resource.id != *id)
        });
        for id in servers {
            let Some(server) = self.show(Kind::Server, &id).await? else { continue };
            strays.found.extend(sieve.stray(Kind::Server, &server));
            if sieve.lacks_mark(&server) {
                strays.unmarked_servers.push(id);
            }
        }
        // Extra ports may be on any network, even on one that only a lost change has named.
        if strays.found.iter().any(|stray| matches!(stray.kind, Kind::Port | Kind::Server)) {
            let listed = self.list(Kind::Port, &[]).await?;
            strays.found.extend(sieve.select(Kind::Port, &listed));
        }
        let mut addresses = Vec::new();
        for ports in ports.chunks(PORTS_PER_REQUEST) {
            let query = Vec::from_iter(ports.iter().map(|port| ("port_id", port.as_str())));
            addresses.extend(self.list(Kind::FloatingIp, &query).await?);
        }
        // A user may have taken a newer floating IP from its port. There is one only if other resources are
        // newer too, or if it stands in for a recorded one.
        let is_listed = |id: &String| addresses.iter().any(|found| found.id.non_empty().as_ref() == Some(id));
        let recorded = ledger.entries().filter(|entry| entry.role.kind() == Kind::FloatingIp);
        let lacks_recorded = !recorded.filter_map(|entry| entry.id.as_ref()).all(is_listed);
        if lacks_recorded || !strays.found.is_empty() {
            addresses = self.list(Kind::FloatingIp, &[]).await?;
        }
        strays.found.extend(sieve.select(Kind::FloatingIp, &addresses));

        // Of several with one mark, the oldest is the original.
        strays.found.sort_by_cached_key(|stray| {
            (stray.serial, stray.resource.mark.clone(), stray.resource.created_at.clone())
        });
        strays.found.dedup_by(|copy, original| copy.resource.mark == original.resource.mark);
        Ok(strays)
    }
}
