//! The operator's store for snapshots: a directory that all members share, or an S3 bucket. Objects are
//! small, and written once.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use drivers_core::Error;
use http::{Method, StatusCode};
use model::snapshot::{Snapshot, State};
use openstack_client::{HttpTransport, Limits, Secret, Transport as _};
use rusty_s3::{Bucket, Credentials, S3Action as _, UrlStyle};

/// The most objects of one attempt.
pub(crate) const MAX_PARTS: u32 = 4200;
const LIMITS: Limits =
    Limits { whole: Duration::from_secs(60), connect: Duration::from_secs(5), bytes: 4 << 20 };
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(900);

/// The location of snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Store {
    /// An existing directory.
    Directory(PathBuf),
    /// An existing bucket, addressed by path.
    S3 {
        /// The URL of the service, with a final slash.
        endpoint: String,
        /// The bucket's name.
        bucket: String,
        /// The region in the signatures.
        region: String,
        /// The ID of the access key.
        access_key: String,
        /// Its secret.
        secret_key: Secret,
    },
}

/// An opened [`Store`].
#[derive(Debug)]
pub(crate) enum Objects {
    Directory(PathBuf),
    S3(Box<S3>),
}

#[derive(Debug)]
pub(crate) struct S3 {
    bucket: Bucket,
    credentials: Credentials,
    transport: HttpTransport,
}

/// Returns the start of the names of one attempt's objects.
pub(crate) fn prefix(snapshot: &Snapshot, attempt: u32) -> String {
    format!("{}/{}/{attempt}-", snapshot.cluster, snapshot.id)
}

/// Tenants see this error, so it names no path or URL.
fn failed(action: &str, cause: impl std::fmt::Display) -> Error {
    Error::Broken(format!("failed to {action} in the store for snapshots: {cause}"))
}

fn invalid(error: impl std::fmt::Display) -> Error {
    Error::Refused(format!("snapshot_store is invalid: {error}"))
}

async fn on_disk<T: Send + 'static>(
    action: &str,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let result = tokio::task::spawn_blocking(work).await.map_err(|error| failed(action, error))?;
    result.map_err(|error| failed(action, error))
}

/// Creates the directories below `root` but not `root` itself, whose absence means that the store is not
/// mounted.
fn write(root: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let path = root.join(name);
    let root_directory = File::open(root)?;
    let directories = Vec::from_iter(path.ancestors().skip(1).take_while(|directory| *directory != root));
    if let Some(parent) = directories.first() {
        fs::create_dir_all(parent)?;
    }
    let mut file = File::create(&path)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    for directory in directories {
        File::open(directory)?.sync_all()?;
    }
    root_directory.sync_all()
}

/// Fails if the store is not mounted, so that its files do not count as deleted.
fn require_mounted(root: &Path) -> io::Result<()> {
    File::open(root)?;
    Ok(())
}

/// Removes a snapshot's directory, and its cluster's unless that has other snapshots.
fn remove(root: &Path, cluster: &str, snapshot: &str) -> io::Result<()> {
    require_mounted(root)?;
    let of_cluster = root.join(cluster);
    if let Err(error) = fs::remove_dir_all(of_cluster.join(snapshot))
        && error.kind() != ErrorKind::NotFound
    {
        return Err(error);
    }
    match fs::remove_dir(of_cluster) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty) => Ok(()),
        removed => removed,
    }
}

/// Removes the parts of one attempt, the last one first.
fn remove_attempt(root: &Path, prefix: &str) -> io::Result<()> {
    require_mounted(root)?;
    let paths = (0..MAX_PARTS).map(|part| root.join(format!("{prefix}{part}")));
    let parts = Vec::from_iter(paths.take_while(|path| path.exists()));
    for part in parts.iter().rev() {
        fs::remove_file(part)?;
    }
    Ok(())
}

impl S3 {
    /// Returns `None` for an object that does not exist, unless it was to be written.
    async fn send(&self, method: Method, name: &str, body: Vec<u8>) -> Result<Option<Bytes>, Error> {
        let bucket = &self.bucket;
        let credentials = Some(&self.credentials);
        let (action, url) = match method {
            Method::PUT => ("write an object", bucket.put_object(credentials, name).sign(SIGNATURE_LIFETIME)),
            Method::HEAD => {
                ("find an object", bucket.head_object(credentials, name).sign(SIGNATURE_LIFETIME))
            }
            Method::DELETE => {
                ("delete an object", bucket.delete_object(credentials, name).sign(SIGNATURE_LIFETIME))
            }
            _ => ("read an object", bucket.get_object(credentials, name).sign(SIGNATURE_LIFETIME)),
        };
        let request = http::Request::builder().method(&method).uri(url.as_str()).body(Bytes::from(body));
        let request = request.map_err(|error| failed(action, error))?;
        let response = self.transport.send("S3", request).await.map_err(|error| failed(action, error))?;
        if response.status.is_success() {
            Ok(Some(response.body))
        } else if response.status == StatusCode::NOT_FOUND && method != Method::PUT {
            Ok(None)
        } else {
            Err(failed(action, format_args!("S3 responded with {}", response.status)))
        }
    }

