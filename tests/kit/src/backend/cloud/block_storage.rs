//! Cinder's volumes, and their attachment to servers.
//!
//! As in the real services, actions end later, names are not unique, only an available volume can be attached
//! or deleted, and an unknown type or an exhausted quota is reported at once.

use serde_json::{Value, json};

use super::{
    Cloud, CloudRequest,
    Service::{Cinder, Nova},
    hypervisors::list_zones,
    response::Reply,
    text,
};
use crate::backend::{
    Outcome,
    world::{done, looked},
};

/// The field that names a volume's project.
pub(super) const PROJECT_KEY: &str = "os-vol-tenant-attr:tenant_id";
/// Gigabytes that all volumes may have together, by default.
const QUOTA: u64 = 1000;
/// The only volume type, unless a test lists `volume_types`. The first of those is the default.
const TYPE: &str = "fast";
/// The user message for a volume whose creation failed.
const NO_BACKEND: &str = "schedule allocate volume:Could not find any available weighted backend.";

/// An action in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Action {
    due: u64,
    /// The volume's status afterwards.
    result: &'static str,
}

impl Cloud {
    /// Creates an available volume in a project, and returns its ID.
    pub fn add_volume(&mut self, project: &str) -> String {
        let volume = json!({
            "name": "planted",
            "size": 1,
            "status": "available",
            "metadata": {},
            "attachments": [],
            PROJECT_KEY: project,
        });
        text(&self.resources.add("volumes", volume), "id").to_owned()
    }

    /// Detaches the volumes of deleted servers, and ends the actions that are due.
    pub(super) fn settle_volumes(&mut self) {
        for id in self.orphaned_volumes() {
            self.volume_actions.insert(id, Action { due: 0, result: "available" });
        }
        let now = self.pace.now;
        for (id, Action { result, .. }) in self.volume_actions.extract_if(.., |_, action| action.due <= now) {
            let Some(volume) = self.resources.find_mut("volumes", &id) else { continue };
            volume["status"] = result.into();
            match result {
                "available" => volume["attachments"] = json!([]),
                "error" => self
                    .resources
                    .all("messages")
                    .push(json!({"resource_uuid": id, "user_message": NO_BACKEND})),
                "deleted" => self.resources.all("volumes").retain(|volume| volume["id"] != id),
                _ => {}
            }
        }
    }

    /// Tests also delete servers directly, so this looks before each request. With thousands of servers, it
    /// must rarely scan them.
    fn orphaned_volumes(&mut self) -> Vec<String> {
        let servers = self.resources.list("servers");
        let current = (servers.len(), servers.last().map_or("", |server| text(server, "id")).to_owned());
        let is_unchanged =
            std::mem::replace(&mut self.last_servers, current.clone()) == current && self.stacks.is_empty();
        if is_unchanged || self.resources.list("volumes").is_empty() {
            return Vec::new();
        }
        let servers = self.server_ids();
        let is_orphaned = |volume: &&Value| {
            volume["attachments"][0]["server_id"].as_str().is_some_and(|id| !servers.contains(id))
        };
        self.resources
            .list("volumes")
            .iter()
            .filter(is_orphaned)
            .map(|volume| text(volume, "id").to_owned())
            .collect()
    }

    pub(super) fn block_storage(&mut self, request: &CloudRequest) -> Option<Reply> {
        let used = |cloud: &Self| {
            cloud.resources.list("volumes").iter().filter_map(|volume| volume["size"].as_u64()).sum::<u64>()
        };
        let quota = self.quotas.get("gigabytes").copied().unwrap_or(QUOTA);
        Some(match (request.method(), &request.path()[..]) {
            ("POST", ["volumes"]) => self.create_volume(request, used(self), quota),
            // `delete` in `cinder/volume/api.py`.
            ("DELETE", ["volumes", id])
                if self.resources.list("snapshots").iter().any(|snapshot| snapshot["volume_id"] == *id) =>
            {
                Cinder.error(400, "Invalid volume: Volume must not have snapshots.")
            }
            ("DELETE", ["volumes", id]) => {
                match self.begin(id, &["available", "error"], ["deleting", "deleted"]) {
                    Ok(volume) => done(202, Value::Null, Outcome::Removed, text(volume, "name").to_owned()),
                    Err(refusal) => *refusal,
                }
            }
            ("GET", ["limits"]) => looked(json!({"limits": {"absolute": {
                "maxTotalVolumes": -1, "totalVolumesUsed": self.resources.list("volumes").len(),
                "maxTotalVolumeGigabytes": quota, "totalGigabytesUsed": used(self),
            }}})),
            ("GET", ["os-quota-sets", _]) => {
                let unused =
                    |(name, limit): (&&str, &u64)| (name.to_string(), json!({"limit": limit, "in_use": 0}));
                looked(json!({"quota_set": self.quotas.iter().map(unused).collect::<Value>()}))
            }
            ("GET", ["os-availability-zone"]) => match &self.volume_zones {
                Some(zones) => list_zones(zones.iter().map(String::as_str)),
                None => list_zones(self.zones.keys().copied()),
            },
            _ => return None,
        })
    }

