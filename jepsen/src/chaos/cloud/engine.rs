//! Stands in for a bay's masters, because the test cloud's machines never boot.
//!
//! Floating IPs come from a loopback network, so they reach this host. HAProxy listens there with a
//! certificate from the bay's CA and requires a client certificate from the same CA, as the boot scripts
//! would configure it. It forwards to the scripted Kubernetes or Docker Engine.

use std::path::{Path, PathBuf};

use crate::{
    Clock, Error, RandomSource,
    backend::{Backend, Journal, Script},
    chaos::authorities::signing_request,
    files::{read, write},
    process::Program,
    rest::{ApiClient, Request, cluster::text},
};

/// The masters' API port.
pub(super) const PORT: u16 = 6443;
/// The path prefix of each engine in the scripted backend.
pub(super) const KUBERNETES: &str = "/kubernetes";
pub(super) const DOCKER: &str = "";

/// One engine for one bay at a time.
#[derive(Debug)]
pub(super) struct Engine {
    backend: Backend,
    addresses: Vec<String>,
    root: &'static str,
    directory: PathBuf,
    program: Option<Program>,
}

impl Engine {
    /// Prepares a stand-in that does not listen yet. `addresses` are those that masters may get.
    pub(super) async fn new(
        directory: &Path,
        addresses: Vec<String>,
        root: &'static str,
        rng: RandomSource,
    ) -> Result<Self, Error> {
        let directory = directory.join("engine");
        std::fs::create_dir_all(&directory).map_err(Error::file("create", &directory))?;
        let backend = Backend::start(Clock::start(), rng, Script::default(), Journal::of_changes()).await?;
        Ok(Self { backend, addresses, root, directory, program: None })
    }

    /// Starts serving this bay, replacing any previous one.
    pub(super) async fn stand_in(&mut self, client: &ApiClient, bay: &str) -> Result<(), Error> {
        if let Some(mut former) = self.program.take() {
            former.kill().await?;
        }
        let names: Vec<String> = self.addresses.iter().map(|address| format!("IP:{address}")).collect();
        let key = self.directory.join("engine.key");
        let names = format!("subjectAltName={}", names.join(","));
        let signed = client
            .must(&signing_request(&key, bay, &["-subj", "/CN=engine", "-addext", &names]).await?)
            .await?;
        let authority = client.must(&Request::get(format!("/v1/certificates/{bay}"))).await?;
        let own =
            write(&self.directory.join("engine.pem"), &format!("{}\n{}", text(&signed, "pem"), read(&key)?))?;
        let authority = write(&self.directory.join("authority.pem"), text(&authority, "pem"))?;
        let configuration =
            write(&self.directory.join("haproxy.cfg"), &self.configuration(&own, &authority))?;
        let arguments = ["-db", "-f", &configuration].map(str::to_owned).to_vec();
        let mut program =
            Program::new("engine", Path::new("haproxy"), arguments, self.directory.join("haproxy.log"));
        program.start()?;
        self.program = Some(program);
        Ok(())
    }

    fn configuration(&self, own: &str, authority: &str) -> String {
        let places: Vec<String> = self.addresses.iter().map(|address| format!("{address}:{PORT}")).collect();
        let endpoint = self.backend.endpoint();
        let root = self.root;
        format!(
            "global\n    maxconn 200\ndefaults\n    mode http\n    timeout connect 5s\n    timeout client \
             15m\n    timeout server 15m\nfrontend engine\n    bind {} ssl crt {own} ca-file {authority} \
             verify required\n    http-request set-path {root}%[path]\n\x20   default_backend api\nbackend \
             api\n    server scripted {}\n",
            places.join(","),
            endpoint.trim_start_matches("tcp://"),
        )
    }
}
