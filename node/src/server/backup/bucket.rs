//! The S3 bucket to which scheduled backups are copied. An object has its file's name and contents.

use std::{path::Path, time::Duration};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use http::{Method, Request, StatusCode, header};
use openstack_client::{HttpResponse, HttpTransport, Limits, Transport as _};
use rusty_s3::{Credentials, S3Action as _, UrlStyle};
use tokio_util::io::ReaderStream;

use crate::base::config::{self, BackupBucket};

const SERVICE: &str = "S3";
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(900);
/// The empty object with which [`Bucket::create`] tries the key.
const PROBE: &str = "setup-probe";
const CHUNK_BYTES: usize = 256 << 10;

/// A bucket, addressed by path.
#[derive(Debug)]
pub(crate) struct Bucket {
    bucket: rusty_s3::Bucket,
    credentials: Credentials,
    transport: HttpTransport,
}

impl Bucket {
    /// Makes no call.
    pub(crate) fn open(settings: &BackupBucket) -> Result<Self, config::Error> {
        let invalid = |error: &dyn std::fmt::Display| config::Error(format!("backup.s3_bucket: {error}"));
        let config::Bucket { endpoint, name, region, access_key, secret_key } = settings.bucket.clone();
        let endpoint = endpoint.parse().map_err(|error| invalid(&error))?;
        let authorities = settings.authorities.as_deref().map(str::as_bytes);
        Ok(Self {
            bucket: rusty_s3::Bucket::new(endpoint, UrlStyle::Path, name, region)
                .map_err(|error| invalid(&error))?,
            credentials: Credentials::new(access_key, secret_key.expose()),
            transport: HttpTransport::new(Limits::default(), authorities).map_err(|error| invalid(&error))?,
        })
    }

    /// Creates the bucket unless it exists, and checks that the key can write and delete there.
    pub(crate) async fn create(&self) -> Result<()> {
        let url = self.bucket.create_bucket(&self.credentials).sign(SIGNATURE_LIFETIME);
        let created = self.send(Method::PUT, url.as_str()).await?;
        // If it is another owner's, the write fails.
        if created.status != StatusCode::CONFLICT {
            require_success(&created, "create a bucket")?;
        }
        let url = self.bucket.put_object(Some(&self.credentials), PROBE).sign(SIGNATURE_LIFETIME);
        require_success(&self.send(Method::PUT, url.as_str()).await?, "write an object")?;
        self.delete(Path::new(PROBE)).await
    }

    /// Uploads a file, unless the bucket has it. S3 shows an object only once it is complete.
    /// The caller limits the time.
    pub(super) async fn copy(&self, path: &Path) -> Result<()> {
        let name = object_name(path)?;
        let head = self.bucket.head_object(Some(&self.credentials), name).sign(SIGNATURE_LIFETIME);
        let found = self.send(Method::HEAD, head.as_str()).await?;
        if found.status != StatusCode::NOT_FOUND {
            return require_success(&found, "look for an object");
        }
        let file = tokio::fs::File::open(path).await.with_context(|| path.display().to_string())?;
        let length = file.metadata().await?.len();
        let chunks = ReaderStream::with_capacity(file, CHUNK_BYTES);
        let body = chunks.map_err(|error| openstack_client::Error::Settings(error.to_string())).boxed();
        let url = self.bucket.put_object(Some(&self.credentials), name).sign(SIGNATURE_LIFETIME);
        let request = Request::put(url.as_str()).header(header::CONTENT_LENGTH, length).body(body)?;
        require_success(&self.transport.upload(SERVICE, request).await?, "write an object")
    }

    /// Deletes the copy of a file, if there is one.
    pub(super) async fn delete(&self, path: &Path) -> Result<()> {
        let url =
            self.bucket.delete_object(Some(&self.credentials), object_name(path)?).sign(SIGNATURE_LIFETIME);
        let response = self.send(Method::DELETE, url.as_str()).await?;
        if response.status == StatusCode::NOT_FOUND {
            return Ok(());
        }
        require_success(&response, "delete an object")
    }

    async fn send(&self, method: Method, url: &str) -> Result<HttpResponse> {
        let mut request = Request::builder().uri(url);
        if method == Method::PUT {
            // S3 refuses it otherwise, and hyper states no length for an empty body.
            request = request.header(header::CONTENT_LENGTH, 0);
        }
        Ok(self.transport.send(SERVICE, request.method(method).body(Bytes::new())?).await?)
    }
}

fn object_name(path: &Path) -> Result<&str> {
    path.file_name().and_then(|name| name.to_str()).context("a backup has no name")
}

fn require_success(response: &HttpResponse, action: &str) -> Result<()> {
    if !response.status.is_success() {
        bail!("failed to {action}: S3 responded with {}", response.status);
    }
    Ok(())
}
