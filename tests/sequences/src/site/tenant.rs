//! The changes that a project's member may make to a cluster's resources. The lists follow the API references
//! of Nova, Neutron, Cinder and Octavia, with one entry for each writable field or action that has an effect
//! of its own.
//!
//! A step's choice selects an entry, and what remains of it the node.

use model::cluster::finding::Code;
use serde_json::{Value, json};

use super::{Site, USER_ADDRESS, items, nodes::Guest, text};
use crate::sequence::Action;

/// What stops working while an edit lasts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Nothing,
    /// The guest on this server.
    Server(String),
    /// Any guest with this address.
    Address(String),
    AllGuests,
    /// The traffic between the subnet and the outside.
    Routing,
    /// The way to the API.
    Api,
}

impl Effect {
    fn concerns(&self, node: &Guest) -> bool {
        match self {
            Self::Nothing => false,
            Self::Server(id) => node.server == *id,
            Self::Address(address) => node.address == *address,
            Self::AllGuests | Self::Routing | Self::Api => true,
        }
    }
}

/// A change to one field. It lasts while the field has that value.
#[derive(Clone, Debug)]
pub(super) struct Edit {
    kind: &'static str,
    id: String,
    /// A JSON pointer. Without one, the resource was deleted.
    field: Option<&'static str>,
    before: Value,
    after: Value,
    effect: Effect,
    /// The finding that must name it. Without one, the owner must repair it.
    code: Option<Code>,
    /// Whether it has stopped something that the owner saw working.
    is_noticeable: bool,
}

/// A resource by its collection and its ID.
type Target<'a> = (&'static str, &'a str);

impl Site {
    /// Returns `None` if the site has nothing that the action applies to.
    pub(super) fn edit(&mut self, action: Action, choice: usize) -> Option<()> {
        // Their controllers would undo some of these.
        if self.has_inherited_nodes() || !self.is_controlled() {
            return None;
        }
        match action {
            Action::EditServer => self.edit_server(choice % 10, &self.node_of(choice / 10)?),
            Action::EditPort => self.edit_port(choice % 10, &self.node_of(choice / 10)?),
            Action::EditVolume => self.edit_volume(choice % 4, &self.node_of(choice / 4)?),
            Action::EditAddress => self.edit_address(choice % 6),
            Action::EditNetwork => self.edit_network(choice % 6),
            Action::EditGroups => self.edit_groups(choice % 4),
            Action::EditBalancer => self.edit_balancer(choice % 6),
            _ => None,
        }
    }

    /// Even numbers select a master.
    fn node_of(&self, number: usize) -> Option<Guest> {
        let nodes = Vec::from_iter(self.nodes().filter(|node| node.is_master == number.is_multiple_of(2)));
        nodes.get((number / 2).checked_rem(nodes.len())?).copied().cloned()
    }

    fn is_noticeable(&self, effect: &Effect) -> bool {
        self.api_works() && self.working_nodes().any(|node| effect.concerns(node))
    }

    fn set(
        &mut self,
        (kind, id): Target<'_>,
        field: &'static str,
        after: Value,
        effect: Effect,
        code: Option<Code>,
    ) -> Option<()> {
        let is_noticeable = self.is_noticeable(&effect);
        let (parent, name) = field.rsplit_once('/')?;
        let value = &mut self.cloud.resources.find_mut(kind, id)?.pointer_mut(parent)?[name];
        let mut before = std::mem::replace(value, after.clone());
        let is_earlier = |edit: &Edit| edit.id == id && edit.field == Some(field);
        if let Some(earlier) = self.edits.iter().position(is_earlier) {
            before = self.edits.remove(earlier).before;
        }
        self.edits.push(Edit {
            kind,
            id: id.to_owned(),
            field: Some(field),
            before,
            after,
            effect,
            code,
            is_noticeable,
        });
        Some(())
    }

    fn set_harmless(&mut self, target: Target<'_>, field: &'static str, after: Value) -> Option<()> {
        self.set(target, field, after, Effect::Nothing, None)
    }

    fn delete(&mut self, (kind, id): Target<'_>, effect: Effect, code: Option<Code>) {
        let is_noticeable = self.is_noticeable(&effect);
        self.cloud.resources.all(kind).retain(|resource| resource["id"] != id);
        self.protected.retain(|(_, protected)| protected != id);
        for address in self.cloud.resources.all("floatingips") {
            if address["port_id"] == id {
                address["port_id"] = Value::Null;
            }
        }
        let [before, after] = [Value::Null, Value::Null];
        self.edits.push(Edit {
            kind,
            id: id.to_owned(),
            field: None,
            before,
            after,
            effect,
            code,
            is_noticeable,
        });
    }

