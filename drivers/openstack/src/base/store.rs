//! The operator's store for snapshots: a directory that all members share, or an S3 bucket. Objects are
//! small, and written once.

use std::{
    fs,
    fs::File,
    io,
    io::Write as _,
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

async fn on_disk<T: Send + 'static>(
    action: &str,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| failed(action, error))?
        .map_err(|error| failed(action, error))
}

/// Creates the directories below `root` but not `root` itself, whose absence means that the store is not
/// mounted.
fn write(root: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let path = root.join(name);
    let root_directory = File::open(root)?;
    let directories = Vec::from_iter(path.ancestors().skip(1).take_while(|directory| *directory != root));
    directories.first().map(fs::create_dir_all).transpose()?;
    let mut file = File::create(&path)?;
    file.write_all(bytes).and_then(|()| file.sync_all())?;
    directories.iter().try_for_each(|directory| File::open(directory)?.sync_all())?;
    root_directory.sync_all()
}

fn remove(root: &Path, cluster: &str, snapshot: &str) -> io::Result<()> {
    File::open(root)?;
    let ignoring = |result: io::Result<()>, kinds: &[io::ErrorKind]| {
        result.or_else(|error| if kinds.contains(&error.kind()) { Ok(()) } else { Err(error) })
    };
    ignoring(fs::remove_dir_all(root.join(cluster).join(snapshot)), &[io::ErrorKind::NotFound])?;
    ignoring(fs::remove_dir(root.join(cluster)), &[io::ErrorKind::NotFound, io::ErrorKind::DirectoryNotEmpty])
}

/// Removes the parts of one attempt, the last one first.
fn remove_attempt(root: &Path, prefix: &str) -> io::Result<()> {
    File::open(root)?;
    let parts = Vec::from_iter(
        (0..MAX_PARTS).map(|part| root.join(format!("{prefix}{part}"))).take_while(|path| path.exists()),
    );
    parts.iter().rev().try_for_each(fs::remove_file)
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
        let response = self.transport.send("S3", request.map_err(|error| failed(action, error))?).await;
        match response.map_err(|error| failed(action, error))? {
            response if response.status.is_success() => Ok(Some(response.body)),
            response if response.status == StatusCode::NOT_FOUND && method != Method::PUT => Ok(None),
            response => Err(failed(action, format_args!("S3 responded with {}", response.status))),
        }
    }

    /// Parts are written in order and deleted in reverse, so those that are left can be found without listing
    /// the bucket.
    async fn delete(&self, prefix: &str, mut parts: u32) -> Result<(), Error> {
        while parts < MAX_PARTS
            && self.send(Method::HEAD, &format!("{prefix}{parts}"), Vec::new()).await?.is_some()
        {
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
        let invalid =
            |error: &dyn std::fmt::Display| Error::Refused(format!("snapshot_store is invalid: {error}"));
        Ok(match store.clone() {
            Store::Directory(root) => Self::Directory(root),
            Store::S3 { endpoint, bucket, region, access_key, secret_key } => Self::S3(Box::new(S3 {
                bucket: Bucket::new(
                    endpoint.parse().map_err(|error| invalid(&error))?,
                    UrlStyle::Path,
                    bucket,
                    region,
                )
                .map_err(|error| invalid(&error))?,
                credentials: Credentials::new(access_key, secret_key.expose()),
                transport: HttpTransport::new(LIMITS, authorities).map_err(|error| invalid(&error))?,
            })),
        })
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
            Self::S3(s3) => s3
                .send(Method::GET, name, Vec::new())
                .await?
                .ok_or_else(|| failed("read an object", "it does not exist")),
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
                on_disk("delete files", move || {
                    prefixes.iter().try_for_each(|prefix| remove_attempt(&root, prefix))
                })
                .await
            }
            Self::Directory(root) => {
                let root = root.clone();
                let cluster = snapshot.cluster.to_string();
                let id = snapshot.id.to_string();
                on_disk("delete files", move || remove(&root, &cluster, &id)).await
            }
            Self::S3(s3) => {
                for attempt in 1..=snapshot.attempts {
                    let stored = snapshot.contents.as_ref().filter(|_| attempt == snapshot.attempts);
                    s3.delete(&prefix(snapshot, attempt), stored.map_or(0, |contents| contents.parts))
                        .await?;
                }
                Ok(())
            }
        }
    }
}

impl Store {
    /// Writes, reads and deletes a small object. `authorities` are further CAs of an S3 service.
    pub async fn check(&self, authorities: Option<&[u8]>) -> Result<(), Error> {
        // No cluster has the nil ID.
        let objects = Objects::open(self, authorities)?;
        let probe = Snapshot { attempts: 1, state: State::Deleting.into(), ..Snapshot::default() };
        let name = format!("{}0", prefix(&probe, 1));
        objects.put(name.clone(), b"probe".to_vec()).await?;
        let read = objects.get(&name).await;
        objects.delete(&probe).await.and(read).map(drop)
    }
}
