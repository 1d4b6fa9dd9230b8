//! A container's `volumes` field, which is not part of Magnum's API.

use model::container::{Volume, volume};
use schemars::JsonSchema;
use serde::Serialize;

use crate::rest::decode::{Fields, Value};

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

/// Returns `volumes` as a patch finds it.
pub(super) fn document(volumes: &[Volume]) -> Value {
    let object = |volume: &Volume| {
        let fields = [
            ("mount_path", Value::Text(volume.mount_path.clone())),
            ("read_only", Value::Text(volume.read_only.to_string())),
            ("name", Value::text(volume.name.as_deref())),
            ("size", Value::number(volume.size)),
            ("id", Value::text(volume.id.as_deref())),
            ("type", Value::text(volume.volume_type.as_deref())),
        ];
        let given = fields.into_iter().filter(|(_, value)| *value != Value::Null);
        Value::Map(given.map(|(name, value)| (name.to_owned(), value)).collect())
    };
    Value::List(volumes.iter().map(object).collect())
}

/// Reads `volumes` after a patch, which may only have added some behind the `old` ones.
pub(super) fn read_changed(fields: &mut Fields, old: &[Volume]) -> Vec<Volume> {
    let mut volumes = read(fields);
    for (volume, old) in volumes.iter_mut().zip(old) {
        volume.driver.clone_from(&old.driver);
    }
    if !volumes.starts_with(old) {
        fields.add_error(
            "volumes cannot be changed or removed, because they hold data; further ones can follow them",
        );
    }
    volumes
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
