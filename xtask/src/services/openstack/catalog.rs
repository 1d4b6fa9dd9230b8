//! Each OpenStack service's databases and processes.
//!
//! A command line is split at spaces, and then rendered like the configuration files in
//! `xtask/templates/openstack`. `env` runs it.

/// The order fixes the ports, which the kept databases and the test cloud's packet filter name.
pub(super) const PORTS: [&str; 13] = [
    "maria",
    "rabbit",
    "rabbit-nodes",
    "epmd",
    "neutron",
    "cinder",
    "heat",
    "glance",
    "nova",
    "placement",
    "barbican",
    "octavia",
    "magnum",
];

/// One cycle's releases, which were seen to fit together.
pub(super) const PACKAGES: &[&str] = &[
    "neutron==29.0.0",
    "cinder==29.0.0",
    "openstack-heat==27.0.1",
    "glance==33.0.0",
    "nova==34.0.0",
    "openstack-placement==16.0.0",
    "barbican==23.0.0",
    "octavia==19.0.0",
    "pymysql",
    "waitress",
    "python-heatclient",
];

/// The service type of each API, by its user. An API that does not know its own refuses every application
/// credential with access rules.
pub(super) const SERVICE_TYPES: [(&str, &str); 9] = [
    ("neutron", "network"),
    ("cinder", "block-storage"),
    ("heat", "orchestration"),
    ("glance", "image"),
    ("nova", "compute"),
    ("placement", "placement"),
    ("barbican", "key-manager"),
    ("octavia", "load-balancer"),
    ("magnum", "container-infra"),
];

/// The databases that the first start creates and keeps.
pub(super) const DATABASES: &[&str] =
    &["neutron", "cinder", "heat", "glance", "placement", "nova_api", "nova", "nova_cell0", "octavia"];

pub(super) const SCHEMA: &[&str] = &[
    "${bin}/neutron-db-manage --config-file ${etc}/neutron/neutron.conf upgrade heads",
    "${bin}/cinder-manage --config-file ${etc}/cinder/cinder.conf db sync",
    "${bin}/heat-manage --config-file ${etc}/heat/heat.conf db_sync",
    "${bin}/glance-manage --config-file ${etc}/glance/glance-api.conf db_sync",
    "${bin}/placement-manage --config-file ${etc}/placement/placement.conf db sync",
    "${bin}/nova-manage --config-file ${etc}/nova/nova.conf api_db sync",
    "${bin}/nova-manage --config-file ${etc}/nova/nova.conf cell_v2 map_cell0 --database_connection \
     ${database:nova_cell0}",
    "${bin}/nova-manage --config-file ${etc}/nova/nova.conf db sync",
    "${bin}/nova-manage --config-file ${etc}/nova/nova.conf cell_v2 create_cell --name cell1",
    "${bin}/octavia-db-manage --config-file ${etc}/octavia/octavia.conf upgrade head",
];

