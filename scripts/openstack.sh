#!/usr/bin/env bash
# A small real OpenStack on loopback for the tests: `openstack.sh up [SERVICE…]` installs it into a folder of its own, if need be, and starts it
# (without names: neutron cinder heat glance nova; barbican, octavia and magnum on request); `openstack.sh env` prints what the tests want to know;
# `openstack.sh down` stops it and nothing else.
#
# Keystone is that of keystone.sh, MariaDB and RabbitMQ are Debian's with data folders and ports of their own, the services are the Python index's
# in one venv. They are the real ones with nothing behind them: Neutron binds every port without a network, Cinder's volumes are a driver's that only
# writes down what it was asked, Nova's machines are its own fake. What the first start has made of empty databases is kept, so a later one takes
# seconds. All together want about 2.5 GiB of memory.
. "$(dirname "$0")/env.sh"

usual="neutron cinder heat glance nova"
home="$JEROBOAM_CACHE/openstack"
venv="$home/venv-1"
run="$home/run"
etc="$run/etc"
parts=scripts/openstack
region=here

declare -A port
first="${JEROBOAM_OPENSTACK_PORT:-15510}"
# What is kept in databases names ports.
schema="$home/schema-1-$first.tar"
for name in maria rabbit rabbit_nodes epmd neutron cinder heat glance nova placement barbican octavia magnum; do port[$name]=$((first++)); done

# Where Keystone is, and everybody's password.
known="$(scripts/keystone.sh env)"
export ${known?}
keystone="$JEROBOAM_TEST_KEYSTONE"
password="$JEROBOAM_TEST_KEYSTONE_PASSWORD"
broker="rabbit://guest:guest@127.0.0.1:${port[rabbit]}/"

for file in maria rabbit neutron cinder heat glance nova barbican octavia magnum; do
    # shellcheck disable=SC1090 # these very files
    . "$parts/$file.sh"
done

# machines.sh replaces these two with a profile: settings that override the generated ones, and processes that start before the services.
profile_configure() { :; }
profile_start() { :; }
# shellcheck disable=SC1090 # machines/profile.sh
[ -z "${JEROBOAM_OPENSTACK_PROFILE:-}" ] || . "$JEROBOAM_OPENSTACK_PROFILE"

# What a service says to Keystone of itself: the lines of a section.
as_service() {
    cat <<CONF
auth_url = $keystone
auth_type = password
username = $1
password = $password
project_name = service
user_domain_name = Default
project_domain_name = Default
region_name = $region
CONF
}

# The same with what a service wants to know to check tokens.
checks_tokens() {
    cat <<CONF
[keystone_authtoken]
www_authenticate_uri = $keystone
service_token_roles_required = true
$(as_service "$1")
CONF
}

database() { echo "mysql+pymysql://cloud:$password@127.0.0.1:${port[maria]}/$1"; }

# Runs something that has to succeed; what it says is kept, and shown when it does not.
quietly() {
    local what="$1"
    shift
    "$@" >"$run/log/$what.log" 2>&1 </dev/null || { tail -n 15 "$run/log/$what.log" >&2; fail "$what failed; the whole log is $run/log/$what.log"; }
}

ours() { [ -s "$run/pid/$1" ] && grep -qs "$home" "/proc/$(cat "$run/pid/$1")/"{cmdline,environ}; }

# Starts a process that outlives this script, unless it runs.
begin() {
    local name="$1"
    shift
    ours "$name" && return 0
    (
        cd "$run"
        PYTHONWARNINGS=ignore PYTHONDONTWRITEBYTECODE=1 setsid "$@" >"$run/log/$name.log" 2>&1 </dev/null &
        echo $! >"$run/pid/$name"
    )
}

# One of the Python index's applications: its name, MODULE:NAME, the port, arguments.
begin_api() {
    local name="$1" application="$2" at="$3"
    shift 3
    begin "$name" "$venv/bin/python" "$PWD/$parts/wsgi.py" "$application" "$at" "$@"
    for _ in $(seq 600); do
        curl -s -o /dev/null --max-time 5 "http://127.0.0.1:$at/" && return 0
        ours "$name" || break
        sleep 0.2
    done
    tail -n 15 "$run/log/$name.log" >&2
    fail "$name did not start; the whole log is $run/log/$name.log"
}

end() {
    ours "$1" || { rm -f "$run/pid/$1"; return 0; }
    local pid
    pid=$(cat "$run/pid/$1")
    # Its group, because some have workers.
    kill -- "-$pid" 2>/dev/null || kill "$pid" 2>/dev/null || true
    for _ in $(seq 100); do [ -d "/proc/$pid" ] || break; sleep 0.1; done
    [ -d "/proc/$pid" ] && kill -9 -- "-$pid" 2>/dev/null || true
    rm -f "$run/pid/$1"
}

