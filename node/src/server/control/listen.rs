//! The server side of the control socket.

use std::{fs::File, os::unix::fs::PermissionsExt as _, path::Path, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixStream},
    task::JoinSet,
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::{ControlHandler, MESSAGE_LIMIT, Reply, Request, SOCKET, client::socket_path};
use crate::{
    Error,
    server::backup::{self, Backups},
};

/// The timeout for reading a request, and for writing its response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of concurrent connections; further ones wait.
const MAX_CONCURRENT: usize = 8;

/// The listening control socket.
#[derive(Debug)]
pub struct ControlSocket {
    listener: UnixListener,
    // Kept open because the socket's path goes through this descriptor.
    directory: File,
}

impl ControlSocket {
    /// Listens in `directory`, replacing a stale socket; the directory's lock guarantees that no other member
    /// uses it.
    ///
    /// # Errors
    /// Fails if the socket cannot be created.
    pub fn open(directory: &Path) -> Result<Self, Error> {
        let failed = || Error::system(format!("control socket in {}", directory.display()));
        let directory = File::open(directory).map_err(failed())?;
        let path = socket_path(&directory);
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(failed()(error)),
            _ => {}
        }
        let listener = UnixListener::bind(&path).map_err(failed())?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).map_err(failed())?;
        Ok(Self { listener, directory })
    }

    /// Serves requests until `stop`, then aborts the open connections.
    pub(crate) async fn run(self, handler: Arc<ControlHandler>, backups: Backups, stop: CancellationToken) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                Some(ended) = connections.join_next() => {
                    if let Err(error) = ended {
                        tracing::warn!(%error, "control connection task failed");
                    }
                }
                accepted = self.listener.accept(), if connections.len() < MAX_CONCURRENT => match accepted {
                    Ok((stream, _)) => {
                        connections.spawn(serve_connection(stream, handler.clone(), backups.clone()));
                    }
                    Err(error) => {
                        tracing::warn!(%error, "failed to accept a control connection");
                        tokio::time::sleep(Duration::from_millis(200)).await;
                    }
                },
            }
        }
        connections.shutdown().await;
        if let Err(error) = std::fs::remove_file(socket_path(&self.directory)) {
            tracing::debug!(%error, file = SOCKET, "failed to remove the control socket");
        }
    }
}

async fn serve_connection(mut stream: UnixStream, handler: Arc<ControlHandler>, backups: Backups) {
    let mut text = Vec::new();
    let (read, mut write) = stream.split();
    match timeout(TIMEOUT, read.take(MESSAGE_LIMIT).read_to_end(&mut text)).await {
        Ok(Ok(_)) => {}
        _ => return,
    }
    let reply = match serde_json::from_slice(&text) {
        Ok(Request::Backup) => return backup::stream::send(&backups, stream).await,
        Ok(request) => handler.handle_request(request).await,
        Err(error) => Reply::Refused(format!(
            "this member does not understand the command; it may run another version: {error}"
        )),
    };
    let response = serde_json::to_vec(&reply)
        .unwrap_or_else(|_| b"{\"refused\":\"failed to encode the response\"}".to_vec());
    if let Ok(Err(error)) = timeout(TIMEOUT, write.write_all(&response)).await {
        tracing::debug!(%error, "failed to send a control response");
    }
}
