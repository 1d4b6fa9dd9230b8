//! Uploads the node image, or finds it in Glance.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
    time::Duration,
};

use futures::{StreamExt as _, TryStreamExt as _};
use http::Method;
use input::percent::encoded;
use model::cluster::{skew::KubeVersion, support};
use openstack_client::{
    Target,
    glance::{self, Image},
};
use raft::platform::{OsWallClock, WallClock as _};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha512};
use tokio::time::timeout;
use tokio_util::io::ReaderStream;

use super::{Run, disk, failed, report::quoted, usage};
use crate::Error;

const CHUNK: usize = 1 << 20;
const MAX_UPLOAD_TIME: Duration = Duration::from_secs(2 * 3600);
/// The fields of an image that the setup chooses itself.
const RESERVED: [&str; 5] = ["id", "name", "visibility", "disk_format", "container_format"];

/// The value of `--image`.
#[derive(Debug)]
pub(crate) struct ImageSource {
    /// The name or ID in Glance.
    pub(super) ident: String,
    file: Option<ImageFile>,
}

#[derive(Debug)]
struct ImageFile {
    path: PathBuf,
    format: &'static str,
    size: u64,
    sha512: String,
    properties: BTreeMap<String, String>,
}

impl ImageSource {
    pub(crate) fn of(text: &str, properties: &[(String, String)]) -> Result<Self, Error> {
        let path = Path::new(text);
        if !path.exists() && !text.contains('/') {
            if !properties.is_empty() {
                return Err(usage(format!("--image-property is for an upload, but there is no file {text}")));
            }
            return Ok(Self { ident: text.to_owned(), file: None });
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let name = [".qcow2", ".raw", ".img"]
            .iter()
            .find_map(|suffix| name.strip_suffix(suffix))
            .unwrap_or(&name)
            .to_owned();
        let defaults = [("os_distro", Some("debian")), ("kube_version", version_in(&name))];
        let mut all = BTreeMap::from_iter(
            defaults.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned()))),
        );
        all.extend(properties.iter().cloned());
        if let Some(key) = RESERVED.iter().find(|key| all.contains_key(**key)) {
            return Err(usage(format!("--image-property cannot set {key}")));
        }
        let file = examine(path, all).map_err(|error| usage(format!("--image {text}: {error}")))?;
        Ok(Self { ident: name, file: Some(file) })
    }
}

/// Finds a version such as `v1.36.3`.
fn version_in(name: &str) -> Option<&str> {
    let words = name.split(|char: char| !char.is_ascii_alphanumeric() && char != '.');
    let is_version = |rest: &str| {
        rest.split('.').count() == 2 && rest.split('.').all(|number| number.parse::<u16>().is_ok())
    };
    words.into_iter().find(|word| word.strip_prefix("v1.").is_some_and(is_version))
}

/// Reads a file's format, size and SHA-512.
fn examine(path: &Path, properties: BTreeMap<String, String>) -> io::Result<ImageFile> {
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let mut file = File::open(path)?;
    let format = disk::format_of(&file)?;
    let mut digest = Sha512::new();
    let mut size = 0;
    loop {
        let mut chunk = Vec::with_capacity(CHUNK);
        if file.by_ref().take(CHUNK as u64).read_to_end(&mut chunk)? == 0 {
            let sha512 = digest.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
            return Ok(ImageFile { path: path.to_owned(), format, size, sha512, properties });
        }
        digest.update(&chunk);
        size += chunk.len() as u64;
    }
}

impl ImageFile {
    /// Only the size can be compared if Glance uses another digest.
    fn is_in(&self, image: &Image) -> bool {
        let digest = image.os_hash_value.as_ref().filter(|digest| digest.len() == self.sha512.len());
        image.size == Some(self.size) && digest.is_none_or(|digest| *digest == self.sha512)
    }
}