install_packages() {
    local missing=() policy=/usr/sbin/policy-rc.d own=no
    command -v mariadbd >/dev/null || missing+=(mariadb-server-core mariadb-client-core)
    [ -d /usr/lib/rabbitmq ] || missing+=(rabbitmq-server)
    [ "${#missing[@]}" -gt 0 ] || return 0
    echo "openstack: installing ${missing[*]} (apt-get)"
    # What only tests start must not be left running as a service of the system.
    if [ ! -e "$policy" ]; then
        own=yes
        printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
        as_root chmod +x "$policy"
    fi
    local status=0 log="$run/log/install-packages.log" apt="apt-get -y -q -o DPkg::Lock::Timeout=300"
    as_root env DEBIAN_FRONTEND=noninteractive sh -c "$apt update && $apt install --no-install-recommends ${missing[*]}" >"$log" 2>&1 || status=$?
    [ "$own" = no ] || as_root rm -f "$policy"
    [ "$status" = 0 ] || { tail -n 15 "$log" >&2; fail "apt-get failed; the whole log is $log"; }
}

install_services() {
    [ -e "$venv/complete" ] && return 0
    echo "openstack: installing the services (a few minutes, 800 MiB)"
    rm -rf "$venv"
    quietly install-venv python3 -m venv "$venv"
    # One cycle's releases, which were seen to fit together.
    quietly install-services "$venv/bin/pip" install -q --disable-pip-version-check neutron==29.0.0 cinder==29.0.0 openstack-heat==27.0.1 \
        glance==33.0.0 nova==34.0.0 openstack-placement==16.0.0 barbican==23.0.0 octavia==19.0.0 pymysql waitress python-heatclient
    touch "$venv/complete"
}

# Databases with their tables: from what the first start kept, or from nothing.
prepare() {
    [ -e "$run/prepared" ] && return 0
    mkdir -p "$etc"
    for name in neutron cinder heat glance nova barbican octavia; do "${name}_configure"; done
    profile_configure
    if [ -e "$schema" ]; then
        tar -C "$run" -xf "$schema"
    else
        echo "openstack: making the databases (a minute or two)"
        maria_create
        maria_start
        for name in neutron cinder heat glance nova octavia; do "${name}_schema"; done
        end maria
        tar -C "$run" -cf "$schema.new" maria && mv "$schema.new" "$schema"
    fi
    touch "$run/prepared"
}

# `service=port` of everything that is to be in the catalog.
catalog() {
    for name in "$@"; do
        echo "$name=${port[$name]}"
        [ "$name" != nova ] || echo "placement=${port[placement]}"
    done
}

install_all() {
    mkdir -p "$run/pid" "$run/log" "$run/state"
    install_packages
    install_services
}

up() {
    local services="${*:-$usual}" pairs
    for name in $services; do
        [[ " neutron cinder heat glance nova barbican octavia magnum " = *" $name "* ]] || fail "there is no service $name here"
    done
    install_all
    curl -s -o /dev/null "$keystone" || touch "$run/keystone-is-ours"
    scripts/keystone.sh up
    # shellcheck disable=SC2086 # names are words
    pairs=$(catalog $services)
    # shellcheck disable=SC2086 # pairs are words
    quietly people "$venv/bin/python" "$parts/seed.py" people $pairs
    prepare
    maria_start
    rabbit_start
    profile_start
    for name in $services; do "${name}_start"; done
    # shellcheck disable=SC2086 # pairs are words
    quietly things "$venv/bin/python" "$parts/seed.py" things $pairs
    echo "openstack: $services at $keystone"
}

down() {
    [ -d "$run" ] || return 0
    for file in "$run"/pid/*; do
        name=$(basename "$file")
        [ -e "$file" ] && [ "$name" != rabbit ] && [ "$name" != maria ] && end "$name"
    done
    rabbit_stop
    end maria
    [ ! -e "$run/keystone-is-ours" ] || scripts/keystone.sh down
    rm -rf "$run"
}

case "${1:-}" in
    up) shift; up "$@" ;;
    install) install_all ;;
    env)
        echo "$known JEROBOAM_TEST_OPENSTACK=$keystone JEROBOAM_TEST_OPENSTACK_PASSWORD=$password"
        ! ours magnum || echo "JEROBOAM_TEST_MAGNUM=$(cat "$run/pid/magnum")@127.0.0.1:${port[magnum]}"
        ;;
    down) down ;;
    *) fail "usage: openstack.sh up [SERVICE…] | install | env | down" ;;
esac
