//! Keystone with an empty SQLite database.

use anyhow::{Result, ensure};

use super::release::{self, Release};
use crate::{
    command::Variables,
    daemon::{self, Daemon},
    files::{self, cache, checkout},
    install,
    python::Python,
    wait::Cleanup,
};

/// Every user's password, in all services.
pub(crate) const PASSWORD: &str = "only-for-tests";

#[derive(Clone)]
pub(crate) struct Keystone {
    pub run: String,
    pub port: u16,
    pub release: Release,
}

pub(crate) fn install(release: Release) -> Result<String> {
    install::debian(&["curl"])?;
    match release {
        Release::Current => Python::Current.venv("keystone/venv-30.0.0", &["keystone==30.0.0", "waitress"]),
        Release::Older => release::install_older(),
    }
}

impl Keystone {
    /// The one that most tests share.
    pub(crate) fn shared() -> Result<Self> {
        let port = files::port_variable("JEROBOAM_KEYSTONE_PORT", 15035)?;
        Ok(Self { run: cache("keystone/run"), port, release: Release::Current })
    }

    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}/v3", self.port)
    }

    pub(crate) fn variables(&self) -> Variables {
        vec![("JEROBOAM_TEST_KEYSTONE", self.url()), ("JEROBOAM_TEST_KEYSTONE_PASSWORD", PASSWORD.to_owned())]
    }

    pub(crate) fn config(&self) -> String {
        format!("{}/keystone.conf", self.run)
    }

    fn daemon(&self) -> Daemon {
        Daemon::new(&self.run, "server")
    }

    pub(crate) fn runs(&self) -> bool {
        self.daemon().runs()
    }

    pub(crate) fn up(&self) -> Result<Cleanup<'static>> {
        if self.runs() {
            return Ok(Cleanup::default());
        }
        let venv = install(self.release)?;
        let run = &self.run;
        let url = self.url();
        let this = self.clone();
        ensure!(
            daemon::responds(&url).is_err(),
            "another server responds at {url}; stop it, or set JEROBOAM_KEYSTONE_PORT"
        );
        let cleanup = Cleanup::new(move || this.daemon().stop());
        files::clear(run)?;
        files::create_directories(run, &["tokens", "credentials"])?;
        let config = self.config();
        files::write(&config, files::template("keystone.conf", &[("run", run)])?)?;
        let user = cmd!("id -un").read()?;
        let group = cmd!("id -gn").read()?;
        let manage = || cmd!("{venv}/bin/keystone-manage --config-file {config}");
        manage().args(["db_sync"]).quietly()?;
        for keys in ["fernet_setup", "credential_setup"] {
            manage().args([keys, "--keystone-user", &user, "--keystone-group", &group]).quietly()?;
        }
        // The other services look for the internal address.
        let options =
            [("password", PASSWORD), ("region-id", "here"), ("public-url", &url), ("internal-url", &url)];
        manage()
            .args(["bootstrap"])
            .args(options.map(|(name, value)| format!("--bootstrap-{name}={value}")))
            .quietly()?;
        self.serve()?;
        Ok(cleanup)
    }

    fn serve(&self) -> Result<()> {
        let venv = install(self.release)?;
        let wsgi = checkout("scripts/openstack/wsgi.py");
        let application = match self.release {
            Release::Current => "keystone.wsgi.api:application",
            Release::Older => "keystone.server.wsgi:initialize_public_application()",
        };
        let port = self.port.to_string();
        // One request at a time, because SQLite locks out a second writer.
        let server = cmd!("{venv}/bin/python -W ignore {wsgi} {application} {port}")
            .env("WSGI_THREADS", "1")
            .env("OS_KEYSTONE_CONFIG_DIR", &self.run)
            .env("OS_KEYSTONE_CONFIG_FILES", &self.config());
        self.daemon().start(server)?.wait_for_http(&self.url())
    }

    /// Keeps the data, and makes a change while the server is stopped.
    pub(crate) fn restart(&self, change: impl FnOnce() -> Result<()>) -> Result<()> {
        self.daemon().stop()?;
        let changed = change();
        self.serve().and(changed)
    }

    pub(crate) fn down(&self) -> Result<()> {
        self.daemon().stop()?;
        files::remove(&self.run)
    }
}