/// Service, process and command line. A process that has a port is awaited.
pub(crate) type Process = (&'static str, &'static str, &'static str);

#[rustfmt::skip]
pub(super) const PROCESSES: &[Process] = &[
    ("neutron", "neutron", "PYTHONPATH=${helpers}/bind_all OS_NEUTRON_CONFIG_DIR=${etc}/neutron OS_NEUTRON_CONFIG_FILES=neutron.conf
        ${bin}/python ${helpers}/wsgi.py neutron.wsgi.api:application ${port:neutron}"),
    ("cinder", "cinder-scheduler", "${bin}/cinder-scheduler --config-file ${etc}/cinder/cinder.conf"),
    ("cinder", "cinder-volume", "${bin}/cinder-volume --config-file ${etc}/cinder/cinder.conf"),
    ("cinder", "cinder", "${bin}/python ${helpers}/wsgi.py cinder.wsgi.api:application ${port:cinder} --config-file ${etc}/cinder/cinder.conf"),
    ("heat", "heat-engine", "${bin}/heat-engine --config-file ${etc}/heat/heat.conf"),
    ("heat", "heat", "${bin}/python ${helpers}/wsgi.py heat.wsgi.api:application ${port:heat} --config-file ${etc}/heat/heat.conf"),
    ("glance", "glance", "OS_GLANCE_CONFIG_DIR=${etc}/glance OS_GLANCE_CONFIG_FILES=glance-api.conf
        ${bin}/python ${helpers}/wsgi.py glance.wsgi.api:application ${port:glance}"),
    ("nova", "placement", "OS_PLACEMENT_CONFIG_DIR=${etc}/placement
        ${bin}/python ${helpers}/wsgi.py placement.wsgi.api:application ${port:placement}"),
    ("nova", "nova-conductor", "${bin}/nova-conductor --config-file ${etc}/nova/nova.conf"),
    ("nova", "nova-scheduler", "${bin}/nova-scheduler --config-file ${etc}/nova/nova.conf"),
    ("nova", "nova-compute", "${bin}/nova-compute --config-file ${etc}/nova/nova.conf"),
    ("nova", "nova", "OS_NOVA_CONFIG_DIR=${etc}/nova OS_NOVA_CONFIG_FILES=api-paste.ini;nova.conf
        ${bin}/python ${helpers}/wsgi.py nova.wsgi.osapi_compute:application ${port:nova}"),
    // Barbican looks for its configuration in its user's home.
    ("barbican", "barbican", "HOME=${etc}/barbican XDG_CONFIG_DIRS=
        ${bin}/python ${helpers}/wsgi.py paste:${etc}/barbican/paste.ini ${port:barbican}"),
    // The worker's network driver does nothing, so this removes the ports of deleted load balancers.
    ("octavia", "octavia-ports", "${bin}/python ${helpers}/vip_ports.py"),
    ("octavia", "octavia-worker", "${bin}/octavia-worker --config-file ${etc}/octavia/octavia.conf --config-file ${etc}/octavia/worker.conf"),
    ("octavia", "octavia", "OCTAVIA_CONFIG_FILE=${etc}/octavia/octavia.conf OS_OCTAVIA_CONFIG_DIR=${etc}/octavia
        ${bin}/python ${helpers}/wsgi.py octavia.wsgi.api:application ${port:octavia} --config-file ${etc}/octavia/octavia.conf"),
    // Magnum has a driver that creates nothing, and is in no catalog.
    ("magnum", "magnum", "PYTHONPATH=${helpers}/idle
        ${bin}/python ${helpers}/wsgi.py magnum.wsgi.api:application ${port:magnum} --config-file ${etc}/magnum/magnum.conf"),
    ("magnum-conductor", "magnum-conductor", "PYTHONPATH=${helpers}/idle ${bin}/magnum-conductor --config-file ${etc}/magnum/magnum.conf"),
];

/// The Erlang node and its epmd are this cloud's own.
pub(super) const RABBIT: &str = "HOME=${run}/rabbit ERL_EPMD_PORT=${port:epmd} ERL_EPMD_ADDRESS=127.0.0.1
    RABBITMQ_NODENAME=jeroboam-tests@localhost RABBITMQ_NODE_IP_ADDRESS=127.0.0.1 \
                                 RABBITMQ_NODE_PORT=${port:rabbit}
    RABBITMQ_DIST_PORT=${port:rabbit-nodes} RABBITMQ_MNESIA_BASE=${run}/rabbit/data \
                                 RABBITMQ_LOG_BASE=${run}/rabbit/log
    RABBITMQ_PID_FILE=${run}/rabbit/pid RABBITMQ_CONFIG_FILE=${etc}/rabbit/rabbitmq \
                                 RABBITMQ_CONF_ENV_FILE=/dev/null
    RABBITMQ_ENABLED_PLUGINS_FILE=${run}/rabbit/plugins";

/// Without care for power loss.
pub(super) const MARIA: &str = "mariadbd --no-defaults --user=${user} --datadir=${run}/maria \
                                --bind-address=127.0.0.1 --port=${port:maria}
    --socket=${run}/maria.sock --innodb-flush-log-at-trx-commit=0 --innodb-buffer-pool-size=64M \
                                --max-connections=300
    --performance-schema=OFF --skip-log-bin";
