//! The test cloud: an [`OpenStack`] whose servers boot, as containers with systemd and cloud-init.
//! docs/internals/testing.md describes it.
//!
//! Process IDs are valid only inside its namespaces, so tasks that start or stop a process run themselves
//! again there.

mod cluster_api;
pub(crate) mod disk_image;
mod hand_built;
pub(crate) mod images;
mod ironic;
pub(crate) mod kind_image;
mod libvirt;
mod magnum;
pub(crate) mod namespace;
mod older;
mod older_magnum;
mod options;
mod ovn;
mod preload;
pub(crate) mod programs;
mod strict;

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::{
    command::{self, Variables},
    daemon::Daemon,
    files::{self, cache, checkout},
    install, members,
    python::Python,
    services::{
        keystone::{Keystone, PASSWORD},
        openstack::{self, OpenStack, Process, Profile},
        release::Release,
    },
    tasks::Usage,
};

const OUTSIDE: &str = "203.0.113.1";
const API_PORTS: [u16; 3] = [9521, 9531, 9541];
const CLIENT: &[&str] =
    &["python-openstackclient", "python-magnumclient==4.11.0", "python-heatclient", "python-octaviaclient"];

#[rustfmt::skip]
const PROCESSES: &[Process] = &[
    ("nova", "nova-compute", "${bin}/python -m testcloud.nova_compute --config-file ${etc}/nova/nova.conf"),
    ("nova", "nova-compute-second",
        "${bin}/python -m testcloud.nova_compute --config-file ${etc}/nova/nova.conf --config-file ${etc}/nova/second.conf"),
    ("nova", "nova-metadata", "OS_NOVA_CONFIG_DIR=${etc}/nova OS_NOVA_CONFIG_FILES=api-paste.ini;nova.conf
        ${bin}/python ${helpers}/wsgi.py nova.wsgi.metadata:application 15530"),
    ("octavia", "amphorae", "TEST_CLOUD_DATABASE_PORT=${port:maria} ${bin}/python -m testcloud.agent"),
    // That agent removes the ports of deleted load balancers too.
    ("octavia", "octavia-ports", ""),
];

#[rustfmt::skip]
const ZONE_PROCESSES: &[Process] = &[
    ("nova", "nova-compute-b",
        "${bin}/python -m testcloud.nova_compute --config-file ${etc}/nova/nova.conf --config-file ${etc}/nova/host-b.conf"),
    ("nova", "nova-compute-c",
        "${bin}/python -m testcloud.nova_compute --config-file ${etc}/nova/nova.conf --config-file ${etc}/nova/host-c.conf"),
];

fn run_directory() -> String {
    cache("machines/run")
}

fn release() -> Release {
    if options::OLDER.is_on() { Release::Older } else { Release::Current }
}

fn services() -> &'static [&'static str] {
    match release() {
        Release::Current => &["neutron", "cinder", "heat", "glance", "nova", "octavia"],
        Release::Older => &["neutron", "cinder", "glance", "nova", "octavia"],
    }
}

/// For tests and the `openstack` client.
fn variables() -> Variables {
    let home = cache("machines");
    let run = run_directory();
    let own = [
        ("OS_CLIENT_CONFIG_FILE", format!("{run}/clouds.yaml")),
        ("TEST_CLOUD_FILES", format!("{run}/files")),
        ("TEST_CLOUD_FILES_URL", format!("http://{OUTSIDE}:8080")),
        ("TEST_CLOUD_MEMBERS", format!("{run}/members")),
        ("PATH", format!("{home}/client/bin:{home}/bin:{}", command::search_path())),
        ("TEST_CLOUD_HOME", home),
        // `openstack coe cluster config` fails without it, as in a container.
        ("SHELL", "/bin/bash".to_owned()),
    ];
    [own.to_vec(), options::variables(), ovn::variables(), cluster_api::variables(), members::kit_variables()]
        .concat()
}

fn profile() -> Profile {
    let mut profile = Profile {
        templates: vec!["test-cloud"],
        processes: [PROCESSES, ovn::PROCESSES, magnum::PROCESSES].concat(),
        variables: [ovn::variables(), magnum::variables()].concat(),
    };
    let mut python_path = vec![checkout("scripts/machines")];
    match release() {
        Release::Current => python_path.push(ovn::programs::python_packages()),
        Release::Older => {
            profile.templates.push("test-cloud-older");
            profile.processes.extend(older::PROCESSES);
        }
    }
    if options::STRICT.is_on() {
        profile.templates.push("test-cloud-strict");
    }
    if options::ZONES.is_on() {
        profile.templates.push("test-cloud-zones");
        profile.processes.extend(ZONE_PROCESSES);
    }
    if options::LIBVIRT.is_on() {
        profile.templates.push("test-cloud-libvirt");
        profile.processes.extend(libvirt::PROCESSES);
        profile.variables.extend(libvirt::variables());
        python_path.push(libvirt::python_packages());
    }
    if options::IRONIC.is_on() {
        profile.templates.push("test-cloud-ironic");
        profile.processes.extend(ironic::PROCESSES);
        profile.variables.extend(ironic::variables());
        python_path.push(ironic::python_packages());
    }
    profile.variables.extend([
        ("JEROBOAM_OPENSTACK_CATALOG_HOST", OUTSIDE.to_owned()),
        ("PYTHONPATH", python_path.join(":")),
    ]);
    profile
}

