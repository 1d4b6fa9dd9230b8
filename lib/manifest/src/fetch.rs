//! Downloads a manifest from a user-supplied URL.
//!
//! The server is untrusted, so the download is limited to [`TIMEOUT`], [`MANIFEST_MAX`] bytes and
//! [`MAX_REDIRECTS`] redirects. Each hop's host is resolved once, all its addresses must be allowed, and the
//! connection is pinned to them, which defeats DNS rebinding. Proxy variables are ignored and no credentials
//! are sent.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use model::workload::MANIFEST_MAX;
use reqwest::{Client, Response, Url, header, redirect::Policy};
use tokio::{net::lookup_host, time::timeout};

use crate::{Error, fail, reach::AddressPolicy};

/// Time limit from the first DNS lookup to the last byte.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Most redirects followed.
const MAX_REDIRECTS: usize = 3;
/// Most addresses used per host.
const MAX_ADDRESSES: usize = 32;

/// Downloads the text at `url`.
///
/// # Errors
/// Fails if the URL is not HTTP(S), resolves to a forbidden address, does not respond, or returns anything
/// but text within the size limit.
pub async fn fetch(url: &str, reach: &AddressPolicy) -> Result<String, Error> {
    match timeout(TIMEOUT, follow(url, reach)).await {
        Ok(text) => text,
        Err(_) => fail(format!("downloading manifest_url timed out after {} s", TIMEOUT.as_secs())),
    }
}

async fn follow(url: &str, reach: &AddressPolicy) -> Result<String, Error> {
    let Ok(mut url) = Url::parse(url) else { return fail("manifest_url is not a valid URL") };
    for _ in 0..=MAX_REDIRECTS {
        let response = request(&url, reach).await?;
        if !response.status().is_redirection() {
            return text(response).await;
        }
        let next = response
            .headers()
            .get(header::LOCATION)
            .and_then(|next| next.to_str().ok())
            .map(|next| url.join(next));
        let Some(Ok(next)) = next else {
            return fail("manifest_url redirects without a valid Location header");
        };
        url = next;
    }
    fail(format!("manifest_url redirects more than {MAX_REDIRECTS} times"))
}

/// Sends one request, after checking the host's addresses.
async fn request(url: &Url, reach: &AddressPolicy) -> Result<Response, Error> {
    if !matches!(url.scheme(), "http" | "https") {
        return fail("manifest_url must begin with http:// or https://");
    }
    let Some(host) = url.host_str() else { return fail("manifest_url has no host") };
    let Some(port) = url.port_or_known_default() else { return fail("manifest_url has no host") };
    let name = host.trim_matches(['[', ']']);
    let found = lookup_host((name, port))
        .await
        .map_err(|_| Error("failed to resolve the host of manifest_url".to_owned()))?;
    let addresses: Vec<SocketAddr> = found.take(MAX_ADDRESSES).collect();
    if addresses.is_empty() || !addresses.iter().all(|address| is_allowed(reach, address.ip())) {
        return fail(
            "manifest_url resolves to an address that is not allowed; send the manifest inline instead",
        );
    }
    let client = Client::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .timeout(TIMEOUT)
        .redirect(Policy::none())
        .no_proxy()
        .resolve_to_addrs(host, &addresses)
        .user_agent(concat!("jeroboam/", env!("CARGO_PKG_VERSION")))
        .build()
        .map_err(|error| Error(format!("failed to request manifest_url: {error}")))?;
    client.get(url.clone()).send().await.map_err(|error| request_failed(&error))
}

/// Whether an address may be contacted. This machine's own addresses must be allowed explicitly.
fn is_allowed(reach: &AddressPolicy, address: IpAddr) -> bool {
    let address = address.to_canonical();
    reach.allows(address) && (reach.allows_explicitly(address) || !is_local(address))
}

/// Whether an address belongs to this machine, in which case it is the source of the route to itself. No
/// packet is sent.
fn is_local(address: IpAddr) -> bool {
    let any =
        if address.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) };
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect((address, 9))?;
        socket.local_addr()
    });
    source.is_ok_and(|from| from.ip() == address)
}

async fn text(mut response: Response) -> Result<String, Error> {
    if !response.status().is_success() {
        return fail(format!("manifest_url returned HTTP {}", response.status().as_u16()));
    }
    let mut bytes = Vec::new();
    while let Some(part) = response.chunk().await.map_err(|error| request_failed(&error))? {
        bytes.extend_from_slice(&part);
        if bytes.len() > MANIFEST_MAX {
            return fail(format!("the file at manifest_url is longer than {MANIFEST_MAX} bytes"));
        }
    }
    let text = input::decode(&bytes)
        .map_err(|error| Error(format!("the file at manifest_url cannot be read: {error}")))?;
    let start = text.trim_start().get(..5).unwrap_or_default();
    if start.eq_ignore_ascii_case("<!doc") || start.eq_ignore_ascii_case("<html") {
        return fail("manifest_url leads to an HTML page; use the URL of the raw file");
    }
    Ok(text.into_owned())
}

/// Describes a failed request vaguely on purpose, because the user may be probing an internal network.
fn request_failed(error: &reqwest::Error) -> Error {
    let cause = if error.is_connect() { "the server cannot be reached" } else { "the connection was lost" };
    Error(format!("failed to download manifest_url: {cause}"))
}
