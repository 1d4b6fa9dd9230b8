//! Container volumes.
//!
//! An unnamed volume is created and deleted with its container. A named one belongs to the cluster: it is
//! created on first use, shared by all containers that name it, and deleted with the cluster.
//!
//! The template's `volume_driver` at the container's creation selects the backend: the engine's local
//! volumes, Cinder volumes attached to the container's node, or an engine plugin. A container may also use an
//! existing Cinder volume, which outlives it.

use uuid::Uuid;

use crate::message::Message;

/// The `volume_driver` for Cinder volumes that are attached to nodes.
pub const CINDER: &str = "cinder";

/// The `volume_driver` for volumes that the engine's REX-Ray plugin creates.
pub const REXRAY: &str = "rexray";

/// The maximum number of volumes per container.
pub const MOST: usize = 16;

/// The maximum length of a path, in bytes.
pub const PATH_MAX: usize = 255;

/// The maximum length of a name, in bytes.
pub const NAME_MAX: usize = 64;

/// The largest volume, in gigabytes.
pub const SIZE_MAX: u32 = 65_536;

/// The maximum length of a volume type, in bytes.
pub const TYPE_MAX: usize = 255;

/// A volume mounted in a container.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Volume {
    /// The mount path in the container.
    #[prost(string, tag = "1")]
    pub mount_path: String,
    /// Whether the container may only read it.
    #[prost(bool, tag = "2")]
    pub read_only: bool,
    /// The name in the cluster. An unnamed volume is private to its container.
    #[prost(string, optional, tag = "3")]
    pub name: Option<String>,
    /// The required size, in gigabytes. Docker's local volumes have no size and share their disk.
    #[prost(uint32, optional, tag = "4")]
    pub size: Option<u32>,
    /// The ID of an existing Cinder volume, which outlives the container.
    #[prost(string, optional, tag = "5")]
    pub id: Option<String>,
    /// The Cinder volume type.
    #[prost(string, optional, tag = "6")]
    pub volume_type: Option<String>,
    /// The template's `volume_driver` when the container was created; `None` for the engine's local volumes.
    #[prost(string, optional, tag = "7")]
    pub driver: Option<String>,
}

/// Returns the first problem with a container's volumes, given the template's `volume_driver`.
pub(crate) fn first_error(volumes: &[Volume], driver: Option<&str>) -> Option<Message> {
    if volumes.len() > MOST {
        return Some(format!("a container may have {MOST} volumes, not {}", volumes.len()).into());
    }
    for (place, volume) in volumes.iter().enumerate() {
        let path = &volume.mount_path;
        let before = &volumes[..place];
        if before.iter().any(|other| other.mount_path == *path) {
            return Some(format!("two volumes cannot have the same mount_path {path:?}").into());
        }
        if volume.id.is_some() && before.iter().any(|other| other.id == volume.id) {
            return Some("a volume cannot be mounted twice".into());
        }
        if let Some(error) = volume.invalid_field().or_else(|| volume.unsupported_by(driver)) {
            return Some(error);
        }
    }
    None
}

impl Volume {
    /// Returns whether this is a Cinder volume that must be attached to the container's node.
    pub fn is_attached(&self) -> bool {
        self.driver.as_deref() == Some(CINDER)
    }

    /// Returns an error for an option that the volume driver does not support.
    fn unsupported_by(&self, driver: Option<&str>) -> Option<Message> {
        let further = self.size.is_some() || self.volume_type.is_some();
        match driver {
            Some(CINDER) if self.name.is_some() => Some(Message::CinderVolumeNamed),
            Some(CINDER) if self.id.is_some() && further => Some(Message::VolumeIdWithOptions),
            Some(CINDER) if self.id.is_none() && self.size.is_none() => {
                Some(Message::CinderVolumeSizeMissing)
            }
            Some(CINDER) => None,
            _ if self.id.is_some() => Some(Message::VolumeIdUnsupported),
            None if self.volume_type.is_some() => Some(Message::VolumeTypeUnsupported),
            _ => None,
        }
    }

    fn invalid_field(&self) -> Option<Message> {
        if !is_path(&self.mount_path) {
            return Some(Message::MountPathInvalid { path: self.mount_path.clone(), max: PATH_MAX });
        }
        if let Some(name) = self.name.as_ref().filter(|name| !is_name(name)) {
            return Some(Message::VolumeNameInvalid { name: name.clone(), max: NAME_MAX });
        }
        if let Some(id) = self.id.as_ref().filter(|id| !is_id(id)) {
            return Some(Message::VolumeIdInvalid { id: id.clone() });
        }
        if self.volume_type.as_ref().is_some_and(|kind| kind.is_empty() || kind.len() > TYPE_MAX) {
            return Some(format!("the type of a volume must have between 1 and {TYPE_MAX} bytes").into());
        }
        let unfit = self.size.filter(|size| !(1..=SIZE_MAX).contains(size))?;
        Some(format!("the size of a volume must lie between 1 and {SIZE_MAX} gigabytes, not {unfit}").into())
    }
}