    fn edit_server(&mut self, entry: usize, node: &Guest) -> Option<()> {
        let server = ("servers", node.server.as_str());
        if self.cloud.resources.find(server.0, server.1)?["status"] != "ACTIVE" {
            return None;
        }
        let stops = Effect::Server(node.server.clone());
        match entry {
            0..5 => {
                let status = ["SHUTOFF", "PAUSED", "SUSPENDED", "SHELVED_OFFLOADED", "RESCUE"][entry];
                self.set(server, "/status", status.into(), stops, Some(Code::ServerStopped))
            }
            5 => self.set(server, "/status", "ERROR".into(), stops, Some(Code::ServerFailed)),
            6 => self.set_harmless(server, "/status", "VERIFY_RESIZE".into()),
            7 => self.set_harmless(server, "/name", "renamed".into()),
            8 => self.set_harmless(server, "/metadata", json!({})),
            _ => self.set_harmless(server, "/tags", json!([])),
        }
    }

    fn edit_port(&mut self, entry: usize, node: &Guest) -> Option<()> {
        let found = self.port_at(&node.address)?.clone();
        let port = ("ports", text(&found["id"]));
        let of_server = Effect::Server(node.server.clone());
        let of_address = Effect::Address(node.address.clone());
        let has_groups = found["security_groups"].is_array();
        match entry {
            0 => self.set(port, "/admin_state_up", false.into(), of_address, Some(Code::PortDisabled)),
            1 => self.set(port, "/device_id", "".into(), of_server, Some(Code::PortDetached)),
            2 => {
                let other = node.address.replacen("10.0.", "10.9.", 1).into();
                self.set(port, "/fixed_ips/0/ip_address", other, of_address, Some(Code::PortReaddressed))
            }
            3 => {
                self.delete(port, of_server, Some(Code::PortDeleted));
                Some(())
            }
            4 if has_groups => self.set(port, "/security_groups", json!([]), of_address, None),
            5 if has_groups => {
                let own = json!([self.cloud.resources.list("security_groups").first()?["id"]]);
                self.set(port, "/security_groups", own, of_address, Some(Code::PortRegrouped))
            }
            // The site's network reads this field itself.
            6 => self.set_harmless(port, "/allowed_address_pairs", json!([])),
            7 => self.set_harmless(port, "/name", "renamed".into()),
            8 => self.set_harmless(port, "/description", "".into()),
            _ => self.set_harmless(port, "/tags", json!([])),
        }
    }

    fn edit_volume(&mut self, entry: usize, node: &Guest) -> Option<()> {
        let volume = ("volumes", node.setting("VOLUME"));
        let size = self.cloud.resources.find(volume.0, volume.1)?["size"].as_u64()?;
        let stops = Effect::Server(node.server.clone());
        match entry {
            0 => {
                self.set(volume, "/attachments", json!([]), stops.clone(), Some(Code::VolumeDetached))?;
                self.set(volume, "/status", "available".into(), stops, Some(Code::VolumeDetached))
            }
            1 => {
                self.delete(volume, stops, Some(Code::VolumeDeleted));
                self.lose_etcd_data(&node.address);
                Some(())
            }
            2 => self.set_harmless(volume, "/size", (size + 1).into()),
            _ => self.set_harmless(volume, "/name", "renamed".into()),
        }
    }

    fn edit_address(&mut self, entry: usize) -> Option<()> {
        let id = text(&self.api_address()?["id"]).to_owned();
        let address = ("floatingips", id.as_str());
        match entry {
            0 => self.set(address, "/port_id", Value::Null, Effect::Api, None),
            1 => {
                let own = self.cloud.add_port(json!({"name": "of the user"}))["id"].take();
                self.protected.extend([("ports", text(&own).to_owned()), ("floatingips", id.clone())]);
                self.set(address, "/port_id", own, Effect::Api, Some(Code::AddressMoved))
            }
            2 => {
                self.delete(address, Effect::Api, Some(Code::AddressReleased));
                Some(())
            }
            3 => self.set_harmless(address, "/description", "".into()),
            _ => {
                let port = self.port_at(&self.node_of(1)?.address)?["id"].clone();
                let own =
                    self.cloud.resources.list("floatingips").iter().find(|own| own["port_id"] == port)?;
                let own = text(&own["id"]).to_owned();
                self.delete(("floatingips", &own), Effect::Nothing, None);
                if entry == 4 {
                    return Some(());
                }
                self.protected.push(("floatingips", id.clone()));
                self.set(address, "/port_id", port, Effect::Api, Some(Code::AddressMoved))
            }
        }
    }

