//! Bringing a manifest from where it is kept.
//!
//! The other side is whoever a user names, so it decides nothing: the whole takes [`WHOLE`] at most, the text is [`MANIFEST_MAX`] long, there
//! are [`HOPS`] redirects. The name of each hop is resolved once, every address that it has must be within reach, and the connection goes to
//! just those: a name that changes its mind between the look and the call leads nowhere else. No proxy of the environment is asked, and
//! nothing that is ours is sent along.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use model::workload::MANIFEST_MAX;
use reqwest::{Client, Response, Url, header, redirect::Policy};
use tokio::{net::lookup_host, time::timeout};

use crate::{Error, reach::Reach, wrong};

/// From the first look-up to the last byte.
const WHOLE: Duration = Duration::from_secs(10);
/// Until there is a connection.
const CONNECT: Duration = Duration::from_secs(3);
/// Redirects that are followed.
const HOPS: usize = 3;
/// Addresses of one name that are looked at.
const ADDRESSES: usize = 32;

/// The text behind a URL.
///
/// # Errors
/// It is no URL of HTTP, leads where nobody is sent, does not answer, or answers something else than a text of that size.
pub async fn fetch(url: &str, reach: &Reach) -> Result<String, Error> {
    match timeout(WHOLE, follow(url, reach)).await {
        Ok(text) => text,
        Err(_) => wrong(format!("manifest_url did not answer within {} s", WHOLE.as_secs())),
    }
}

async fn follow(url: &str, reach: &Reach) -> Result<String, Error> {
    let Ok(mut url) = Url::parse(url) else { return wrong("manifest_url is no URL") };
    for _ in 0..=HOPS {
        let answer = ask(&url, reach).await?;
        if !answer.status().is_redirection() {
            return text(answer).await;
        }
        let next = answer.headers().get(header::LOCATION).and_then(|next| next.to_str().ok()).map(|next| url.join(next));
        let Some(Ok(next)) = next else { return wrong("manifest_url redirects to nowhere") };
        url = next;
    }
    wrong(format!("manifest_url redirects more than {HOPS} times"))
}

/// One request, to addresses that were looked at before.
async fn ask(url: &Url, reach: &Reach) -> Result<Response, Error> {
    if !matches!(url.scheme(), "http" | "https") {
        return wrong("manifest_url must begin with http:// or https://");
    }
    let (Some(host), Some(port)) = (url.host_str(), url.port_or_known_default()) else { return wrong("manifest_url names no host") };
    let name = host.trim_matches(['[', ']']);
    let found = lookup_host((name, port)).await.map_err(|_| Error("the host of manifest_url cannot be found".to_owned()))?;
    let addresses: Vec<SocketAddr> = found.take(ADDRESSES).collect();
    if addresses.is_empty() || !addresses.iter().all(|address| within(reach, address.ip())) {
        return wrong("manifest_url leads to an address that this service does not speak to");
    }
    let client = Client::builder()
        .connect_timeout(CONNECT)
        .timeout(WHOLE)
        .redirect(Policy::none())
        .no_proxy()
        .resolve_to_addrs(host, &addresses)
        .user_agent(concat!("jeroboam/", env!("CARGO_PKG_VERSION")))
        .build()
        .map_err(|error| Error(format!("manifest_url cannot be asked: {error}")))?;
    client.get(url.clone()).send().await.map_err(|error| silent(&error))
}

/// Whether a member may be sent to an address; to one that its own machine has only if that very one is allowed.
fn within(reach: &Reach, address: IpAddr) -> bool {
    let address = address.to_canonical();
    reach.allows(address) && (reach.names(address) || !is_here(address))
}

/// Whether this machine has an address: then the way there begins at it, too. Nothing is sent to find that out.
fn is_here(address: IpAddr) -> bool {
    let any = if address.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) };
    let way = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect((address, 9))?;
        socket.local_addr()
    });
    way.is_ok_and(|from| from.ip() == address)
}

async fn text(mut answer: Response) -> Result<String, Error> {
    if !answer.status().is_success() {
        return wrong(format!("manifest_url answered {}", answer.status().as_u16()));
    }
    let mut bytes = Vec::new();
    while let Some(part) = answer.chunk().await.map_err(|error| silent(&error))? {
        bytes.extend_from_slice(&part);
        if bytes.len() > MANIFEST_MAX {
            return wrong(format!("what manifest_url leads to is longer than {MANIFEST_MAX} bytes"));
        }
    }
    let text = input::decode(&bytes).map_err(|error| Error(format!("the file at manifest_url cannot be read: {error}")))?;
    let start = text.trim_start().get(..5).unwrap_or_default();
    if start.eq_ignore_ascii_case("<!doc") || start.eq_ignore_ascii_case("<html") {
        return wrong("manifest_url leads to an HTML page; use the URL of the raw file");
    }
    Ok(text.into_owned())
}

/// Why there was no answer: in few words, because who asks may be feeling his way along somebody else's network.
fn silent(error: &reqwest::Error) -> Error {
    let words = if error.is_connect() { "cannot be reached" } else { "broke off" };
    Error(format!("what manifest_url leads to {words}"))
}