/// Returns whether the path is canonical, so that equal paths are equal strings.
fn is_path(path: &str) -> bool {
    let part = |part: &str| !matches!(part, "" | "." | "..") && !part.contains(char::is_control);
    path.len() <= PATH_MAX && path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(part))
}

fn is_name(name: &str) -> bool {
    name.len() <= NAME_MAX
        && name.starts_with(|char: char| char.is_ascii_alphanumeric())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
}

/// Returns whether the ID is a canonical UUID, so that equal IDs are equal strings.
fn is_id(id: &str) -> bool {
    id.parse::<Uuid>().is_ok_and(|uuid| uuid.to_string() == id)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "0b8c6a55-2f4e-4a07-b4c5-5f7f3c9fbd10";

    fn at(path: &str) -> Volume {
        Volume { mount_path: path.to_owned(), ..Volume::default() }
    }

    /// Validates for the engine's local volumes.
    fn complaint(volumes: &[Volume]) -> Option<String> {
        first_error(volumes, None).map(|message| message.to_string())
    }

    #[test]
    fn a_mount_path_is_absolute_and_has_one_spelling() {
        for good in ["/data", "/var/lib/my db", "/a/.b", "/a..b"] {
            assert_eq!(complaint(&[at(good)]), None, "{good}");
        }
        let long = format!("/{}", "x".repeat(PATH_MAX));
        for bad in ["", "/", "data", "./data", "/data/", "//data", "/a/../b", "/a/./b", "/a\nb", &long] {
            assert!(complaint(&[at(bad)]).is_some_and(|words| words.contains("mount_path")), "{bad}");
        }
    }

    #[test]
    fn volumes_cannot_nest_and_are_limited_in_number() {
        assert_eq!(complaint(&[at("/a"), at("/a/b"), at("/b")]), None);
        assert!(
            complaint(&[at("/a"), at("/b"), at("/a")]).is_some_and(|words| words.contains("same mount_path"))
        );
        let many = |count: usize| (0..count).map(|number| at(&format!("/{number}"))).collect::<Vec<_>>();
        assert_eq!(complaint(&many(MOST)), None);
        assert!(complaint(&many(MOST + 1)).is_some());
    }

    #[test]
    fn names_and_sizes_have_bounds() {
        let long = "x".repeat(NAME_MAX + 1);
        for (name, good) in [
            ("db", true),
            ("0_a.b-c", true),
            ("", false),
            ("-a", false),
            ("a/b", false),
            ("ä", false),
            (long.as_str(), false),
        ] {
            let volume = Volume { name: Some(name.to_owned()), ..at("/a") };
            assert_eq!(complaint(&[volume]).is_none(), good, "{name}");
        }
        for (size, good) in [(0, false), (1, true), (SIZE_MAX, true), (SIZE_MAX + 1, false)] {
            let volume = Volume { size: Some(size), ..at("/a") };
            assert_eq!(complaint(&[volume]).is_none(), good, "{size}");
        }
    }

    #[test]
    fn volume_driver_decides_the_allowed_options() {
        let text = |text: &str| Some(text.to_owned());
        let sized = Volume { size: Some(1), ..at("/a") };
        let named = Volume { name: text("db"), size: Some(1), ..at("/a") };
        let given = Volume { id: text(ID), ..at("/a") };
        let typed = Volume { volume_type: text("fast"), size: Some(1), ..at("/a") };
        let both = Volume { size: Some(1), ..given.clone() };
        let upper = Volume { id: Some(ID.to_uppercase()), ..at("/a") };
        for (volume, own, cinder, rexray) in [
            (at("/a"), true, false, true),
            (sized, true, true, true),
            (named, true, false, true),
            (given, false, true, false),
            (typed, false, true, true),
            (both, false, false, false),
            (upper, false, false, false),
        ] {
            let fits = [None, Some(CINDER), Some(REXRAY)]
                .map(|driver| first_error(std::slice::from_ref(&volume), driver).is_none());
            assert_eq!(fits, [own, cinder, rexray], "{volume:?}");
        }
    }

    #[test]
    fn one_volume_is_not_mounted_twice() {
        let given = |path: &str| Volume { id: Some(ID.to_owned()), ..at(path) };
        let words = first_error(&[given("/a"), given("/b")], Some(CINDER)).map(|message| message.to_string());
        assert!(words.is_some_and(|words| words.contains("cannot be mounted twice")));
    }
}