    fn edit_network(&mut self, entry: usize) -> Option<()> {
        let id = text(&self.cloud.resources.list("routers").first()?["id"]).to_owned();
        let router = ("routers", id.as_str());
        let interfaces = self.cloud.resources.list("ports").iter().filter(|port| port["device_id"] == id);
        let interfaces = Vec::from_iter(interfaces.cloned());
        let network = ("networks", text(&interfaces.first()?["network_id"]));
        let disabled = Some(Code::NetworkDisabled);
        match entry {
            0 => self.set(network, "/admin_state_up", false.into(), Effect::AllGuests, disabled),
            1 => self.set(router, "/admin_state_up", false.into(), Effect::Routing, disabled),
            2 => self.set_harmless(network, "/name", "renamed".into()),
            3 => {
                self.disassociate_addresses();
                self.set(router, "/external_gateway_info", Value::Null, Effect::Routing, None)
            }
            _ => {
                self.disassociate_addresses();
                self.cloud.resources.all("ports").retain(|port| port["device_id"] != id);
                if entry == 5 {
                    self.delete(router, Effect::Nothing, None);
                }
                Some(())
            }
        }
    }

    /// Neutron demands this before a router loses its gateway or an interface.
    fn disassociate_addresses(&mut self) {
        let own_ports = Vec::from_iter(self.protected.iter().map(|(_, id)| id.clone()));
        for address in self.cloud.resources.all("floatingips") {
            if !own_ports.iter().any(|port| address["port_id"] == *port) {
                address["port_id"] = Value::Null;
            }
        }
    }

    fn edit_groups(&mut self, entry: usize) -> Option<()> {
        let id = text(&self.security_groups().nth(entry % 2)?["id"]).to_owned();
        match entry {
            0 | 1 => {
                let ports = Vec::from_iter(self.cloud.resources.list("ports").iter().cloned());
                for port in ports.iter().filter(|port| port["security_groups"] == json!([id])) {
                    let effect = Effect::Address(text(&port["fixed_ips"][0]["ip_address"]).to_owned());
                    self.set(("ports", text(&port["id"])), "/security_groups", json!([]), effect, None)?;
                }
                // Neutron refuses to delete a group that is in use.
                let ports = self.cloud.resources.list("ports");
                if ports.iter().all(|port| items(&port["security_groups"]).iter().all(|group| *group != id)) {
                    self.cloud.retain_rules(|rule| rule["remote_group_id"] != id);
                    self.delete(("security_groups", &id), Effect::Nothing, None);
                }
            }
            2 => self.cloud.retain_rules(|rule| rule["direction"] == "egress"),
            _ => self.cloud.resources.all("server_groups").clear(),
        }
        Some(())
    }

    fn edit_balancer(&mut self, entry: usize) -> Option<()> {
        let found = self.balancer().filter(|balancer| balancer["provisioning_status"] == "ACTIVE")?.clone();
        let balancer = ("loadbalancers", text(&found["id"]));
        match entry {
            0..3 => self.cloud.delete_balancer_part(["listener", "pool", "healthmonitor"][entry]),
            3 => self.set_harmless(balancer, "/members", json!([])),
            4 if found["lacks"]["listener"] != true => {
                let field = "/listeners/0/admin_state_up";
                self.set(balancer, field, false.into(), Effect::Api, Some(Code::BalancerDisabled))
            }
            _ => self.set_harmless(balancer, "/name", "renamed".into()),
        }
    }

    /// Forgets the edits that have been overwritten, or whose subject is gone.
    pub(super) fn expire_edits(&mut self) {
        let mut edits = std::mem::take(&mut self.edits);
        edits.retain(|edit| {
            let resource = self.cloud.resources.find(edit.kind, &edit.id);
            let has_value =
                |field| resource.and_then(|resource| resource.pointer(field)) == Some(&edit.after);
            let has_subject = match &edit.effect {
                Effect::Server(id) => self.cloud.resources.find("servers", id).is_some(),
                Effect::Api if edit.kind == "floatingips" => self.api_address_at_port().is_none(),
                _ => true,
            };
            has_subject && edit.field.is_none_or(has_value)
        });
        self.edits = edits;
    }

    pub(super) fn has_effect(&self, effect: &Effect) -> bool {
        self.edits.iter().any(|edit| edit.effect == *effect)
    }

    /// Whether an edit keeps a user from changing or using something, however little.
    pub(crate) fn is_damaged(&self) -> bool {
        self.edits.iter().any(|edit| edit.effect != Effect::Nothing)
    }

