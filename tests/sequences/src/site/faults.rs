//! Faults of the cloud and the cluster, and users' edits in the cloud.

use serde_json::{Value, json};
use testkit::backend::cloud::{Fault, Quirk, Service};

use super::{Site, network::USER_MEMBER, nodes::Guest, text};
use crate::sequence::Action;

impl Site {
    /// Returns `None` if the site has nothing that the action applies to.
    pub(crate) fn inject(&mut self, action: Action, choice: usize) -> Option<()> {
        let outage = Fault::Error(503, "Service Unavailable");
        match action {
            // Room for nothing, for one small server, or for less than exists.
            Action::TightQuota => drop(
                self.cloud
                    .quotas
                    .insert("cores", (self.cloud.used_cores() + [1, 3, 0][choice % 3]).max(2) - 1),
            ),
            Action::NoHost => {
                let used = Vec::from_iter(
                    self.cloud.resources.list("servers").iter().map(|server| server["flavorRef"].clone()),
                );
                self.cloud
                    .resources
                    .all("flavors")
                    .iter_mut()
                    .for_each(|flavor| flavor["no_host"] = (!used.contains(&flavor["id"])).into());
            }
            Action::ZoneFull => drop(self.cloud.zones.insert(super::ZONES[choice % 3], false)),
            Action::FoundersDie => self.founders_fate = choice,
            Action::ZoneDies => self.stop_zone(super::ZONES[choice % 3]),
            Action::NovaDown => self.cloud.faults.inject(Service::Nova, outage),
            Action::NeutronDown => self.cloud.faults.inject(Service::Neutron, outage),
            Action::CinderDown => self.cloud.faults.inject(Service::Cinder, outage),
            Action::OctaviaDown => self.cloud.faults.inject(Service::Octavia, outage),
            Action::MembersFail => drop(self.cloud.quirks.insert(Quirk::MembersFail)),
            Action::BlockTraffic if choice >= 3 => {
                self.cloud.retain_rules(|rule| rule["direction"] != "egress")
            }
            Action::BlockTraffic => {
                let balancer = self.cloud.resources.all("loadbalancers").first_mut()?;
                let part = if choice == 0 { balancer } else { balancer["members"].get_mut(choice)? };
                part["admin_state_up"] = false.into();
            }
            Action::ComputeDown
            | Action::LockMaster
            | Action::MasterDies
            | Action::EtcdCrashes
            | Action::RenewalFails => self.harm_node(action, choice, true)?,
            Action::WorkerDies | Action::MoveFloatingIp => self.harm_node(action, choice, false)?,
            Action::SnapshotVolumes => {
                for volume in self
                    .cloud
                    .resources
                    .list("volumes")
                    .to_vec()
                    .iter()
                    .filter(|volume| volume["status"] == "in-use")
                {
                    self.cloud.resources.add("snapshots", json!({"volume_id": volume["id"]}));
                    self.protected.push(("volumes", text(&volume["id"]).to_owned()));
                }
            }
            Action::DeleteBalancer => {
                let virtual_ip = || {
                    self.port_at(&self.endpoint.0).filter(|port| text(&port["name"]).ends_with("virtual-IP"))
                };
                let (kind, found) = self
                    .balancer()
                    .map(|found| ("loadbalancers", found))
                    .or_else(|| Some(("ports", virtual_ip()?)))?;
                let id = text(&found["id"]).to_owned();
                self.cloud.destroy(kind, &id);
                let addresses = self.cloud.resources.all("floatingips").iter_mut();
                addresses
                    .filter(|address| address["port_id"] == id)
                    .for_each(|address| address["port_id"] = Value::Null);
            }
            Action::DeleteRules => {
                self.cloud.retain_rules(|rule| rule["port_range_min"] != [6443, 22][choice % 2])
            }
            Action::AddRoute => {
                self.cloud.resources.all("routers").first_mut()?["routes"] =
                    json!([{"destination": "198.51.100.0/24", "nexthop": "10.0.0.9"}]);
            }
            Action::AddPoolMember if choice >= 3 => self.cloud.add_user_pool()?,
            Action::AddPoolMember if !self.pool_has_user_member() => {
                let members =
                    self.cloud.resources.all("loadbalancers").first_mut()?["members"].as_array_mut()?;
                members.push(json!({"address": USER_MEMBER, "protocol_port": 6443}));
            }
            Action::RefuseDeletions => {
                self.undeletable = ["/ports/", "/volumes/", "/floatingips/"][choice % 3]
            }
            Action::EtcdFills => self.fill_etcd(choice)?,
            Action::DeleteObject => self.delete_object(choice)?,
            Action::EditObject => self.edit_object(choice)?,
            _ if action >= Action::EditServer => self.edit(action, choice)?,
            _ => {}
        }
        self.faults.extend(action.is_lasting_fault().then_some(action));
        self.pass();
        Some(())
    }

