//! Reads the resources of a ledger, and the project's quota.
//!
//! Users can edit tags and descriptions, so these only save requests: a recorded ID that a search misses is
//! requested by itself.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, future::join_all, stream};
use openstack_client::{Collection, Error, Target};
use serde_json::{Value, json};

use super::{CLUSTER_KEY, CONCURRENT, Client, Listener, parse};
use crate::{
    ledger::{Entry, Ledger},
    observation::{Health, Listing, Observation, Parts, Quota, Quotas},
    role::Kind,
    spec::Spec,
};

/// The values of one Neutron filter in a request, so that its URL stays under the 8 KiB that proxies accept.
const IDS_PER_REQUEST: usize = 150;
const MARKS_PER_REQUEST: usize = 20;

impl Client<'_> {
    /// Reads the kinds that are not `known`. One kind's failure leaves the others' results.
    ///
    /// Only `spec` tells which pool of the load balancer is the API's, so none is read without it.
    pub(crate) async fn observe(
        &self,
        spec: Option<&Spec>,
        ledger: &Ledger,
        known: BTreeMap<Kind, Listing>,
        with_quota: bool,
    ) -> Observation {
        let mut by_kind: BTreeMap<Kind, Vec<&Entry>> = BTreeMap::new();
        ledger.entries().for_each(|entry| by_kind.entry(entry.role.kind()).or_default().push(entry));
        by_kind.retain(|kind, _| !known.contains_key(kind));
        let api_port = spec.and_then(|spec| spec.balancer.as_ref()).map(|balancer| balancer.port);
        let listings = join_all(by_kind.iter().map(|(kind, entries)| self.listing(*kind, entries, api_port)));
        let (listings, quotas) = tokio::join!(listings, async {
            if with_quota { self.quotas().await } else { Quotas::default() }
        });
        let mut observation = Observation { listings: known, quotas, ..Observation::default() };
        for (kind, result) in by_kind.into_keys().zip(listings) {
            match result {
                Ok(listing) => drop(observation.listings.insert(kind, listing)),
                Err(error) => drop(observation.errors.insert(kind, error.to_string())),
            }
        }
        self.read_claims(ledger, &mut observation).await;
        self.classify_members(ledger, &mut observation).await;
        observation
    }

    /// Fails if the search does, but not for a single resource.
    async fn listing(&self, kind: Kind, entries: &[&Entry], api_port: Option<u16>) -> Result<Listing, Error> {
        let mut found = self.search(kind, entries).await?;
        let listed: BTreeSet<_> = found.iter().filter_map(|json| parse::text(&json["id"])).collect();
        let missed: Vec<_> =
            entries.iter().filter_map(|entry| entry.id.clone()).filter(|id| !listed.contains(id)).collect();
        let show = |id: String| async move { (kind.collection().show(self.session, &id, "").await, id) };
        let mut listing = Listing::default();
        let mut responses = stream::iter(missed).map(show).buffered(CONCURRENT);
        while let Some((response, id)) = responses.next().await {
            match response {
                // Octavia keeps deleted load balancers for a while.
                Ok(Some(json)) if json["provisioning_status"] != "DELETED" => found.push(json),
                Ok(_) => drop(listing.absent.insert(id)),
                Err(error) => {
                    listing.errors.insert(id, error.to_string());
                    // One server of a cell that is down fails by itself. A silent service would cost a
                    // timeout for each.
                    if error.status().is_none() {
                        break;
                    }
                }
            }
        }
        for json in found {
            let Some(mut resource) = parse::resource(kind, &json, &self.tag()) else { continue };
            match (kind, api_port) {
                (Kind::Router, _) => {
                    let interfaces = self.interfaces(&resource.id).await?;
                    resource.parts = Parts::Subnets(
                        interfaces.iter().filter_map(|address| parse::text(&address["subnet_id"])).collect(),
                    );
                    resource.blocks_egress = parse::router_blocks_egress(&json, &interfaces);
                }
                (Kind::Balancer, Some(port)) if resource.health == Health::Ready => {
                    let listener = Listener::find(self.session, &resource.id, port).await?;
                    if let Some(pool) = listener.and_then(|listener| listener.default_pool_id) {
                        resource.parts = self.members(pool).await?;
                    }
                }
                _ => {}
            }
            listing.present.insert(resource.id.clone(), resource);
        }
        Ok(listing)
    }

    pub(super) async fn search(&self, kind: Kind, entries: &[&Entry]) -> Result<Vec<Value>, Error> {
        let collection = kind.collection();
        let session = self.session;
        match kind {
            Kind::Server | Kind::Balancer => collection.list(session, &[("tags", &self.tag())]).await,
            Kind::Volume => {
                collection
                    .list(session, &[("metadata", &json!({CLUSTER_KEY: self.cluster}).to_string())])
                    .await
            }
            Kind::ServerGroup => collection.list(session, &[]).await,
            // Most versions of Neutron accept no tags for a new resource.
            _ => {
                let ids: Vec<_> =
                    entries.iter().filter_map(|entry| Some(("id", entry.id.as_deref()?))).collect();
                let marks: Vec<_> = entries
                    .iter()
                    .filter(|entry| entry.id.is_none())
                    .map(|entry| entry.mark(self.cluster))
                    .collect();
                let marks: Vec<_> = marks.iter().map(|mark| ("description", mark.as_str())).collect();
                let mut found = Vec::new();
                for query in ids.chunks(IDS_PER_REQUEST).chain(marks.chunks(MARKS_PER_REQUEST)) {
                    found.extend(collection.list(session, query).await?);
                }
                Ok(found)
            }
        }
    }

    /// Returns their `fixed_ips`.
    async fn interfaces(&self, router: &str) -> Result<Vec<Value>, Error> {
        let ports = Collection::PORTS.list(self.session, &[("device_id", router)]).await?;
        let is_own = |port: &&Value| {
            ["network:router_gateway", "network:router_ha_interface"]
                .iter()
                .all(|owner| port["device_owner"] != *owner)
        };
        let addresses = ports
            .iter()
            .filter(is_own)
            .filter(|port| port["device_id"] == router)
            .filter_map(|port| port["fixed_ips"].as_array())
            .flatten();
        Ok(addresses.cloned().collect())
    }

    async fn members(&self, pool: String) -> Result<Parts, Error> {
        let members = Collection::POOLS.children(self.session, &pool, "members").await?;
        Ok(Parts::Pool { id: pool, members: members.iter().filter_map(parse::member).collect() })
    }

    /// Octavia does not report its usage.
    async fn quotas(&self) -> Quotas {
        let limits = async |target| {
            self.session.get::<Value>(target, "/limits").await.map(|body| body["limits"]["absolute"].clone())
        };
        let network = async {
            let project = self.session.granted().await.ok()?.token.project.as_ref()?.id.clone();
            Collection::NETWORK_QUOTAS.show(self.session, &project, "/details").await.ok()?
        };
        let (nova, cinder, neutron) = tokio::join!(limits(Target::NOVA), limits(Target::CINDER), network);
        let error = nova.as_ref().err().filter(|error| error.is_transient()).map(Error::to_string);
        let [nova, cinder, neutron] = [nova.ok(), cinder.ok(), neutron].map(Option::unwrap_or_default);
        let absolute = [
            (Quota::Count(Kind::Server), &nova["maxTotalInstances"], &nova["totalInstancesUsed"]),
            (Quota::Count(Kind::ServerGroup), &nova["maxServerGroups"], &nova["totalServerGroupsUsed"]),
            (Quota::Cores, &nova["maxTotalCores"], &nova["totalCoresUsed"]),
            (Quota::RamMb, &nova["maxTotalRAMSize"], &nova["totalRAMUsed"]),
            (Quota::Count(Kind::Volume), &cinder["maxTotalVolumes"], &cinder["totalVolumesUsed"]),
            (Quota::VolumeGb, &cinder["maxTotalVolumeGigabytes"], &cinder["totalGigabytesUsed"]),
        ];
        let detailed = [
            (Quota::Count(Kind::Network), "network"),
            (Quota::Count(Kind::Subnet), "subnet"),
            (Quota::Count(Kind::Router), "router"),
            (Quota::Count(Kind::Port), "port"),
            (Quota::Count(Kind::FloatingIp), "floatingip"),
            (Quota::Count(Kind::SecurityGroup), "security_group"),
            (Quota::Rules, "security_group_rule"),
        ];
        let all = absolute
            .into_iter()
            .chain(detailed.map(|(quota, name)| (quota, &neutron[name]["limit"], &neutron[name]["used"])));
        let mut quotas = Quotas { error, ..Quotas::default() };
        for (quota, limit, used) in all {
            match (quota, limit.as_i64(), used.as_i64()) {
                (Quota::Cores | Quota::RamMb | Quota::Count(Kind::ServerGroup), Some(0), _) => {
                    quotas.ambiguous.extend([quota])
                }
                (_, Some(limit @ 0..), Some(used)) => {
                    quotas.unused.extend([(quota, limit.saturating_sub(used))])
                }
                _ => {}
            }
        }
        quotas
    }
}