fn cloud() -> OpenStack {
    let run = run_directory();
    let profile = profile();
    OpenStack {
        run: format!("{run}/openstack/run"),
        first_port: 15510,
        keystone: Keystone { run: format!("{run}/keystone/run"), port: 15035, release: release() },
        profile,
    }
}

pub(crate) fn task(arguments: &[&str]) -> Result<()> {
    if arguments == ["env"] {
        variables().iter().for_each(|(name, value)| println!("{name}={value}"));
        return Ok(());
    }
    if !command::is_root() {
        skip!("the test cloud needs root; run the command with sudo");
    }
    if matches!(arguments, ["install" | "up" | "start"]) {
        options::check()?;
    }
    ensure!(arguments != ["magnum"] || release() == Release::Current, "the older test cloud has no Magnum");
    let run = run_directory();
    let xtask = command::xtask();
    let caller = files::argument(".");
    match arguments {
        ["install"] => install(),
        ["up"] => install().and_then(|()| task(&["start"])),
        ["down"] => down(),
        ["in", program, arguments @ ..] => {
            namespace::enter(cmd!("{program} {arguments...}"), &caller)?.exec()
        }
        ["exec", server, words @ ..] if !words.is_empty() => namespace::enter(
            cmd!("runc --root {run}/runc exec --env HOME=/root {server} {words...}"),
            &caller,
        )?
        .exec(),
        ["start" | "lose" | "restart" | "members" | "magnum" | "pass-days" | "remove-servers", ..]
            if !namespace::is_inside() =>
        {
            if arguments[0] == "members" {
                members::build_kit()?;
            }
            if arguments == ["magnum"] {
                cluster_api::install()?;
                magnum::install()?;
                older_magnum::install()?;
            }
            if arguments == ["start"] && !namespace::exists() {
                down()?;
                files::create_directories(&run, &["volumes", "servers", "files"])?;
                options::save()?;
                namespace::create()?;
            }
            namespace::enter(cmd!("{xtask} machines {arguments...}"), &caller)?.run()
        }
        ["start"] => start(),
        ["lose", server] => cloud().command("${bin}/python -m testcloud.machine")?.args([server]).run(),
        ["remove-servers"] => cloud().command("${bin}/python -m testcloud.machine")?.run(),
        ["restart", names @ ..] if !names.is_empty() => {
            for name in names {
                ensure!(
                    files::exists(&format!("{run}/openstack/run/log/{name}.log")),
                    "there is no service {name}; see {run}/openstack/run/log"
                );
                cloud().daemon(name).kill()?;
            }
            cloud().up(services()).map(|cleanup| cleanup.cancel())
        }
        ["pass-days", days] => strict::pass_days(&cloud(), days),
        ["magnum"] => {
            cluster_api::start()?;
            magnum::start(&cloud())?;
            older_magnum::start(&cloud())
        }
        ["members"] => start_members(None),
        ["members", binary] => start_members(Some(&files::argument(binary))),
        _ => Err(Usage.into()),
    }
}

/// Everything that needs the network, which the namespaces do not have.
fn install() -> Result<()> {
    hand_built::choose()?;
    install::debian(&[
        "mmdebstrap",
        "runc",
        "iproute2",
        "iptables",
        "haproxy",
        "openssl",
        "procps",
        "systemd",
        "faketime",
    ])?;
    let venv = openstack::install(release())?;
    ovn::programs::install()?;
    if release() == Release::Current {
        ovn::programs::install_python(&venv)?;
    }
    if options::LIBVIRT.is_on() {
        libvirt::install(&venv)?;
    }
    if options::IRONIC.is_on() {
        ironic::install(&venv)?;
    }
    Python::Current.venv("machines/client", CLIENT)?;
    // The S3 server and the OIDC provider of `tests/machines/services.py`.
    install::conda("machines/programs/s3", &["minio-server"])?;
    let provider = cache("machines/programs/oidc");
    let arguments = ["install", "--download-only", "--reinstall", "--no-install-recommends"];
    let packages = ["glewlwyd", "glewlwyd-common", "dbconfig-no-thanks"];
    install::once(&provider, "glewlwyd", || {
        install::unpack(&provider, "bookworm", &[&arguments[..], &packages].concat())
    })?;
    // Running servers use the images.
    if !namespace::exists() {
        images::build_all()?;
        if options::LIBVIRT.is_on() {
            disk_image::build_preloaded()?;
        }
    }
    let image = cache("machines/images/kubernetes-next/usr");
    files::link(&format!("{image}/bin/kubectl"), &cache("machines/bin/kubectl"))?;
    files::link(&format!("{image}/local/bin/helm"), &cache("machines/bin/helm"))
}

