//! A small real OpenStack, in about 2.5 GiB of memory.
//!
//! MariaDB and RabbitMQ are Debian's, and the services PyPI's. Nothing is behind them: Neutron binds every
//! port, and Cinder and Nova use their own fake drivers, unless a [`Profile`] replaces those. The empty
//! databases of the first start are kept for later ones.

mod catalog;

use std::net::TcpStream;

use anyhow::{Context, Result, ensure};
pub(crate) use catalog::Process;
use catalog::{DATABASES, MARIA, PACKAGES, PORTS, PROCESSES, RABBIT, SCHEMA, SERVICE_TYPES};

use super::{
    keystone::{self, Keystone, PASSWORD},
    release::{self, Release},
};
use crate::{
    command::{Command, Variables},
    daemon::Daemon,
    files::{self, cache, checkout},
    install,
    python::Python,
    wait::{self, Cleanup},
};

pub(crate) const USUAL: &[&str] = &["neutron", "cinder", "heat", "glance", "nova"];
const VENV: &str = "openstack/venv-1";

/// The differences of the test cloud.
#[derive(Clone, Default)]
pub(crate) struct Profile {
    /// Directories of `xtask/templates` whose files are appended to the configuration. The last value of an
    /// option wins.
    pub templates: Vec<&'static str>,
    /// Replace the usual ones of their names, or start before the others of their service. An empty command
    /// line starts nothing. The last of a name wins.
    pub processes: Vec<Process>,
    pub variables: Variables,
}

#[derive(Clone)]
pub(crate) struct OpenStack {
    pub run: String,
    pub first_port: u16,
    pub keystone: Keystone,
    pub profile: Profile,
}

/// Returns the virtual environment.
pub(crate) fn install(release: Release) -> Result<String> {
    install::debian(&["mariadb-server-core", "mariadb-client-core", "rabbitmq-server", "openssl"])?;
    keystone::install(release)?;
    match release {
        Release::Current => Python::Current.venv(VENV, PACKAGES),
        Release::Older => release::install_older(),
    }
}

/// Adds Magnum to the virtual environment, which it returns.
pub(crate) fn install_magnum() -> Result<String> {
    let venv = install(Release::Current)?;
    if !files::exists(&format!("{venv}/bin/magnum-db-manage")) {
        cmd!("{venv}/bin/pip install -q --disable-pip-version-check magnum==23.0.0").quietly()?;
    }
    Ok(venv)
}

impl OpenStack {
    /// The one on loopback.
    pub(crate) fn shared() -> Result<Self> {
        let first_port = files::port_variable("JEROBOAM_OPENSTACK_PORT", 15510)?;
        Ok(Self {
            run: cache("openstack/run"),
            first_port,
            keystone: Keystone::shared()?,
            profile: Profile::default(),
        })
    }

    /// The other services have Keystone's release.
    fn is_older(&self) -> bool {
        self.keystone.release == Release::Older
    }

    fn venv(&self) -> String {
        cache(if self.is_older() { release::OLDER_VENV } else { VENV })
    }

    pub(crate) fn port(&self, name: &str) -> Option<u16> {
        (self.first_port..).zip(PORTS).find(|(_, known)| *known == name).map(|(port, _)| port)
    }

    pub(crate) fn daemon(&self, name: &str) -> Daemon {
        Daemon::new(&format!("{}/log", self.run), name)
    }

    pub(crate) fn variables(&self) -> Variables {
        let mut variables = self.keystone.variables();
        variables.extend([
            ("JEROBOAM_TEST_OPENSTACK", self.keystone.url()),
            ("JEROBOAM_TEST_OPENSTACK_PASSWORD", PASSWORD.to_owned()),
        ]);
        let magnum = self.daemon("magnum").pid().zip(self.port("magnum"));
        variables
            .extend(magnum.map(|(pid, port)| ("JEROBOAM_TEST_MAGNUM", format!("{pid}@127.0.0.1:{port}"))));
        variables
    }

    fn placeholder(&self, name: &str) -> Option<String> {
        let url = self.keystone.url();
        let login = |user: &str| {
            let project = "project_name = service\nuser_domain_name = Default\nproject_domain_name = Default";
            format!(
                "auth_url = {url}\nauth_type = password\nusername = {user}\npassword = \
                 {PASSWORD}\n{project}\nregion_name = here"
            )
        };
        Some(match name.split_once(':').unwrap_or((name, "")) {
            ("run", "") => self.run.clone(),
            ("etc", "") => format!("{}/etc", self.run),
            ("venv", "") => self.venv(),
            ("bin", "") => format!("{}/bin", self.venv()),
            ("helpers", "") => checkout("scripts/openstack"),
            ("user", "") => cmd!("id -un").read().ok()?,
            ("password", "") => PASSWORD.to_owned(),
            ("keystone", "") => url.trim_end_matches("/v3").to_owned(),
            ("broker", "") => format!("rabbit://guest:guest@127.0.0.1:{}/", self.port("rabbit")?),
            ("port", service) => self.port(service)?.to_string(),
            ("database", name) => {
                format!("mysql+pymysql://cloud:{PASSWORD}@127.0.0.1:{}/{name}", self.port("maria")?)
            }
            ("login", user) => login(user),
            ("authtoken", user) => {
                let (_, kind) = SERVICE_TYPES.iter().find(|(known, _)| *known == user)?;
                format!(
                    "[keystone_authtoken]\nwww_authenticate_uri = {url}\nservice_token_roles_required = \
                     true\nservice_type = {kind}\n{}",
                    login(user)
                )
            }
            ("variable", name) => self.profile.variables.iter().find(|(known, _)| *known == name)?.1.clone(),
            ("include", name) => files::template(name, &[]).ok()?,
            _ => return None,
        })
    }