    /// Nova keeps showing the servers as active, and deletes them only on paper.
    fn stop_zone(&mut self, zone: &'static str) {
        self.cloud.zones.insert(zone, false);
        self.faults.extend([Action::ZoneFull]);
        for guest in self.guests.values_mut().filter(|guest| guest.zone == zone) {
            guest.stop();
            if let Some(server) = self.cloud.resources.find_mut("servers", &guest.server) {
                server["compute_is_down"] = true.into();
            }
        }
    }

    fn harm_node(&mut self, action: Action, choice: usize, is_master: bool) -> Option<()> {
        let nodes = Vec::from_iter(self.nodes().filter(|node| node.is_master == is_master));
        let id = nodes.get(choice.checked_rem(nodes.len())?)?.server.clone();
        let guest = self.guests.get_mut(&id)?;
        let server = self.cloud.resources.find_mut("servers", &id)?;
        match action {
            Action::ComputeDown => (guest.compute_is_down, server["compute_is_down"]) = (true, true.into()),
            Action::LockMaster => server["locked"] = true.into(),
            Action::EtcdCrashes => (guest.etcd_has_crashed, guest.lacks_etcd_pod) = (true, choice >= 3),
            Action::RenewalFails => guest.renewal_has_failed = true,
            Action::MoveFloatingIp => {
                let port = server["networks"][0]["port"].clone();
                let own = self.cloud.add_port(json!({"name": "of the user"}));
                self.protected.push(("ports", text(&own["id"]).to_owned()));
                let address = self
                    .cloud
                    .resources
                    .all("floatingips")
                    .iter_mut()
                    .find(|address| address["port_id"] == port)?;
                address["port_id"] = own["id"].clone();
                self.protected.push(("floatingips", text(&address["id"]).to_owned()));
            }
            // A kubelet registers only once.
            _ if choice == 2 => {
                guest.has_lost_node = true;
                let node = format!("/api/v1/nodes/{}", guest.name);
                self.ensure_absent(&node);
            }
            // The guest hangs without Nova's knowledge, or a user deletes its server.
            _ => {
                guest.stop();
                if choice >= 3 {
                    self.cloud.destroy("servers", &id);
                }
            }
        }
        Some(())
    }

    /// Returns whether `FoundersDie` has stopped this guest. It hangs, or a user deletes its server. From the
    /// choice 6 on, it hangs only once it `has_booted`, before its report.
    pub(super) fn strike_founder(&mut self, guest: &Guest, has_booted: bool) -> bool {
        let victims: &[&str] = [&["0"][..], &["2"], &["0", "1"]][self.founders_fate % 3];
        let is_victim = !guest.setting("FOUNDERS").is_empty() && victims.contains(&guest.setting("NUMBER"));
        if !is_victim
            || has_booted != (self.founders_fate >= 6)
            || !self.faults.contains(&Action::FoundersDie)
        {
            return false;
        }
        self.guests.entry(guest.server.clone()).and_modify(Guest::stop);
        if (3..6).contains(&self.founders_fate) {
            self.cloud.destroy("servers", &guest.server);
        }
        true
    }

    fn set_balancer_status(&mut self, from: &[&str], to: &str) {
        let all = self
            .cloud
            .resources
            .all("loadbalancers")
            .iter_mut()
            .map(|balancer| &mut balancer["provisioning_status"]);
        all.filter(|status| from.contains(&text(status))).for_each(|status| *status = to.into());
    }

    pub(super) fn hold_balancer_status(&mut self) {
        for (fault, status) in [(Action::BalancerError, "ERROR"), (Action::BalancerPending, "PENDING_UPDATE")]
        {
            if self.faults.contains(&fault) {
                self.set_balancer_status(&["ACTIVE"], status);
            }
        }
    }

    pub(crate) fn end_faults(&mut self) {
        self.faults.clear();
        self.cloud.faults.clear();
        self.cloud.quotas.clear();
        self.cloud.quirks.clear();
        self.cloud.zones.values_mut().for_each(|works| *works = true);
        self.set_balancer_status(&["ERROR", "PENDING_UPDATE"], "ACTIVE");
        for (kind, field) in [("flavors", "no_host"), ("servers", "locked")] {
            self.cloud
                .resources
                .all(kind)
                .iter_mut()
                .for_each(|resource| resource[field] = Value::Bool(false));
        }
        if !self.has_egress_rules() {
            let groups = self.cloud.resources.all("security_groups").iter_mut();
            groups
                .filter_map(|group| group["security_group_rules"].as_array_mut())
                .for_each(|rules| rules.push(json!({"direction": "egress"})));
        }
        self.restore_inherited_rule();
        for balancer in self.cloud.resources.all("loadbalancers") {
            balancer["admin_state_up"] = true.into();
            balancer["members"]
                .as_array_mut()
                .into_iter()
                .flatten()
                .for_each(|member| member["admin_state_up"] = true.into());
        }
        self.guests.values_mut().for_each(|guest| guest.compute_is_down = false);
        self.cloud.start_computes();
        self.pass();
    }
}