fn start() -> Result<()> {
    let run = run_directory();
    let login = |name: &str, key: &str, domain: &str| {
        let auth = json!({
            "auth_url": format!("http://{OUTSIDE}:15035/v3"),
            "username": name,
            "password": PASSWORD,
            "project_name": name,
            format!("user_domain_{key}"): domain,
            format!("project_domain_{key}"): domain,
        });
        (name.to_owned(), json!({"region_name": "here", "auth": auth}))
    };
    let usual = ["demo", "other", "admin"].map(|name| login(name, "id", "default"));
    let logins = usual.into_iter().chain(options::STRICT.is_on().then(|| login("student", "name", "campus")));
    files::write(&format!("{run}/clouds.yaml"), json!({"clouds": Value::from_iter(logins)}).to_string())?;
    Daemon::new(&run, "files")
        .start(cmd!("python3 -m http.server --bind {OUTSIDE} --directory {run}/files 8080"))?;
    ovn::start()?;
    if options::LIBVIRT.is_on() {
        libvirt::start()?;
    }
    if options::IRONIC.is_on() {
        ironic::create_database()?;
    }
    cloud().up(services())?.cancel();
    if options::IRONIC.is_on() {
        cloud().daemon("ironic").wait_for_http(&format!("http://127.0.0.1:{}/", ironic::PORT))?;
    }
    let metadata = if release() == Release::Older { "nova" } else { "nova-metadata" };
    cloud().daemon(metadata).wait_for_http("http://127.0.0.1:15530/")?;
    cloud().command("${bin}/python -m testcloud.seed")?.run()?;
    if options::STRICT.is_on() { strict::tighten(&cloud()) } else { Ok(()) }
}

fn down() -> Result<()> {
    ensure!(!namespace::is_inside(), "the test cloud cannot be stopped from inside");
    if namespace::exists() {
        // Their control groups and loop devices would outlive the namespaces.
        if let Err(error) = task(&["remove-servers"]) {
            say!("not every server could be removed: {error:#}");
        }
        namespace::destroy()?;
    }
    files::remove(&run_directory())
}

/// Starts the members that do not run, or restarts all with another binary. They keep their data and their
/// configuration.
fn start_members(binary: Option<&str>) -> Result<()> {
    let directory = format!("{}/members", run_directory());
    let [copy, config, password, certificate] =
        ["jeroboam", "jeroboam.toml", "password", "api.crt"].map(|name| format!("{directory}/{name}"));
    if let Some(binary) = binary {
        ensure!(files::exists(binary), "{binary} does not exist");
        members::kill(&directory)?;
        // A build may replace the original.
        files::copy(binary, &format!("{copy}.new"))?;
        files::rename(&format!("{copy}.new"), &copy)?;
    }
    ensure!(files::exists(&copy), "there are no members yet; name a binary");
    if !files::exists(&config) {
        let keystone = format!("http://{OUTSIDE}:15035/v3");
        let values = [("keystone", keystone.as_str()), ("password_file", &password), ("outside", OUTSIDE)];
        members::configure(&directory, &keystone, &files::template("test-cloud-heat.toml", &values)?)?;
        // Booting nodes of the driver `openstack` need TLS. HAProxy looks for the key beside the certificate.
        let names = format!("subjectAltName=IP:{OUTSIDE}");
        let request = cmd!(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=api
             -addext {names}"
        );
        request
            .args([
                "-addext",
                "basicConstraints=CA:FALSE",
                "-out",
                &certificate,
                "-keyout",
                &format!("{certificate}.key"),
            ])
            .quietly()?;
    }
    members::start(&copy, &directory, API_PORTS, json!({ "config": config }))?;
    let mut haproxy = cmd!("haproxy -db -f deploy/haproxy.cfg").env("JEROBOAM_TLS_CERTIFICATE", &certificate);
    for (name, port) in
        [("JEROBOAM_FRONT", 9511), ("JEROBOAM_TLS_FRONT", 9512), ("JEROBOAM_AUTOSCALER_FRONT", 9514)]
    {
        haproxy = haproxy.env(name, &format!("{OUTSIDE}:{port}"));
    }
    for (number, port) in (1..).zip(API_PORTS) {
        haproxy = haproxy.env(&format!("JEROBOAM_{number}"), &format!("127.0.0.1:{port}"));
        haproxy = haproxy.env(&format!("JEROBOAM_AUTOSCALER_{number}"), &format!("127.0.0.1:{}", port + 3));
    }
    Daemon::new(&directory, "haproxy").start(haproxy)?.wait_for_http(&format!("http://{OUTSIDE}:9511/"))?;
    say!("three members behind http://{OUTSIDE}:9511/v1");
    Ok(())
}
