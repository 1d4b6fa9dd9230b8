//! A container's `volumes` field, which is not part of Magnum's API.

use model::container::{Volume, volume};
use schemars::JsonSchema;
use serde::Serialize;

use crate::rest::decode::Fields;

/// The longest accepted id. The model validates its format.
const ID_MAX: usize = 64;

/// A volume as it was requested.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ContainerVolume")]
pub(super) struct VolumeResponse<'a> {
    mount_path: &'a str,
    read_only: bool,
    name: Option<&'a str>,
    size: Option<u32>,
    id: Option<&'a str>,
    #[serde(rename = "type")]
    volume_type: Option<&'a str>,
}

impl<'a> From<&'a Volume> for VolumeResponse<'a> {
    fn from(volume: &'a Volume) -> Self {
        Self {
            mount_path: &volume.mount_path,
            read_only: volume.read_only,
            name: volume.name.as_deref(),
            size: volume.size,
            id: volume.id.as_deref(),
            volume_type: volume.volume_type.as_deref(),
        }
    }
}

/// Reads `volumes`. The model validates the combination.
pub(super) fn read(fields: &mut Fields) -> Vec<Volume> {
    fields.objects("volumes", volume::MOST, read_one).or(Vec::new())
}

fn read_one(fields: &mut Fields) -> Volume {
    Volume {
        mount_path: fields.required("mount_path"),
        read_only: fields.boolean("read_only").or(false),
        name: fields.text_within("name", 1, volume::NAME_MAX).some(),
        size: fields.integer("size", 1, volume::SIZE_MAX).some(),
        id: fields.text_within("id", 1, ID_MAX).some(),
        volume_type: fields.text_within("type", 1, volume::TYPE_MAX).some(),
        // Taken from the cluster's template.
        driver: None,
    }
}