    async fn exists(&self, name: &str) -> Result<bool, Error> {
        Ok(self.send(Method::HEAD, name, Vec::new()).await?.is_some())
    }

    /// Parts are written in order and deleted in reverse, so those that are left can be found without listing
    /// the bucket. The search for further ones starts after the known `parts`.
    async fn delete(&self, prefix: &str, mut parts: u32) -> Result<(), Error> {
        while parts < MAX_PARTS && self.exists(&format!("{prefix}{parts}")).await? {
            parts += 1;
        }
        for part in (0..parts).rev() {
            self.send(Method::DELETE, &format!("{prefix}{part}"), Vec::new()).await?;
        }
        Ok(())
    }
}

impl Objects {
    /// Makes no call. `authorities` are further CAs of an S3 service.
    pub(crate) fn open(store: &Store, authorities: Option<&[u8]>) -> Result<Self, Error> {
        match store.clone() {
            Store::Directory(root) => Ok(Self::Directory(root)),
            Store::S3 { endpoint, bucket, region, access_key, secret_key } => {
                let endpoint = endpoint.parse().map_err(invalid)?;
                let bucket = Bucket::new(endpoint, UrlStyle::Path, bucket, region).map_err(invalid)?;
                let credentials = Credentials::new(access_key, secret_key.expose());
                let transport = HttpTransport::new(LIMITS, authorities).map_err(invalid)?;
                Ok(Self::S3(Box::new(S3 { bucket, credentials, transport })))
            }
        }
    }

    /// Returns once the object is durable.
    pub(crate) async fn put(&self, name: String, bytes: Vec<u8>) -> Result<(), Error> {
        match self {
            Self::Directory(root) => {
                let root = root.clone();
                on_disk("write a file", move || write(&root, &name, &bytes)).await
            }
            Self::S3(s3) => s3.send(Method::PUT, &name, bytes).await.map(drop),
        }
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Bytes, Error> {
        match self {
            Self::Directory(root) => {
                let path = root.join(name);
                on_disk("read a file", move || fs::read(path).map(Bytes::from)).await
            }
            Self::S3(s3) => {
                let found = s3.send(Method::GET, name, Vec::new()).await?;
                found.ok_or_else(|| failed("read an object", "it does not exist"))
            }
        }
    }

    /// Deletes the objects of all attempts in the record. While a snapshot is being created, a newer owner
    /// may be making a later one.
    pub(crate) async fn delete(&self, snapshot: &Snapshot) -> Result<(), Error> {
        match self {
            Self::Directory(root) if snapshot.state() == State::Creating => {
                let root = root.clone();
                let prefixes =
                    Vec::from_iter((1..=snapshot.attempts).map(|attempt| prefix(snapshot, attempt)));
                let remove_all = move || prefixes.iter().try_for_each(|prefix| remove_attempt(&root, prefix));
                on_disk("delete files", remove_all).await
            }
            Self::Directory(root) => {
                let root = root.clone();
                let cluster = snapshot.cluster.to_string();
                let id = snapshot.id.to_string();
                on_disk("delete files", move || remove(&root, &cluster, &id)).await
            }
            Self::S3(s3) => {
                for attempt in 1..=snapshot.attempts {
                    // The record describes only the last attempt.
                    let known_parts = match &snapshot.contents {
                        Some(contents) if attempt == snapshot.attempts => contents.parts,
                        _ => 0,
                    };
                    s3.delete(&prefix(snapshot, attempt), known_parts).await?;
                }
                Ok(())
            }
        }
    }
}

impl Store {
    /// Checks that the directory is mounted, or that the bucket exists and accepts the key. It writes
    /// nothing, so it can be repeated often.
    pub async fn check_access(&self, authorities: Option<&[u8]>) -> Result<(), Error> {
        match Objects::open(self, authorities)? {
            Objects::Directory(root) => on_disk("open the directory", move || require_mounted(&root)).await,
            // The empty name is the bucket's own.
            Objects::S3(s3) if s3.exists("").await? => Ok(()),
            Objects::S3(_) => Err(failed("find the bucket", "it does not exist")),
        }
    }

    /// Writes, reads and deletes a small object. `authorities` are further CAs of an S3 service.
    pub async fn check(&self, authorities: Option<&[u8]>) -> Result<(), Error> {
        let objects = Objects::open(self, authorities)?;
        // No cluster has the nil ID.
        let probe = Snapshot { attempts: 1, state: State::Deleting.into(), ..Snapshot::default() };
        let name = format!("{}0", prefix(&probe, 1));
        objects.put(name.clone(), b"probe".to_vec()).await?;
        let read = objects.get(&name).await;
        objects.delete(&probe).await?;
        read?;
        Ok(())
    }
}
