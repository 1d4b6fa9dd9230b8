//! Stands in for a bay's masters, because the test cloud's machines never boot.
//!
//! Floating IPs come from a loopback network, so they reach this host. HAProxy listens there with a certificate from the bay's CA and
//! requires a client certificate from the same CA, as the boot scripts would configure it. It forwards to the scripted Kubernetes or Docker
//! Engine.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use reqwest::Method;
use serde_json::{Value, json};

use crate::{
    Clock, Error, RandomSource,
    backend::{Backend, Journal, Script},
    process::{Program, run},
    rest::{Answer, ApiClient, Request},
};

/// Time limit for an OpenSSL command.
const COMMAND: Duration = Duration::from_secs(20);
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
    pub(super) async fn new(directory: &Path, addresses: Vec<String>, root: &'static str, rng: RandomSource) -> Result<Self, Error> {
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
        let (key, asked) = (self.file("engine.key"), self.file("engine.csr"));
        let names: Vec<String> = self.addresses.iter().map(|address| format!("IP:{address}")).collect();
        let names = format!("subjectAltName={}", names.join(","));
        let curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
        let subject = ["-subj", "/CN=engine", "-addext", &names, "-keyout", &key, "-out", &asked];
        run(Path::new("openssl"), &[&["req", "-new"][..], &curve, &subject].concat(), COMMAND).await?;

        let body = json!({"cluster_uuid": bay, "csr": read(&asked)?});
        let sign = Request { method: Method::POST, body: Some(body), ..Request::get("/v1/certificates") };
        let own = pem(client, &sign).await?;
        let authority = pem(client, &Request::get(format!("/v1/certificates/{bay}"))).await?;
        write(&self.file("engine.pem"), &format!("{own}\n{}", read(&key)?))?;
        write(&self.file("authority.pem"), &authority)?;
        let configuration = self.file("haproxy.cfg");
        write(&configuration, &self.configuration())?;
        let arguments = ["-db", "-f", &configuration].map(str::to_owned).to_vec();
        let mut program = Program::new("engine", Path::new("haproxy"), arguments, self.directory.join("haproxy.log"));
        program.start()?;
        self.program = Some(program);
        Ok(())
    }

    fn file(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    fn configuration(&self) -> String {
        let places: Vec<String> = self.addresses.iter().map(|address| format!("{address}:{PORT}")).collect();
        let (endpoint, root) = (self.backend.endpoint(), self.root);
        format!(
            "global\n    maxconn 200\n\
             defaults\n    mode http\n    timeout connect 5s\n    timeout client 15m\n    timeout server 15m\n\
             frontend engine\n    bind {} ssl crt {} ca-file {} verify required\n    http-request set-path {root}%[path]\n\
             \x20   default_backend api\n\
             backend api\n    server scripted {}\n",
            places.join(","),
            self.file("engine.pem"),
            self.file("authority.pem"),
            endpoint.trim_start_matches("tcp://"),
        )
    }
}

fn read(path: &str) -> Result<String, Error> {
    std::fs::read_to_string(path).map_err(Error::file("read", path))
}

fn write(path: &str, text: &str) -> Result<(), Error> {
    std::fs::write(path, text).map_err(Error::file("write", path))
}

/// Sends a request and returns the certificate in the response.
async fn pem(client: &ApiClient, request: &Request) -> Result<String, Error> {
    match client.send(request).await {
        Answer::Done(reply) => Ok(reply.body.get("pem").and_then(Value::as_str).unwrap_or_default().to_owned()),
        other => Err(Error::Setup(format!("{} {}: {other:?}", request.method, request.path))),
    }
}
