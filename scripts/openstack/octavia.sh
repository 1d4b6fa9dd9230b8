# Sourced by openstack.sh: Octavia whose balancers are only told about: a real address at Neutron, and no machine that balances anything.
# The worker's network driver does nothing, so vip_ports.py takes the addresses of balancers that are gone from Neutron.

octavia_configure() {
    mkdir -p "$etc/octavia/certificates" "$run/state/octavia"
    quietly octavia-authority openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=tests \
        -keyout "$etc/octavia/certificates/ca.key" -out "$etc/octavia/certificates/ca.pem"
    octavia_file allowed_address_pairs_driver >"$etc/octavia/octavia.conf"
    octavia_file network_noop_driver >"$etc/octavia/worker.conf"
}

# With this driver for networks.
octavia_file() {
    cat <<CONF
[DEFAULT]
transport_url = $broker
[api_settings]
bind_host = 127.0.0.1
bind_port = ${port[octavia]}
auth_strategy = keystone
enabled_provider_drivers = amphora:machines,octavia:machines
default_provider_driver = amphora
api_base_uri = http://127.0.0.1:${port[octavia]}
[database]
connection = $(database octavia)
[driver_agent]
status_socket_path = $run/state/octavia/status.sock
stats_socket_path = $run/state/octavia/stats.sock
get_socket_path = $run/state/octavia/get.sock
[controller_worker]
amp_image_tag = none
amp_flavor_id = 1
amp_boot_network_list = 11111111-2222-3333-4444-555555555555
workers = 1
client_ca = $etc/octavia/certificates/ca.pem
amphora_driver = amphora_noop_driver
compute_driver = compute_noop_driver
network_driver = $1
volume_driver = volume_noop_driver
image_driver = image_noop_driver
[certificates]
cert_generator = local_cert_generator
cert_manager = noop_cert_manager
ca_certificate = $etc/octavia/certificates/ca.pem
ca_private_key = $etc/octavia/certificates/ca.key
server_certs_key_passphrase = only-for-tests-of-thirty-two-by_
[oslo_messaging]
topic = octavia_tests
rpc_thread_pool_size = 2
[task_flow]
engine = serial
jobboard_enabled = false
[service_auth]
$(as_service octavia)
[neutron]
region_name = $region
$(checks_tokens octavia)
CONF
}

octavia_schema() {
    maria_have octavia
    quietly octavia-schema "$venv/bin/octavia-db-manage" --config-file "$etc/octavia/octavia.conf" upgrade head
}

octavia_start() {
    begin octavia-ports "$venv/bin/python" "$PWD/$parts/vip_ports.py"
    begin octavia-worker "$venv/bin/octavia-worker" --config-file "$etc/octavia/worker.conf"
    OCTAVIA_CONFIG_FILE="$etc/octavia/octavia.conf" OS_OCTAVIA_CONFIG_DIR="$etc/octavia" \
        begin_api octavia octavia.wsgi.api:application "${port[octavia]}" --config-file "$etc/octavia/octavia.conf"
}