impl Run<'_> {
    /// In a plan, an image that does not exist yet has no ID.
    pub(super) async fn provide_image(&self, ident: Option<&str>) -> Result<Option<Image>, Error> {
        let Some(ident) = ident else {
            self.note("no template is published without --image".to_owned());
            return Ok(None);
        };
        let found = self.find_image(ident).await?;
        let status = found.as_ref().map(|image| image.status.as_deref().unwrap_or_default());
        let image = match (self.setup.image.as_ref().and_then(|source| source.file.as_ref()), status, &found)
        {
            (Some(file), None | Some("queued"), _) => self.upload(ident, file, found.clone()).await?,
            (Some(file), Some("active"), Some(image)) if !file.is_in(image) => {
                return Err(usage(format!(
                    "Glance has another image named {ident}; rename the file {}",
                    file.path.display()
                )));
            }
            (Some(file), Some("active"), Some(image)) => {
                self.compare_properties(file, image).await?;
                image.clone()
            }
            (None, Some("active"), Some(image)) => image.clone(),
            (_, None, _) => {
                return Err(usage(format!("--image: there is neither a file nor a public image {ident}")));
            }
            (_, Some(status), _) => {
                return Err(Error::Refused(format!(
                    "the image {ident} is {status}; once no upload is running, give its file with --image"
                )));
            }
        };
        if image.os_distro.as_ref().is_none_or(String::is_empty) {
            return Err(usage(format!(
                "the image needs a property: openstack image set --property os_distro=debian {}",
                image.id
            )));
        }
        if image.lacks_cloud_init() {
            // The members may be configured to accept it, and an earlier run's image may be in use.
            self.note(format!(
                "new clusters cannot use the image {ident}, because it has no cloud-init; {}",
                glance::CLOUD_INIT_REMEDY
            ));
        }
        if self
            .setup
            .image
            .as_ref()
            .and_then(|source| source.file.as_ref())
            .is_some_and(|file| file.format != "raw")
            && self.has_ceph().await
        {
            self.note(format!(
                "Glance uses Ceph, which clones only raw images, so nodes of {ident} boot slowly or not at all; \
                 convert it with `qemu-img convert -O raw`, and give that file to --image"
            ));
        }
        let version = image.kube_version.as_deref().and_then(KubeVersion::parse);
        if let Some(warning) = version.and_then(|version| support::warning(version, OsWallClock.now_ms())) {
            self.note(format!("the image {ident}: {warning}"));
        }
        if version.is_none() {
            self.note(format!(
                "the image {ident} has no property kube_version such as v1.36.3, so the versions of upgrades are not checked"
            ));
        }
        Ok(Some(image))
    }

    /// Glance names its stores only if it is configured for several.
    async fn has_ceph(&self) -> bool {
        let stores =
            self.setup.session.get::<Value>(Target::GLANCE, "/info/stores/detail").await.unwrap_or_default();
        stores["stores"].as_array().into_iter().flatten().any(|store| store["type"] == "rbd")
    }

    async fn compare_properties(&self, file: &ImageFile, image: &Image) -> Result<(), Error> {
        let stored: Value = self
            .setup
            .session
            .get(Target::GLANCE, &format!("/images/{}", encoded(&image.id)))
            .await
            .map_err(failed)?;
        for (key, value) in file.properties.iter().filter(|(key, value)| stored[key] != **value) {
            let command =
                format!("openstack image set --property {} {}", quoted(&format!("{key}={value}")), image.id);
            self.note(format!(
                "the image exists, and is left as it is; to give it the property {key}, run: {command}"
            ));
        }
        Ok(())
    }

    /// An administrator also sees tenants' images, which must not be taken for the cloud's.
    async fn find_image(&self, ident: &str) -> Result<Option<Image>, Error> {
        let mut images = glance::images(&self.setup.session, ident).await.map_err(failed)?;
        images.retain(|image| image.visibility.as_deref() == Some("public"));
        if images.len() > 1 {
            return Err(usage(format!("several public images are named {ident}; give an ID with --image")));
        }
        Ok(images.pop())
    }

    /// `queued` is the record that an interrupted run has left.
    async fn upload(&self, name: &str, file: &ImageFile, queued: Option<Image>) -> Result<Image, Error> {
        let session = &self.setup.session;
        let mut fields = json!(file.properties);
        for (key, value) in [
            ("name", name),
            ("visibility", "public"),
            ("disk_format", file.format),
            ("container_format", "bare"),
        ] {
            fields[key] = value.into();
        }
        let parse = |image: Value| {
            serde_json::from_value::<Image>(image)
                .map_err(|error| Error::Refused(format!("the image: {error}")))
        };
        let upload = async {
            let image = match queued {
                Some(image) => image,
                None => {
                    let response = session
                        .call(Target::GLANCE, Method::POST, "/images", Some(&fields))
                        .await
                        .map_err(failed)?;
                    parse(serde_json::from_slice(&response.body).unwrap_or_default())?
                }
            };
            let content = tokio::fs::File::open(&file.path)
                .await
                .map_err(Error::system(file.path.display().to_string()))?;
            let body = ReaderStream::with_capacity(content, CHUNK)
                .map_err(|error| openstack_client::Error::Settings(error.to_string()));
            let path = format!("/images/{}/file", encoded(&image.id));
            let sent =
                timeout(MAX_UPLOAD_TIME, session.upload(Target::GLANCE, &path, file.size, body.boxed()))
                    .await;
            sent.map_err(|_| Error::Refused("the upload timed out".to_owned()))?.map_err(failed)?;
            let stored = self.find_image(&image.id).await?.filter(|stored| file.is_in(stored));
            stored.ok_or_else(|| {
                Error::Refused(format!("Glance has stored other data; delete the image {}", image.id))
            })
        };
        let properties =
            Vec::from_iter(file.properties.iter().map(|(key, value)| format!("{key}={value}"))).join(", ");
        let action = format!("upload {} as the public image {name}, with {properties}", file.path.display());
        match self.act(action, upload).await? {
            Some(image) => Ok(image),
            None => {
                let mut planned = json!(file.properties);
                planned["id"] = json!("");
                planned["name"] = json!(name);
                planned["min_disk"] = Value::Null;
                planned["min_ram"] = Value::Null;
                parse(planned)
            }
        }
    }
}
