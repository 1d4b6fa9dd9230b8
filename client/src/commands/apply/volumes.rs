//! A container's volumes. A file can add one, and never takes one away, because it holds data.

use serde_json::Value;

use super::{
    diff::{declared, is_same, items},
    format::VOLUME,
    habits::check_mount_path,
    pass::Pass,
    read::Entry,
};
use crate::Error;

const VOLUMES: &str = "volumes";

impl Pass<'_> {
    /// Gives new volumes the checks of the flag `--volume`.
    pub(super) fn check_volumes(&mut self, entry: &Entry, new: &[Value]) -> Result<(), Error> {
        for path in new.iter().filter_map(|volume| volume["mount_path"].as_str()) {
            if let Err(cause) = check_mount_path(path) {
                self.line = entry.line(VOLUMES);
                return Err(Error::Refused(format!("mount_path: {cause}")));
            }
        }
        Ok(())
    }

    /// Shows the volumes that the file adds, and returns all if there are any.
    pub(super) fn added_volumes(&mut self, entry: &Entry, live: &Value) -> Result<Option<Value>, Error> {
        let present = Vec::from_iter(items(&live[VOLUMES]).iter().map(|volume| declared(VOLUME, volume)));
        let given = entry.value.get(VOLUMES);
        if given.is_none() && !self.is_whole {
            if !present.is_empty() {
                self.note_kept("volumes, which the file omits");
            }
            return Ok(None);
        }
        let given = items(given.unwrap_or_default());
        let is_given = |old: &Value| given.iter().any(|new| is_same(VOLUME, new, old));
        if let Some(lost) = present.iter().find(|old| !is_given(old)) {
            self.line = entry.line(VOLUMES);
            return Err(Error::Refused(format!(
                "its volume {lost} cannot be changed or removed, because its data would be lost; list it again. To \
                 move the data, add another volume, and copy it with `jeroboam container exec`"
            )));
        }
        let is_new = |new: &&Value| !present.iter().any(|old| is_same(VOLUME, new, old));
        let added = Vec::from_iter(given.iter().filter(is_new).cloned());
        if added.is_empty() {
            return Ok(None);
        }
        self.check_volumes(entry, &added)?;
        self.show(entry, VOLUMES, &Value::Null, &added.clone().into());
        for volume in added.iter().filter(|volume| !volume["name"].is_null()) {
            self.explain(&format!(
                "the volume {} hides the files that are at {}",
                volume["name"], volume["mount_path"]
            ));
        }
        // The engine knows a container's own volumes by their position.
        Ok(Some([present, added].concat().into()))
    }
}
