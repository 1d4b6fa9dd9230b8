//! Reads the resources of a ledger, and the project's quota.
//!
//! Users can edit tags and descriptions, so these only save requests: a recorded ID that a search misses is
//! requested by itself.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, future::join_all, stream};
use openstack_client::{Collection, Error, Target};
use serde_json::{Value, json};

use super::{CLUSTER_KEY, CONCURRENT, Client, Listener, parse, wire};
use crate::{
    ledger::{Entry, Ledger},
    observation::{Health, Listing, Observation, Parts, Quota, Quotas, Resource},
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
        for entry in ledger.entries() {
            let kind = entry.role.kind();
            if !known.contains_key(&kind) {
                by_kind.entry(kind).or_default().push(entry);
            }
        }
        let api_port = spec.and_then(|spec| spec.balancer.as_ref()).map(|balancer| balancer.port);
        let listings = join_all(by_kind.iter().map(|(kind, entries)| self.listing(*kind, entries, api_port)));
        let (listings, quotas) = tokio::join!(listings, async {
            if with_quota { self.quotas().await } else { Quotas::default() }
        });
        let mut observation = Observation { listings: known, quotas, ..Observation::default() };
        for (kind, result) in by_kind.into_keys().zip(listings) {
            match result {
                Ok(listing) => {
                    observation.listings.insert(kind, listing);
                }
                Err(error) => {
                    observation.errors.insert(kind, error.to_string());
                }
            }
        }
        self.read_claims(ledger, &mut observation).await;
        self.classify_members(ledger, &mut observation).await;
        observation
    }

    /// Fails if the search does, but not for a single resource.
    async fn listing(&self, kind: Kind, entries: &[&Entry], api_port: Option<u16>) -> Result<Listing, Error> {
        let mut found = self.search(kind, entries).await?;
        let listed: BTreeSet<_> = found.iter().filter_map(|found| found.id.non_empty()).collect();
        let missed: Vec<_> =
            entries.iter().filter_map(|entry| entry.id.clone()).filter(|id| !listed.contains(id)).collect();
        let show = |id: String| async move { (self.show(kind, &id).await, id) };
        let mut listing = Listing::default();
        let mut responses = stream::iter(missed).map(show).buffered(CONCURRENT);
        while let Some((response, id)) = responses.next().await {
            match response {
                Ok(Some(shown)) if !shown.is_deleted() => found.push(shown),
                Ok(_) => {
                    listing.absent.insert(id);
                }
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
        for shown in &found {
            let Some(mut resource) = parse::resource(kind, shown, &self.tag()) else { continue };
            if kind == Kind::Router {
                let interfaces = self.interfaces(&resource.id).await?;
                resource.parts = Parts::Subnets(parse::router_subnets(&interfaces));
                resource.blocks_egress = parse::router_blocks_egress(shown, &interfaces);
            } else if kind == Kind::Balancer
                && resource.health == Health::Ready
                && let Some(port) = api_port
            {
                self.read_pool(&mut resource, port).await?;
            }
            listing.present.insert(resource.id.clone(), resource);
        }
        Ok(listing)
    }

    /// `None` on 404.
    pub(super) async fn show(&self, kind: Kind, id: &str) -> Result<Option<wire::Resource>, Error> {
        let json = kind.collection().show(self.session, id, "").await?;
        Ok(json.as_ref().map(wire::read))
    }

    pub(super) async fn list(
        &self,
        kind: Kind,
        query: &[(&str, &str)],
    ) -> Result<Vec<wire::Resource>, Error> {
        let listed = kind.collection().list(self.session, query).await?;
        Ok(wire::read_all(&listed))
    }

    pub(super) async fn search(&self, kind: Kind, entries: &[&Entry]) -> Result<Vec<wire::Resource>, Error> {
        match kind {
            Kind::Server | Kind::Balancer => self.list(kind, &[("tags", &self.tag())]).await,
            Kind::Volume => {
                let metadata = json!({CLUSTER_KEY: self.cluster}).to_string();
                self.list(kind, &[("metadata", &metadata)]).await
            }
            Kind::ServerGroup => self.list(kind, &[]).await,
            // Most versions of Neutron accept no tags for a new resource.
            _ => self.search_by_ids_and_marks(kind, entries).await,
        }
    }

    async fn search_by_ids_and_marks(
        &self,
        kind: Kind,
        entries: &[&Entry],
    ) -> Result<Vec<wire::Resource>, Error> {
        let mut by_id = Vec::new();
        let mut marks = Vec::new();
        for entry in entries {
            match &entry.id {
                Some(id) => by_id.push(("id", id.as_str())),
                None => marks.push(entry.mark(self.cluster)),
            }
        }
        let by_mark: Vec<_> = marks.iter().map(|mark| ("description", mark.as_str())).collect();
        let queries = by_id.chunks(IDS_PER_REQUEST).chain(by_mark.chunks(MARKS_PER_REQUEST));
        let mut found = Vec::new();
        for query in queries {
            found.extend(self.list(kind, query).await?);
        }
        Ok(found)
    }

    /// Returns the ports of a router, without those that Neutron has added by itself.
    async fn interfaces(&self, router: &str) -> Result<Vec<wire::Resource>, Error> {
        let mut ports = self.list(Kind::Port, &[("device_id", router)]).await?;
        ports.retain(|port| {
            let is_internal = port.device_owner.is("network:router_gateway")
                || port.device_owner.is("network:router_ha_interface");
            port.device_id.is(router) && !is_internal
        });
        Ok(ports)
    }

    /// Adds the pool of the listener on `port`, or notes which of the two is missing.
    async fn read_pool(&self, balancer: &mut Resource, port: u16) -> Result<(), Error> {
        let listener = Listener::find(self.session, &balancer.id, port).await?;
        let Some(listener) = listener else {
            balancer.parts = Parts::NoListener;
            return Ok(());
        };
        let Some(pool) = listener.default_pool_id else {
            balancer.parts = Parts::NoPool { listener: listener.id };
            return Ok(());
        };
        let listed = Collection::POOLS.children(self.session, &pool, "members").await?;
        let members = parse::members(&wire::read_all(&listed));
        balancer.parts = Parts::Pool { id: pool, members };
        Ok(())
    }

    /// Octavia does not report its usage.
    pub(crate) async fn quotas(&self) -> Quotas {
        let (nova, cinder, neutron) =
            tokio::join!(self.limits(Target::NOVA), self.limits(Target::CINDER), self.network_quotas());
        let mut quotas = Quotas::default();
        match nova {
            Ok(nova) => add_compute_limits(&mut quotas, &nova.limits.absolute),
            Err(error) if error.is_transient() => quotas.error = Some(error.to_string()),
            Err(_) => {}
        }
        if let Ok(cinder) = cinder {
            add_volume_limits(&mut quotas, &cinder.limits.absolute);
        }
        if let Some(neutron) = neutron {
            add_network_limits(&mut quotas, &neutron);
        }
        quotas
    }

    async fn limits(&self, target: Target) -> Result<wire::LimitsResponse, Error> {
        let json: Value = self.session.get(target, "/limits").await?;
        Ok(wire::read(&json))
    }

    async fn network_quotas(&self) -> Option<wire::NetworkQuotas> {
        let project = self.session.granted().await.ok()?.token.project.as_ref()?.id.clone();
        let json =
            Collection::NETWORK_QUOTAS.show(self.session, &project, "/details").await.ok().flatten()?;
        Some(wire::read(&json))
    }
}

fn add_compute_limits(quotas: &mut Quotas, nova: &wire::AbsoluteLimits) {
    add_limit(quotas, Quota::Count(Kind::Server), &nova.max_total_instances, &nova.total_instances_used);
    add_limit(
        quotas,
        Quota::Count(Kind::ServerGroup),
        &nova.max_server_groups,
        &nova.total_server_groups_used,
    );
    add_limit(quotas, Quota::Cores, &nova.max_total_cores, &nova.total_cores_used);
    add_limit(quotas, Quota::RamMb, &nova.max_total_ram_size, &nova.total_ram_used);
}

fn add_volume_limits(quotas: &mut Quotas, cinder: &wire::AbsoluteLimits) {
    add_limit(quotas, Quota::Count(Kind::Volume), &cinder.max_total_volumes, &cinder.total_volumes_used);
    add_limit(quotas, Quota::VolumeGb, &cinder.max_total_volume_gigabytes, &cinder.total_gigabytes_used);
}

fn add_network_limits(quotas: &mut Quotas, neutron: &wire::NetworkQuotas) {
    let usages = [
        (Quota::Count(Kind::Network), &neutron.network),
        (Quota::Count(Kind::Subnet), &neutron.subnet),
        (Quota::Count(Kind::Router), &neutron.router),
        (Quota::Count(Kind::Port), &neutron.port),
        (Quota::Count(Kind::FloatingIp), &neutron.floatingip),
        (Quota::Count(Kind::SecurityGroup), &neutron.security_group),
        (Quota::Rules, &neutron.security_group_rule),
    ];
    for (quota, usage) in usages {
        add_limit(quotas, quota, &usage.limit, &usage.used);
    }
}

/// A negative limit means that there is none.
fn add_limit(quotas: &mut Quotas, quota: Quota, limit: &wire::Lenient<i64>, used: &wire::Lenient<i64>) {
    let Some(limit) = limit.value() else { return };
    let zero_is_ambiguous = matches!(quota, Quota::Cores | Quota::RamMb | Quota::Count(Kind::ServerGroup));
    if limit == 0 && zero_is_ambiguous {
        quotas.ambiguous.insert(quota);
    } else if limit >= 0
        && let Some(used) = used.value()
    {
        quotas.unused.insert(quota, limit.saturating_sub(used));
    }
}
