//! The processes of OpenStack 2024.1 that differ from the current release's. Most of its APIs have servers of
//! their own, whose addresses are in `templates/test-cloud-older`.

use crate::services::openstack::Process;

#[rustfmt::skip]
pub(super) const PROCESSES: &[Process] = &[
    ("neutron", "neutron", "${bin}/neutron-server --config-file ${etc}/neutron/neutron.conf"),
    ("neutron", "neutron-ovn-agent", "${bin}/neutron-ovn-metadata-agent --config-file ${etc}/neutron/agent.conf"),
    // It is a worker of the server.
    ("neutron", "neutron-maintenance", ""),
    ("cinder", "cinder", "${bin}/cinder-api --config-file ${etc}/cinder/cinder.conf"),
    ("glance", "glance", "${bin}/glance-api --config-file ${etc}/glance/glance-api.conf"),
    ("nova", "placement", "OS_PLACEMENT_CONFIG_DIR=${etc}/placement
        ${bin}/python ${helpers}/wsgi.py placement.wsgi:init_application() ${port:placement}"),
    ("nova", "nova", "${bin}/nova-api --config-file ${etc}/nova/nova.conf"),
    // That server has both APIs.
    ("nova", "nova-metadata", ""),
    ("octavia", "octavia",
        "${bin}/python ${helpers}/wsgi.py octavia.api.app:setup_app() ${port:octavia} --config-file ${etc}/octavia/octavia.conf"),
];