    fn create_volume(&mut self, request: &CloudRequest, used: u64, quota: u64) -> Reply {
        let spec = &request.body["volume"];
        let mut kinds =
            Vec::from_iter(self.resources.list("volume_types").iter().map(|kind| text(kind, "name")));
        if kinds.is_empty() {
            kinds.push(TYPE);
        }
        let kind = spec["volume_type"].as_str().unwrap_or(kinds[0]);
        let size = spec["size"].as_u64().unwrap_or(0);
        if !kinds.contains(&kind) {
            return Cinder.not_found(&format!("Volume type with name {kind}"));
        }
        if let Some(zone) = spec["availability_zone"].as_str()
            && self.volume_zones.as_ref().is_some_and(|zones| !zones.contains(zone))
        {
            return Cinder.error(400, &format!("Availability zone '{zone}' is invalid."));
        }
        if size == 0 {
            return Cinder
                .error(400, "Invalid input received: Invalid volume size provided for create request");
        }
        if used.saturating_add(size) > quota {
            return Cinder.error(
                413,
                "VolumeSizeExceedsAvailableQuota: Requested volume or snapshot exceeds allowed gigabytes \
                 quota.",
            );
        }
        let volume = json!({
            "name": spec["name"],
            "size": size,
            "volume_type": kind,
            "metadata": spec.get("metadata").unwrap_or(&json!({})),
            "status": "creating",
            "attachments": [],
            "created_at": "2026-01-01T00:00:00.000000",
            PROJECT_KEY: request.project,
            "volume_image_metadata": {"image_id": spec["imageRef"]},
            "availability_zone": spec["availability_zone"],
        });
        let volume = self.resources.add("volumes", volume);
        self.schedule(text(&volume, "id"), if self.pace.fails { "error" } else { "available" });
        done(202, json!({"volume": volume}), Outcome::Made, text(&volume, "name").to_owned())
    }

    pub(super) fn attach(&mut self, server: &str, id: &str) -> Reply {
        let attached = |volume: &mut Value| {
            volume["attachments"] = json!([{"server_id": server, "volume_id": id}]);
            done(
                200,
                json!({"volumeAttachment": {"volumeId": id}}),
                Outcome::Changed,
                text(volume, "name").to_owned(),
            )
        };
        self.begin(id, &["available"], ["attaching", "in-use"]).map_or_else(|refusal| *refusal, attached)
    }

    pub(super) fn detach(&mut self, server: &str, id: &str) -> Reply {
        if self
            .resources
            .find("volumes", id)
            .is_none_or(|volume| volume["attachments"][0]["server_id"] != server)
        {
            return Nova.not_found(id);
        }
        let detached =
            |volume: &mut Value| done(202, Value::Null, Outcome::Changed, text(volume, "name").to_owned());
        self.begin(id, &["in-use"], ["detaching", "available"]).map_or_else(|refusal| *refusal, detached)
    }

    /// Starts an action on a volume whose status is `allowed`.
    fn begin(
        &mut self,
        id: &str,
        allowed: &[&str],
        [meanwhile, result]: [&'static str; 2],
    ) -> Result<&mut Value, Box<Reply>> {
        let status = self.resources.find("volumes", id).map(|volume| text(volume, "status"));
        if let Some(status) = status.filter(|status| !allowed.contains(status)) {
            return Err(Cinder
                .error(
                    400,
                    &format!(
                        "Invalid volume: Volume status must be {}, but is {status}",
                        allowed.join(" or ")
                    ),
                )
                .into());
        }
        if status.is_some() {
            self.schedule(id, result);
        }
        let volume = self.resources.find_mut("volumes", id).ok_or_else(|| Cinder.not_found(id))?;
        volume["status"] = meanwhile.into();
        Ok(volume)
    }

    fn schedule(&mut self, id: &str, result: &'static str) {
        self.volume_actions
            .insert(id.to_owned(), Action { due: self.pace.now.saturating_add(self.pace.takes), result });
    }
}
