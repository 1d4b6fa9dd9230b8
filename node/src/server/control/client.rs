//! The client side of the control socket.

use std::{
    io::{ErrorKind, Read as _, Write as _},
    os::{fd::AsRawFd as _, unix::net::UnixStream},
    path::{Path, PathBuf},
    time::Duration,
};

use serde::de::DeserializeOwned;

use super::{MESSAGE_LIMIT, Reply, Request, SOCKET};
use crate::Error;

/// The response timeout. A snapshot of a large state can take minutes.
pub(super) const TIMEOUT: Duration = Duration::from_secs(300);

/// Sends a request to the member that runs on `directory`.
///
/// # Errors
/// Fails if no member runs there, or it rejects the request.
pub fn call<A: DeserializeOwned>(directory: &Path, request: &Request) -> Result<A, Error> {
    decode_reply(&exchange(directory, request)?)
}

/// Decodes a [`Reply`].
pub(crate) fn decode_reply<A: DeserializeOwned>(response: &[u8]) -> Result<A, Error> {
    let undecodable = |error: serde_json::Error| {
        Error::Unreachable(format!("failed to decode the member's response: {error}"))
    };
    match serde_json::from_slice(response).map_err(undecodable)? {
        Reply::Done(value) => serde_json::from_value(value).map_err(undecodable),
        Reply::Refused(reason) => Err(Error::Refused(reason)),
    }
}

/// Sends a request, and returns the connection from which to read the response.
pub(crate) fn send(directory: &Path, request: &Request) -> Result<UnixStream, Error> {
    let opened = std::fs::File::open(directory)
        .map_err(Error::system(format!("data directory {}", directory.display())))?;
    let mut stream = UnixStream::connect(socket_path(&opened)).map_err(|error| match error.kind() {
        ErrorKind::NotFound | ErrorKind::ConnectionRefused => Error::Unreachable(format!(
            "no member is running on {}; start it, or check --data-dir",
            directory.display()
        )),
        _ => Error::system(format!("control socket in {}", directory.display()))(error),
    })?;
    let broken = || Error::system("control socket");
    let text = serde_json::to_vec(request).map_err(|error| broken()(error.into()))?;
    stream.set_read_timeout(Some(TIMEOUT)).map_err(broken())?;
    stream.write_all(&text).and_then(|()| stream.shutdown(std::net::Shutdown::Write)).map_err(broken())?;
    Ok(stream)
}

fn exchange(directory: &Path, request: &Request) -> Result<Vec<u8>, Error> {
    let mut response = Vec::new();
    send(directory, request)?
        .take(MESSAGE_LIMIT)
        .read_to_end(&mut response)
        .map_err(Error::system("control socket"))?;
    if response.is_empty() {
        return Err(Error::Unreachable("the member stopped before it responded".to_owned()));
    }
    Ok(response)
}

/// Returns the socket's path through the open directory's descriptor, because a socket path is limited to 107
/// bytes.
pub(super) fn socket_path(directory: &std::fs::File) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}/{SOCKET}", directory.as_raw_fd()))
}

/// Whether a member runs in this data directory, or has been killed there.
pub(crate) fn has_socket(directory: &Path) -> bool {
    directory.join(SOCKET).exists()
}
