//! Runs the boot scripts for host programs: a master and a worker boot, report to their cloud, work, and get
//! another CA.
//!
//! A node is a container with its own systemd and this host's programs, on a network that leads only to the
//! host. `scripts/boot` has stand-ins for the few programs that cannot be real there.

mod kubernetes;
mod swarm;

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::selection;
use crate::{
    command::Command,
    files::{self, checkout},
    services::{
        docker::{self, docker},
        kubernetes::pki,
    },
    wait::{self, Cleanup},
};

const ROLES: [&str; 2] = ["master", "minion"];
const PATH: &str = "/machine/stand-ins:/opt/kubernetes:/usr/local/bin:/usr/sbin:/usr/bin";

/// The differences between the COEs.
struct Coe {
    name: &'static str,
    api_port: &'static str,
    /// The boot scripts before that of the node's role, `LAST-ROLE.sh`.
    scripts: &'static [&'static str],
    /// Completes the image's root directory, and returns further options of `docker run`.
    furnish: fn(&Nodes, &str) -> Result<Vec<String>>,
    check: fn(&Nodes) -> Result<()>,
}

struct Nodes {
    /// Of the image and the network, and the prefix of the containers.
    name: String,
    /// The first three bytes of the network's addresses.
    range: String,
    /// Nodes see this as `/machine`.
    work: String,
}

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let wanted = selection(arguments, &["swarm-mode", "kubernetes"])?;
    [swarm::COE, kubernetes::COE].iter().filter(|coe| wanted.contains(&coe.name)).try_for_each(boot)
}

fn boot(coe: &Coe) -> Result<()> {
    let (_directory, work) = files::temporary()?;
    let id = std::process::id();
    let nodes = Nodes { name: format!("jeroboam-boot-{id}"), range: format!("10.87.{}", id % 250), work };
    let Nodes { name, range, work } = &nodes;
    let _nodes = Cleanup::new(|| {
        for command in [
            docker!("rm -fv {name}-master {name}-minion"),
            docker!("network rm {name}"),
            docker!("rmi {name}"),
        ] {
            command.succeeds();
        }
        Ok(())
    });
    files::set_mode(work, 0o755)?;
    let options = nodes.build_image(coe)?;
    docker!("network create --internal --subnet {range}.0/24 --gateway {range}.1 {name}").quietly()?;
    for ca in ["old", "new"] {
        // All CAs of a cluster have the same name.
        pki::create_ca(&format!("{work}/{ca}"), "/CN=boot")?;
        pki::issue(
            &format!("{work}/{ca}"),
            &format!("{work}/{ca}-client"),
            "/O=system:masters/CN=client",
            "",
        )?;
    }
    nodes.set_metadata(&json!({}))?;
    let listener = TcpListener::bind(format!("{range}.1:0"))?;
    let signals = work.clone();
    let cloud = format!("http://{}", listener.local_addr()?);
    std::thread::spawn(move || {
        listener.incoming().flatten().for_each(|stream| drop(receive(&stream, &signals)))
    });
    let checked = ROLES
        .iter()
        .try_for_each(|role| nodes.start(coe, role, &cloud, &options))
        .and_then(|()| nodes.await_signals("signal"));
    checked.and_then(|()| (coe.check)(&nodes)).inspect_err(|_| {
        ROLES.iter().for_each(|role| drop(nodes.on(role, &["bash", "-c", "tail -n 8 /var/log/*.log"]).run()));
    })?;
    say!("boot: PASS ({})", coe.name);
    Ok(())
}

/// In Heat's place: writes a node's signal into a file that is named after the URL.
fn receive(mut stream: &TcpStream, directory: &str) -> Result<()> {
    stream.set_read_timeout(Some(std::time::Duration::from_secs(10)))?;
    let mut reader = BufReader::new(stream.take(1 << 20));
    let head: Vec<_> =
        reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head
        .iter()
        .find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok())
        .context("no length")?;
    let body = std::io::read_to_string(reader.take(length))?;
    let path = head.first().and_then(|line| line.split(' ').nth(1)).context("no path")?;
    files::write(&format!("{directory}/signal{}", path.replace('/', "-")), body)?;
    Ok(stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n")?)
}

impl Nodes {
    fn address(&self, role: &str) -> String {
        format!("{}.{}", self.range, if role == "master" { 10 } else { 11 })
    }

    fn on(&self, role: &str, words: &[&str]) -> Command {
        let name = &self.name;
        docker!("exec {name}-{role} {words...}")
    }

    /// A request to the API of a node, by a client of one CA that trusts one CA.
    fn curl(&self, client: &str, trusted: &str) -> Command {
        let work = &self.work;
        cmd!(
            "curl -sS --fail-with-body -m 10 --noproxy * --cacert {work}/{trusted}.crt
             --cert {work}/{client}-client.crt --key {work}/{client}-client.key"
        )
    }