    /// The findings that the present outages call for.
    pub(crate) fn expected_findings(&self) -> Vec<Code> {
        self.findings_for(|_| true)
    }

    /// Those whose cause has given the owner a new symptom.
    pub(crate) fn urgent_findings(&self) -> Vec<Code> {
        self.findings_for(|edit| edit.is_noticeable)
    }

    fn findings_for(&self, is_selected: impl Fn(&Edit) -> bool) -> Vec<Code> {
        // To undo an edit does not bring back a master that has left etcd.
        let curable = || self.nodes().filter(|node| !node.is_master || self.etcd.has_member(&node.address));
        let is_felt = |edit: &&Edit| is_selected(edit) && curable().any(|node| edit.effect.concerns(node));
        let of_edits = self.edits.iter().filter(is_felt).filter_map(|edit| edit.code);
        of_edits.chain(self.etcd.is_full().then_some(Code::EtcdFull)).collect()
    }

    /// The resources from which a user has removed the mark by which restored members would find them.
    pub(super) fn unmarked_resources(&self) -> Vec<&str> {
        let is_of_mark = |edit: &&Edit| matches!(edit.field, Some("/description" | "/metadata"));
        self.edits.iter().filter(is_of_mark).map(|edit| edit.id.as_str()).collect()
    }

    /// The user takes over the floating IPs that a resync has left to them.
    pub(crate) fn keep_named_addresses(&mut self, differences: &Value) {
        let left =
            Vec::from_iter(items(differences).iter().map(text).filter(|note| note.ends_with("stays yours")));
        for address in self.cloud.resources.list("floatingips") {
            let id = text(&address["id"]);
            if left.iter().any(|note| note.contains(id)) {
                self.protected.push(("floatingips", id.to_owned()));
            }
        }
    }

    /// Associates the API's address again. An operator allocates one that was deleted.
    pub(crate) fn restore_address(&mut self) -> Option<()> {
        let port = self.port_at(&self.endpoint.0)?["id"].clone();
        if let Some(moved) = self.api_address().filter(|_| self.endpoint.1 != USER_ADDRESS).cloned() {
            self.protected.retain(|(_, id)| moved["id"] != *id);
        } else if self.api_address().is_none() {
            let new =
                self.cloud.resources.add("floatingips", json!({"floating_ip_address": self.endpoint.1}));
            self.protected.push(("floatingips", text(&new["id"]).to_owned()));
        }
        let id = text(&self.api_address()?["id"]).to_owned();
        self.cloud.resources.find_mut("floatingips", &id)?["port_id"] = port;
        self.pass();
        Some(())
    }

    /// Whether the user could end an outage without any loss.
    pub(crate) fn has_reversible_edit(&self) -> bool {
        let expected = self.expected_findings();
        self.edits
            .iter()
            .any(|edit| edit.is_reversible() && edit.code.is_some_and(|code| expected.contains(&code)))
    }

    /// Follows the remedy of a finding, if that is to undo an edit. Returns whether it was.
    pub(crate) fn undo_edits(&mut self, word: &str) -> bool {
        self.undo(|edit| edit.is_reversible() && edit.code.is_some_and(|code| code.word() == word))
    }

    /// Follows the remedy of a resync that cannot tell a resource's node.
    pub(crate) fn explain_resources(&mut self, refusal: &str) {
        self.undo(|edit| edit.field == Some("/name"));
        self.set_named_property(refusal);
    }

    /// Runs the command `openstack server set --property 'KEY=VALUE' SERVER` of a message.
    fn set_named_property(&mut self, message: &str) -> Option<()> {
        // The error's title comes first, and has only the start of the command.
        let (_, arguments) = message.rsplit_once("server set --property '")?;
        let (property, rest) = arguments.split_once("' ")?;
        let (key, value) = property.split_once('=')?;
        let (server, _) = rest.split_once('`')?;
        self.cloud.resources.find_mut("servers", server)?["metadata"][key] = value.into();
        Some(())
    }

    fn undo(&mut self, is_named: impl Fn(&Edit) -> bool) -> bool {
        let named = Vec::from_iter(self.edits.extract_if(.., |edit| is_named(edit)));
        for edit in &named {
            let resource = self.cloud.resources.find_mut(edit.kind, &edit.id);
            if let Some(value) = resource.zip(edit.field).and_then(|(found, field)| found.pointer_mut(field))
            {
                value.clone_from(&edit.before);
            }
        }
        self.pass();
        !named.is_empty()
    }
}

impl Edit {
    /// The user keeps an address that they have moved.
    fn is_reversible(&self) -> bool {
        self.field.is_some() && self.code != Some(Code::AddressMoved)
    }
}
