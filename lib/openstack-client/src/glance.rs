//! Glance (image) calls.

use http::{Method, StatusCode};
use input::percent::encoded;
use serde::Deserialize;

use crate::{
    error::Error,
    ident::is_id,
    page,
    session::{Session, Target, ensure_success, read},
};

/// The values of `os_distro` whose images boot with Ignition or with an agent of their own.
const WITHOUT_CLOUD_INIT: [&str; 7] =
    ["fedora-coreos", "fcos", "coreos", "rhcos", "flatcar", "talos", "windows"];

/// The advice for an image that [lacks cloud-init](Image::lacks_cloud_init).
pub const CLOUD_INIT_REMEDY: &str = "use an image with cloud-init and kubeadm, such as one of Debian or Ubuntu, \
                                     or give it the property cloud_init=true if it does have cloud-init";

/// An image.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Image {
    /// Its id.
    pub id: String,
    /// Its name, which need not be unique.
    #[serde(default)]
    pub name: Option<String>,
    /// The `os_distro` property, if set.
    #[serde(default)]
    pub os_distro: Option<String>,
    /// The `kube_version` property, if set.
    #[serde(default)]
    pub kube_version: Option<String>,
    /// The `keepalived` property, if set.
    #[serde(default)]
    pub keepalived: Option<String>,
    /// The `cloud_init` property, if set.
    #[serde(default)]
    pub cloud_init: Option<String>,
    /// Its status. Only an `active` one can boot.
    #[serde(default)]
    pub status: Option<String>,
    /// The smallest root disk, in GiB.
    #[serde(default)]
    pub min_disk: Option<u64>,
    /// The least memory, in MiB.
    #[serde(default)]
    pub min_ram: Option<u64>,
    /// `public` if every project may use it.
    #[serde(default)]
    pub visibility: Option<String>,
    /// The size of its data, in bytes.
    #[serde(default)]
    pub size: Option<u64>,
    /// The digest of its data, in hex. Glance's default algorithm is SHA-512.
    #[serde(default)]
    pub os_hash_value: Option<String>,
}

impl Image {
    /// Whether its properties state that keepalived is installed.
    pub fn has_keepalived(&self) -> bool {
        self.keepalived.as_ref().is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Whether its distribution is known to have no cloud-init. The property `cloud_init` overrides that,
    /// because some dashboards list only images that claim to be `fedora-coreos`.
    pub fn lacks_cloud_init(&self) -> bool {
        match self.cloud_init.as_deref().map(str::to_ascii_lowercase).as_deref() {
            Some("true" | "yes" | "on" | "1") => return false,
            Some("false" | "no" | "off" | "0") => return true,
            _ => {}
        }
        let distro = self.os_distro.as_deref().unwrap_or_default().replace(['_', ' '], "-");
        WITHOUT_CLOUD_INIT.iter().any(|known| known.eq_ignore_ascii_case(&distro))
    }
}

/// Returns the visible images with this ID or name: `GET /images/{id}`, then `GET /images?name=`.
///
/// # Errors
/// Fails if the request fails or the project may not see the image (403).
pub async fn images(session: &Session, ident: &str) -> Result<Vec<Image>, Error> {
    if is_id(ident) {
        let response =
            session.ask(Target::GLANCE, Method::GET, &format!("/images/{ident}"), None, &[]).await?;
        if response.status != StatusCode::NOT_FOUND {
            let response = ensure_success(Target::GLANCE.name, response)?;
            return Ok(vec![read(Target::GLANCE.name, &response)?]);
        }
    }
    let list = format!("/images?name={}", encoded(ident));
    let mut images: Vec<Image> = page::all(session, Target::GLANCE, &list, "images").await?;
    // Glance may parse a name as a filter operator and return other images.
    images.retain(|image| image.name.as_deref() == Some(ident));
    Ok(images)
}