    pub(crate) fn command(&self, line: &str) -> Result<Command> {
        let words = line
            .split_whitespace()
            .map(|word| files::render(word, &|name| self.placeholder(name)))
            .collect::<Result<Vec<_>>>()?;
        let command = cmd!("env {words...}").directory(&self.run).env("PYTHONWARNINGS", "ignore");
        Ok(command.envs(&self.keystone.variables()).envs(&self.profile.variables))
    }

    /// Starts what these services lack. `magnum` gets 1,000 templates, unless `magnum-conductor` comes with
    /// it.
    pub(crate) fn up(&self, services: &[&str]) -> Result<Cleanup<'static>> {
        for name in services {
            ensure!(PROCESSES.iter().any(|(service, ..)| service == name), "there is no service {name}");
        }
        install(self.keystone.release)?;
        let mut cleanup = Cleanup::default();
        if !self.daemon("maria").runs() {
            self.down()?;
            let this = self.clone();
            cleanup = Cleanup::new(move || this.stop());
            self.configure()?;
        }
        if !self.keystone.runs() {
            files::write(&format!("{}/keystone-is-ours", self.run), "")?;
            self.keystone.up()?.cancel();
        }
        let named = PORTS
            .into_iter()
            .filter(|name| services.contains(if *name == "placement" { &"nova" } else { name }));
        let catalog: Vec<_> = named.map(|name| format!("{name}=${{port:{name}}}")).collect();
        let seed = |part: &str| {
            self.command(&format!("${{bin}}/python ${{helpers}}/seed.py {part} {}", catalog.join(" ")))?
                .quietly()
        };
        seed("people")?;
        self.start_database()?;
        self.start_broker()?;
        services.iter().try_for_each(|service| self.start(service, services))?;
        seed("things")?;
        say!("openstack: {} at {}", services.join(" "), self.keystone.url());
        Ok(cleanup)
    }

    fn configure(&self) -> Result<()> {
        let etc = format!("{}/etc", self.run);
        let venv = self.venv();
        let state = [
            "neutron",
            "cinder",
            "heat",
            "octavia",
            "nova/instances",
            "nova-second/instances",
            "nova-b",
            "nova-c",
            "nova-libvirt",
            "nova-ironic",
            "ironic",
            "glance/images",
            "glance/tasks",
            "glance/staging",
        ];
        files::create_directories(&format!("{}/state", self.run), &state)?;
        for set in ["openstack"].iter().chain(&self.profile.templates) {
            let source = checkout(&format!("xtask/templates/{set}"));
            for template in files::list(&source).iter().flat_map(|service| files::list(service)) {
                let path = format!("{etc}{}", template.trim_start_matches(&source));
                let text = files::render(&files::read(&template)?, &|name| self.placeholder(name))
                    .context(template)?;
                files::write(&path, files::read(&path).unwrap_or_default() + &text)?;
            }
        }
        files::copy(&format!("{venv}/etc/nova/api-paste.ini"), &format!("{etc}/nova/"))?;
        if !self.is_older() {
            files::link(".", &format!("{etc}/barbican/.barbican"))?;
            // As installed, Barbican asks for no token.
            let paste = cmd!(
                "sed '/^\\[composite:main\\]/,/^\\[/s#^/v1:.*#/v1: barbican-api-keystone#'
             {venv}/etc/barbican/barbican-api-paste.ini"
            )
            .read()?;
            files::write(&format!("{etc}/barbican/paste.ini"), paste)?;
        }
        cmd!(
            "openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=tests
             -keyout {etc}/octavia/ca.key -out {etc}/octavia/ca.pem"
        )
        .quietly()
    }

    fn sql(&self, statements: &str) -> Result<String> {
        self.command("mariadb --no-defaults -uroot -N -S ${run}/maria.sock")?.input(statements).read()
    }

    fn create_database(&self, name: &str) -> Result<()> {
        let grant = format!("grant all on {name}.* to 'cloud'@'127.0.0.1' identified by '{PASSWORD}';");
        self.sql(&format!("create database if not exists {name} character set utf8mb3; {grant}")).map(drop)
    }

    fn start_database(&self) -> Result<()> {
        let maria = self.daemon("maria");
        let run = &self.run;
        let version = if self.is_older() { "2024.1" } else { "1" };
        let schema = cache(&format!("openstack/schema-{version}-{}.tar", self.first_port));
        let start = || maria.start(self.command(MARIA)?)?.wait(60, || self.sql("select 1").map(drop));
        if !files::exists(&schema) {
            say!("creating the databases (a minute or two)");
            let create = "mariadb-install-db --no-defaults --user=${user} --datadir=${run}/maria \
                          --auth-root-authentication-method=normal";
            self.command(create)?.args(["--skip-test-db"]).quietly()?;
            start()?;
            DATABASES.iter().try_for_each(|name| self.create_database(name))?;
            let mut lines = SCHEMA.iter().filter(|line| !(self.is_older() && line.contains("/heat-manage ")));
            lines.try_for_each(|line| self.command(line)?.quietly())?;
            maria.stop()?;
            cmd!("tar -C {run} -cf {schema}.new maria").quietly()?;
            files::rename(&format!("{schema}.new"), &schema)?;
        } else if !maria.runs() {
            cmd!("tar -C {run} -xf {schema}").quietly()?;
        }
        start()
    }

    fn start_broker(&self) -> Result<()> {
        let listens = |name: &str| {
            Ok(TcpStream::connect(("127.0.0.1", self.port(name).context("no port")?)).map(drop)?)
        };
        let server = files::list("/usr/lib/rabbitmq/lib").pop().context("RabbitMQ is not installed")?
            + "/sbin/rabbitmq-server";
        files::create_directories(&self.run, &["rabbit/data", "rabbit/log"])?;
        files::write(&format!("{}/rabbit/plugins", self.run), "[].\n")?;
        // Erlang would start an epmd too late, and leave it running.
        self.daemon("epmd").start(self.command(RABBIT)?.args(["epmd"]))?.wait(30, || listens("epmd"))?;
        let rabbit = self.command(RABBIT)?.args([
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-kernel inet_dist_use_interface {127,0,0,1}",
            &server,
        ]);
        self.daemon("rabbit").start(rabbit)?.wait(300, || listens("rabbit"))
    }

    fn start(&self, service: &str, all: &[&str]) -> Result<()> {
        match service {
            _ if self.daemon(service).runs() => {}
            "barbican" => {
                self.command("HOME=${etc}/barbican ${bin}/barbican-manage db upgrade")?.quietly()?
            }
            "magnum" => self.prepare_magnum(!all.contains(&"magnum-conductor"))?,
            _ => {}
        }
        let own = &self.profile.processes;
        let added = own.iter().filter(|(_, name, _)| PROCESSES.iter().all(|usual| usual.1 != *name));
        let chosen = added
            .chain(PROCESSES)
            .map(|process| own.iter().rfind(|(_, name, _)| *name == process.1).unwrap_or(process));
        for (_, name, line) in chosen.filter(|process| process.0 == service && !process.2.is_empty()) {
            let daemon = self.daemon(name);
            daemon.start(self.command(line)?)?;
            self.port(name)
                .map_or(Ok(()), |port| daemon.wait_for_http(&format!("http://127.0.0.1:{port}/")))?;
        }
        if service == "nova" {
            // Servers are placed only on hosts that the cell knows.
            wait::until("Nova has a host", 600, || {
                let known = || {
                    Ok::<_, anyhow::Error>(self.sql("select count(*) from nova_api.host_mappings")? != "0")
                };
                if !known()? {
                    self.command(
                        "${bin}/nova-manage --config-file ${etc}/nova/nova.conf cell_v2 discover_hosts",
                    )?
                    .quietly()?;
                }
                ensure!(known()?, "see {}/log/nova-compute.log", self.run);
                Ok(())
            })?;
        }
        Ok(())
    }

    fn prepare_magnum(&self, with_templates: bool) -> Result<()> {
        install_magnum()?;
        self.create_database("magnum")?;
        self.command("${bin}/magnum-db-manage --config-file ${etc}/magnum/magnum.conf upgrade")?.quietly()?;
        let fill = self.command(
            "${bin}/python ${helpers}/magnum_templates.py --config-file ${etc}/magnum/magnum.conf",
        )?;
        if with_templates { fill.quietly() } else { Ok(()) }
    }

    /// Keeps the logs. The data is thrown away, so nothing needs a graceful end.
    fn stop(&self) -> Result<()> {
        Daemon::all(&format!("{}/log", self.run)).iter().try_for_each(Daemon::kill)?;
        let marker = format!("{}/keystone-is-ours", self.run);
        if files::exists(&marker) {
            self.keystone.down().and_then(|()| files::remove(&marker))
        } else {
            Ok(())
        }
    }

    pub(crate) fn down(&self) -> Result<()> {
        self.stop()?;
        files::remove(&self.run)
    }
}
