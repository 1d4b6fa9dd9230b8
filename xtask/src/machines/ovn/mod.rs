//! The network backend: OVN with one chassis, on the userspace datapath of Open vSwitch, which needs no
//! kernel module.

mod gateway;
pub(super) mod programs;

use anyhow::{Result, ensure};

use super::run_directory;
use crate::{command::Variables, daemon::Daemon, files, services::openstack::Process};

/// `testcloud/neutron_plugin.py` binds every port here.
const CHASSIS: &str = "chassis";

/// The name under which the tools look for a database's socket, and its schema.
const DATABASES: [(&str, &str); 3] =
    [("db", "openvswitch/vswitch"), ("ovnnb_db", "ovn/ovn-nb"), ("ovnsb_db", "ovn/ovn-sb")];

#[rustfmt::skip]
pub(super) const PROCESSES: &[Process] = &[
    // Neutron elects its first worker through a temporary file that is named after a process ID, and each new
    // cloud repeats those.
    ("neutron", "neutron", "TMPDIR=${run}/state/neutron OS_NEUTRON_CONFIG_DIR=${etc}/neutron OS_NEUTRON_CONFIG_FILES=neutron.conf
        ${bin}/python -m testcloud.uwsgi_server --ini ${etc}/neutron/uwsgi.ini"),
    ("neutron", "neutron-ovn-agent", "${bin}/neutron-ovn-agent --config-file ${etc}/neutron/agent.conf"),
    ("neutron", "neutron-maintenance", "TMPDIR=${run}/state/neutron
        ${bin}/neutron-ovn-maintenance-worker --config-file ${etc}/neutron/neutron.conf"),
    ("octavia", "octavia-driver-agent", "${bin}/octavia-driver-agent --config-file ${etc}/octavia/octavia.conf"),
];

fn directory() -> String {
    format!("{}/ovn", run_directory())
}

/// Keeps the daemons and their tools away from an Open vSwitch of the machine.
pub(super) fn variables() -> Variables {
    ["OVS_RUNDIR", "OVN_RUNDIR", "OVS_SYSCONFDIR", "OVN_SYSCONFDIR"].map(|name| (name, directory())).to_vec()
}

/// Starts the daemons that do not run.
pub(super) fn start() -> Result<()> {
    let directory = directory();
    let root = programs::root();
    if !files::exists(&directory) {
        gateway::create()?;
        // For the sockets in `templates/test-cloud/octavia`, which must stay in these namespaces.
        cmd!("mount --mkdir -t tmpfs tmpfs /run/octavia").quietly()?;
        files::create_directory(&directory)?;
    }
    let daemon = |name: &str| Daemon::new(&format!("{directory}/log"), name);
    for (name, schema) in DATABASES {
        let stem = format!("{directory}/{name}");
        if !files::exists(&format!("{stem}.db")) {
            cmd!("ovsdb-tool create {stem}.db {root}/usr/share/{schema}.ovsschema").quietly()?;
        }
        let server = cmd!("ovsdb-server -vsyslog:off {stem}.db --remote=punix:{stem}.sock");
        daemon(name)
            .start(server)?
            .wait(60, || cmd!("ovsdb-client --timeout=10 list-dbs unix:{stem}.sock").quietly())?;
    }
    configure_switch()?;
    daemon("ovs-vswitchd").start(cmd!("ovs-vswitchd -vsyslog:off --pidfile --disable-system"))?;
    daemon("ovn-northd").start(cmd!("ovn-northd -vsyslog:off --pidfile"))?;
    daemon("ovn-controller").start(cmd!("ovn-controller -vsyslog:off --pidfile"))?.wait(60, || {
        ensure!(
            cmd!("ovn-sbctl --timeout=10 --bare --columns=name list Chassis").read()? == CHASSIS,
            "the chassis has not registered"
        );
        cmd!("ovn-nbctl --timeout=10 --wait=hv sync").quietly()
    })
}

fn configure_switch() -> Result<()> {
    let mappings = gateway::LINKS.map(|(network, _)| format!("{network}:br-{network}")).join(",");
    let settings = [
        ("system-id", CHASSIS),
        ("hostname", CHASSIS),
        ("ovn-remote", &format!("unix:{}/ovnsb_db.sock", directory())),
        // Required, although a single chassis makes no tunnel.
        ("ovn-encap-type", "geneve"),
        ("ovn-encap-ip", "127.0.0.1"),
        ("ovn-bridge", "br-int"),
        ("ovn-bridge-datapath-type", "netdev"),
        ("ovn-bridge-mappings", &mappings),
        ("ovn-cms-options", "enable-chassis-as-gw"),
    ]
    .map(|(key, value)| format!("external_ids:{key}=\"{value}\""));
    cmd!("ovs-vsctl --timeout=60 --no-wait init -- set Open_vSwitch . {settings...}").quietly()?;
    gateway::LINKS.into_iter().try_for_each(|(network, link)| {
        cmd!(
            "ovs-vsctl --timeout=60 --no-wait --may-exist add-br br-{network} -- set Bridge br-{network}
             datapath_type=netdev -- --may-exist add-port br-{network} {link}"
        )
        .quietly()
    })
}
