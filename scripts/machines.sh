#!/usr/bin/env bash
# A test cloud whose servers boot: the OpenStack of openstack.sh in network, mount and process namespaces that have no route out. Servers are
# containers with systemd and cloud-init. It needs root. docs/internals/testing.md describes it.
caller=$PWD
. "$(dirname "$0")/env.sh"
. scripts/packages.sh

usage="usage: machines.sh install | up | env | in COMMAND… | exec SERVER-ID COMMAND… | lose SERVER-ID | restart SERVICE… | members BINARY | member NUMBER | down"
home="$JEROBOAM_CACHE/machines"
run="$home/run"
outside=203.0.113.1
password=only-for-tests
services=(neutron cinder heat glance nova octavia)
python="$JEROBOAM_CACHE/openstack/venv-1/bin/python"
. scripts/machines/install.sh
. scripts/machines/namespace.sh
. scripts/machines/members.sh

# What tests and the `openstack` client need, as NAME=value lines.
settings() {
    cat <<SETTINGS
OS_CLIENT_CONFIG_FILE=$run/clouds.yaml
TEST_CLOUD_HOME=$home
TEST_CLOUD_FILES=$run/files
TEST_CLOUD_FILES_URL=http://$outside:8080
TEST_CLOUD_MEMBERS=$run/members
PATH=$home/client/bin:$home/bin:$PATH
SETTINGS
}

# with_services COMMAND…: runs the command inside, where openstack.sh and keystone.sh keep their state apart from that of the loopback cloud.
with_services() {
    inside env JEROBOAM_CACHE="$run" JEROBOAM_OPENSTACK_PROFILE=scripts/machines/profile.sh JEROBOAM_OPENSTACK_CATALOG_HOST=$outside \
        JEROBOAM_KEYSTONE_PORT=15035 JEROBOAM_OPENSTACK_PORT=15510 JEROBOAM_TEST_KEYSTONE=http://127.0.0.1:15035/v3 \
        JEROBOAM_TEST_KEYSTONE_PASSWORD=$password PYTHONPATH="$PWD/scripts/machines" PYTHONDONTWRITEBYTECODE=1 "$@"
}

write_clouds_yaml() {
    local name
    echo clouds:
    for name in demo other admin; do
        cat <<YAML
  $name:
    region_name: here
    auth: {auth_url: "http://$outside:15035/v3", username: $name, password: $password, project_name: $name, user_domain_id: default, project_domain_id: default}
YAML
    done
}

start() {
    local name
    if ! running; then
        down
        mkdir -p "$run"/{keystone,openstack,volumes,servers,files}
        for name in "$JEROBOAM_CACHE"/{keystone/venv-*,openstack/{venv-*,schema-*.tar}}; do
            [ ! -e "$name" ] || ln -s "$name" "$run/${name#"$JEROBOAM_CACHE/"}"
        done
        write_clouds_yaml >"$run/clouds.yaml"
        create_namespaces
        background files python3 -m http.server --bind $outside --directory "$run/files" 8080
    fi
    with_services scripts/openstack.sh up "${services[@]}"
    with_services "$python" -m testcloud.seed
    # Keeps the empty databases for the next start, if this one had to make them.
    for name in "$run"/openstack/schema-*.tar; do [ -L "$name" ] || cp -n "$name" "$JEROBOAM_CACHE/openstack/"; done
}

down() {
    ! is_inside || fail "the test cloud cannot be stopped from inside"
    if running; then
        with_services "$python" -m testcloud.machine || echo "machines: not every server could be removed" >&2
        destroy_namespaces
    fi
    rm -rf "$run"
}

[ "${1:-}" = env ] || [ "$(id -u)" = 0 ] || fail "the test cloud needs root"
case "${1:-}:$#" in
    install:1) install_all ;;
    up:1)
        install_all
        start
        ;;
    start:1) start ;;
    env:1) settings ;;
    in:1 | exec:[12] | restart:1) fail "$usage" ;;
    in:*)
        cd "$caller"
        inside "${@:2}"
        ;;
    exec:*) inside runc --root "$run/runc" exec --env HOME=/root "${@:2}" ;;
    lose:2) with_services "$python" -m testcloud.machine "$2" ;;
    restart:*)
        for name in "${@:2}"; do
            [ -e "$run/openstack/run/pid/$name" ] || fail "there is no service $name; see $run/openstack/run/pid"
            stop_process "$run/openstack/run/pid/$name"
        done
        with_services scripts/openstack.sh up "${services[@]}"
        ;;
    members:2) start_members "$(cd "$caller" && realpath "$2")" ;;
    member:2) start_member "$2" ;;
    down:1) down ;;
    *) fail "$usage" ;;
esac