    /// A system without programs, and with only its engine's units. Each service writes a file in /var/log.
    fn build_image(&self, coe: &Coe) -> Result<Vec<String>> {
        let root = format!("{}/root", self.work);
        let work = &self.work;
        let units = format!("{root}/etc/systemd/system");
        files::create_directories(
            &root,
            &[
                "etc/modules-load.d",
                "etc/sysctl.d",
                "var/lib",
                "var/log",
                "root",
                "run",
                "tmp",
                "proc",
                "sys",
                "dev",
                "usr",
            ],
        )?;
        let links = ["bin", "sbin", "lib", "lib64"].map(|name| (format!("usr/{name}"), name));
        for (original, path) in links
            .into_iter()
            .chain([("/run".to_owned(), "var/run"), ("/usr/lib/os-release".to_owned(), "etc/os-release")])
        {
            files::link(&original, &format!("{root}/{path}"))?;
        }
        files::write(&format!("{root}/etc/passwd"), "root:x:0:0:root:/root:/bin/bash\n")?;
        files::write(&format!("{root}/etc/group"), "root:x:0:\ndocker:x:999:\n")?;
        ["sysinit", "basic", "multi-user"]
            .iter()
            .try_for_each(|name| files::write(&format!("{units}/{name}.target"), "[Unit]\n"))?;
        files::write(
            &format!("{units}/service.d/machine.conf"),
            format!("[Service]\nStandardOutput=append:/var/log/%N.log\nEnvironment=PATH={PATH}\n"),
        )?;
        files::copy("/lib/systemd/system/containerd.service", &format!("{units}/"))?;
        for name in ["curl", "hostnamectl", "kube-proxy", "modprobe"] {
            files::copy("scripts/boot/stand-in", &format!("{work}/stand-ins/{name}"))?;
        }
        files::copy("scripts/boot/flanneld", &format!("{work}/stand-ins/"))?;
        files::copy("drivers/boot/src/confine.sh", &format!("{work}/"))?;
        let options = (coe.furnish)(self, &root)?;
        docker::import(&root, &self.name, &[&format!("ENV PATH={PATH}")])?;
        Ok(options)
    }

    /// Starts a node, and runs its user data as cloud-init would.
    fn start(&self, coe: &Coe, role: &str, cloud: &str, options: &[String]) -> Result<()> {
        let Self { name, work, .. } = self;
        let address = self.address(role);
        let master = self.address("master");
        let own = format!("{}-{role}", coe.scripts.last().context("no script")?);
        let script = coe
            .scripts
            .iter()
            .chain([&own.as_str()])
            .map(|name| files::read(&format!("drivers/boot/src/{name}.sh")))
            .collect::<Result<String>>()?;
        let certificate = files::read(&format!("{work}/old.crt"))?;
        let key = files::read(&format!("{work}/old.key"))?;
        let values = [
            ("api", coe.api_port),
            ("master", &master),
            ("role", role),
            ("address", &address),
            ("cloud", cloud),
        ];
        let values = [&values[..], &[("certificate", certificate.trim()), ("key", key.trim())]].concat();
        files::write(&format!("{work}/{role}"), script + &files::template("boot-parameters.txt", &values)?)?;
        // All privileges that a host which is a container itself can give.
        let init = checkout("scripts/boot/init");
        docker!(
            "run --detach --tty --name {name}-{role} --hostname {role} --network {name} --ip {address}
             --cap-add ALL --cap-drop SYS_RESOURCE --security-opt seccomp=unconfined
             --security-opt apparmor=unconfined --security-opt systempaths=unconfined
             --device-cgroup-rule 'a *:* rwm' --cgroupns private --tmpfs /run:exec -v /var/lib
             -v /usr:/usr:ro -v /etc/ssl:/etc/ssl:ro -v /etc/alternatives:/etc/alternatives:ro
             -v {init}:/init:ro -v {work}:/machine:ro {options...} {name} /init"
        )
        .quietly()?;
        wait::until("systemd runs", 120, || {
            self.on(role, &["systemctl", "is-active", "multi-user.target"]).quietly()
        })?;
        docker!("exec --detach {name}-{role} bash /machine/{role}").quietly()
    }

    fn await_signals(&self, phase: &str) -> Result<()> {
        ROLES.iter().try_for_each(|role| {
            let read = || {
                Ok(serde_json::from_str::<Value>(&files::read(&format!(
                    "{}/signal-{role}-{phase}-signal",
                    self.work
                ))?)?)
            };
            let signal = wait::until(&format!("the {role} signals"), 300, read)?;
            ensure!(signal["status"] == "SUCCESS", "the {role} signals {signal}");
            say!("boot: {signal}");
            Ok(())
        })
    }

    fn set_metadata(&self, metadata: &Value) -> Result<()> {
        let path = format!("{}/metadata", self.work);
        // Nova's spacing, on which the nodes' patterns rely.
        let pairs: Vec<_> = metadata
            .as_object()
            .into_iter()
            .flatten()
            .map(|(key, value)| format!("{}: {value}", json!(key)))
            .collect();
        files::write(
            &format!("{path}.new"),
            format!("{{\"uuid\": \"x\", \"meta\": {{{}}}}}\n", pairs.join(", ")),
        )?;
        Ok(std::fs::rename(format!("{path}.new"), path)?)
    }

    /// Sets a phase of a CA rotation as Heat would, and waits until both nodes have applied it.
    fn rotate(&self, phase: &str, signer: &str, trusted: &[&str]) -> Result<()> {
        let read = |ca: &str, extension: &str| files::read(&format!("{}/{ca}.{extension}", self.work));
        let bundle = trusted.iter().map(|ca| read(ca, "crt")).collect::<Result<Vec<_>>>()?.join("\n");
        let mut metadata = json!({
            "jeroboam.ca.key": read(signer, "key")?,
            "jeroboam.rotation": phase,
            "jeroboam.signal_token": format!("token-{phase}"),
        });
        for part in 0..8 {
            metadata[format!("jeroboam.ca.{part}")] =
                bundle.chars().skip(part * 255).take(255).collect::<String>().into();
        }
        self.set_metadata(&metadata)?;
        self.await_signals(phase)
    }
}
