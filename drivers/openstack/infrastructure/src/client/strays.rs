//! Searches for the cluster's resources that are newer than its ledger.

use std::collections::BTreeSet;

use futures::future::join_all;
use openstack_client::Error;
use serde_json::Value;

use super::{Client, parse};
use crate::{
    adoption::{Stray, Strays},
    ledger::Ledger,
    role::{Kind, Role},
    spec::Tier,
};

const PORTS_PER_REQUEST: usize = 100;

impl Client<'_> {
    /// Finds the marks from `first_serial` on. An earlier one is that of a user's copy, or of a resource that
    /// was kept on purpose.
    pub(crate) async fn strays(&self, ledger: &Ledger, first_serial: u64) -> Result<Strays, Error> {
        let known: BTreeSet<String> = ledger
            .entries()
            .flat_map(|entry| [entry.id.clone(), Some(entry.mark(self.cluster))])
            .flatten()
            .collect();
        let mut strays = Strays::default();
        let prefix = format!("{} resource=", self.tag());
        let select = |kind: Kind, listed: &[Value]| {
            let resources = listed
                .iter()
                .filter(|json| json["provisioning_status"] != "DELETED")
                .filter_map(|json| parse::resource(kind, json, ""));
            Vec::from_iter(
                resources
                    .filter(|found| !known.contains(&found.id) && !known.contains(&found.mark))
                    .filter_map(|resource| {
                        let serial = resource
                            .mark
                            .strip_prefix(&prefix)?
                            .split_once('.')?
                            .0
                            .parse()
                            .ok()
                            .filter(|serial| *serial >= first_serial)?;
                        Some(Stray { kind, serial, resource })
                    }),
            )
        };
        let tagged = [Kind::Server, Kind::ServerGroup, Kind::Volume, Kind::Balancer];
        let mut ports = Vec::new();
        for (kind, listed) in
            tagged.into_iter().zip(join_all(tagged.map(|kind| self.search(kind, &[]))).await)
        {
            match listed {
                Ok(listed) => {
                    ports.extend(listed.iter().filter_map(|json| parse::text(&json["vip_port_id"])));
                    strays.found.extend(select(kind, &listed));
                }
                Err(error) if kind.service() == Kind::Server.service() => return Err(error),
                // A cloud may lack Cinder or Octavia, and their outage must not hold up the workers.
                Err(error) => {
                    strays.unsearched = strays.unsearched.or(Some(error).filter(Error::is_transient))
                }
            }
        }
        let groups = [Tier::Masters, Tier::Workers].map(Role::SecurityGroup);
        for role in [Role::Network, Role::Subnet, Role::Ipv6Subnet, Role::Router].into_iter().chain(groups) {
            let listed = role.kind().collection().list(self.session, &[("name", &self.name(&role))]).await?;
            strays.found.extend(select(role.kind(), &listed));
        }
        let found = strays
            .found
            .iter()
            .find(|stray| stray.kind == Kind::Network)
            .map(|stray| stray.resource.id.clone());
        if let Some(network) = found.or_else(|| ledger.live(&Role::Network)?.id.clone()) {
            let listed = Kind::Port.collection().list(self.session, &[("network_id", &network)]).await?;
            let own = listed
                .iter()
                .filter_map(|json| parse::resource(Kind::Port, json, ""))
                .filter(|port| port.mark.starts_with(&prefix));
            ports.extend(own.map(|port| port.id));
            strays.found.extend(select(Kind::Port, &listed));
        }
        // Extra ports may be on any network, even on one that only a lost change has named.
        if strays.found.iter().any(|stray| matches!(stray.kind, Kind::Port | Kind::Server)) {
            strays.found.extend(select(Kind::Port, &Kind::Port.collection().list(self.session, &[]).await?));
        }
        for ports in ports.chunks(PORTS_PER_REQUEST) {
            let query = Vec::from_iter(ports.iter().map(|port| ("port_id", port.as_str())));
            strays.found.extend(select(
                Kind::FloatingIp,
                &Kind::FloatingIp.collection().list(self.session, &query).await?,
            ));
        }
        // Of several with one mark, the oldest is the original.
        strays.found.sort_by_cached_key(|stray| {
            (stray.serial, stray.resource.mark.clone(), stray.resource.created_at.clone())
        });
        strays.found.dedup_by(|copy, original| copy.resource.mark == original.resource.mark);
        Ok(strays)
    }
}
