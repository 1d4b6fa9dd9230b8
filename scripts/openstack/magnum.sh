# Sourced by openstack.sh: Magnum's own API with 1,000 public templates, for `bench.sh peer` to ask beside ours. It has no conductor, a driver that makes nothing, and
# stands in no catalog. With JEROBOAM_MAGNUM_CONDUCTOR=1 it starts without templates and with a conductor.

magnum_configure() {
    cat >"$etc/magnum.conf" <<CONF
[DEFAULT]
transport_url = $broker
[api]
api_paste_config = $venv/etc/magnum/api-paste.ini
[drivers]
default_driver = idle
[database]
connection = $(database magnum)
[keystone_auth]
$(as_service magnum)
$(checks_tokens magnum)
CONF
}

# Written past its API, which would take minutes.
magnum_fill() {
    quietly magnum-templates "$venv/bin/python" -c '
import sys
from magnum.common import service
from magnum.db import api
service.prepare_service(sys.argv)
for number in range(1000):
    api.get_instance().create_cluster_template(dict(
        name=f"t-{number}", project_id="0" * 32, user_id="0" * 32, public=True, coe="kubernetes", flavor_id="m1.small", image_id="fedora-21-atomic",
        keypair_id="testkey", external_network_id="ext-1", dns_nameserver="8.8.8.8", docker_volume_size=1, labels={"tier": "bench", "zone": "az-1"}))
' --config-file "$etc/magnum.conf"
}

magnum_start() {
    ours magnum && return 0
    [ -x "$venv/bin/magnum-db-manage" ] || quietly install-magnum "$venv/bin/pip" install -q --disable-pip-version-check magnum==23.0.0
    magnum_configure
    maria_have magnum
    quietly magnum-schema "$venv/bin/magnum-db-manage" --config-file "$etc/magnum.conf" upgrade
    if [ -n "${JEROBOAM_MAGNUM_CONDUCTOR:-}" ]; then
        printf '[conductor]\nworkers = 1\n' >>"$etc/magnum.conf"
        PYTHONPATH="$PWD/$parts/idle" begin magnum-conductor "$venv/bin/magnum-conductor" --config-file "$etc/magnum.conf"
    else
        magnum_fill
    fi
    PYTHONPATH="$PWD/$parts/idle" begin_api magnum magnum.wsgi.api:application "${port[magnum]}" --config-file "$etc/magnum.conf"
}
