# shellcheck shell=bash disable=SC2154 # the variables are openstack.sh's
# Sourced by openstack.sh inside the test cloud: drivers that run servers, and settings for a host with few cores.

export PYTHONPATH="$PWD/scripts/machines"
metadata_port=15530

# A busy host must not look like a dead service.
patient() {
    cat <<CONF
[DEFAULT]
rpc_response_timeout = 300
report_interval = 120
service_down_time = 3600
[oslo_messaging_rabbit]
heartbeat_timeout_threshold = 0
[keystone_authtoken]
token_cache_time = 1800
CONF
}

# In these files the last value of an option wins.
profile_configure() {
    local file
    for file in nova/nova cinder/cinder heat/heat octavia/octavia octavia/worker; do patient >>"$etc/$file.conf"; done
    cat >>"$etc/nova/nova.conf" <<CONF
[DEFAULT]
compute_driver = testcloud.Driver
update_resources_interval = 900
heal_instance_info_cache_interval = -1
block_device_allocate_retries_interval = 1
block_device_allocate_retries = 300
[api]
metadata_cache_expiration = 1
dhcp_domain =
[neutron]
service_metadata_proxy = true
metadata_proxy_shared_secret = $password
[quota]
instances = 40
cores = 80
ram = 163840
server_groups = 40
server_group_members = 40
[scheduler]
discover_hosts_in_cells_interval = 30
CONF
    # A second hypervisor, so that one can die.
    mkdir -p "$run/state/nova-second/instances"
    cat >"$etc/nova/second.conf" <<CONF
[DEFAULT]
host = second
state_path = $run/state/nova-second
instances_path = $run/state/nova-second/instances
CONF
    cat >>"$etc/cinder/cinder.conf" <<CONF
[DEFAULT]
quota_volumes = 60
periodic_interval = 600
enabled_backends = fake,elsewhere
default_availability_zone = storage
[fake]
volume_driver = testcloud.cinder_driver.Driver
backend_stats_polling_interval = 600
[elsewhere]
volume_driver = testcloud.cinder_driver.Driver
backend_stats_polling_interval = 600
backend_availability_zone = storage
CONF
    cat >>"$etc/neutron/neutron.conf" <<CONF
[quotas]
quota_security_group = 40
quota_security_group_rule = 600
CONF
    cat >>"$etc/heat/heat.conf" <<CONF
[DEFAULT]
engine_life_check_timeout = 60
periodic_interval = 300
[cache]
enabled = true
backend = dogpile.cache.memory
[resource_finder_cache]
caching = false
CONF
}

profile_start() {
    TEST_CLOUD_DATABASE_PORT=${port[maria]} TEST_CLOUD_METADATA_PORT=$metadata_port begin agent "$venv/bin/python" -m testcloud.agent
    # nova_start then finds it running.
    begin nova-compute "$venv/bin/python" -m testcloud.nova_compute --config-file "$etc/nova/nova.conf"
    begin nova-compute-second "$venv/bin/python" -m testcloud.nova_compute --config-file "$etc/nova/nova.conf" --config-file "$etc/nova/second.conf"
    OS_NOVA_CONFIG_DIR="$etc/nova" OS_NOVA_CONFIG_FILES='api-paste.ini;nova.conf' \
        begin_api nova-metadata nova.wsgi.metadata:application "$metadata_port"
}

# The agent removes the ports of deleted load balancers without polling the APIs, so vip_ports.py is not started.
octavia_start() {
    begin octavia-worker "$venv/bin/octavia-worker" --config-file "$etc/octavia/worker.conf"
    begin_api octavia octavia.wsgi.api:application "${port[octavia]}" --config-file "$etc/octavia/octavia.conf"
}
