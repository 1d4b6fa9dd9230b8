#!/usr/bin/env bash
# Runs Magnum's tempest plugin, OpenTofu and magnum-ui against three members behind a real Keystone: tests/conformance/README.md.
. "$(dirname "$0")/env.sh"
. scripts/packages.sh

usage="usage: conformance.sh [tempest|opentofu|horizon]... | --record-magnum"
tofu_packages=(opentofu=1.11.5 terraform-provider-openstack=1.31.0)

binary="${JEROBOAM_BINARY:-$CARGO_TARGET_DIR/debug/jeroboam}"
files="$PWD/tests/conformance"
home="$JEROBOAM_CACHE/conformance"
python="$home/python/bin/python"
run="$home/run"
# The fake Heat listens here; member N has the ports 2N and 2N + 1 above it.
first_port="${JEROBOAM_CONFORMANCE_PORT:-15560}"
export PYTHONDONTWRITEBYTECODE=1 PYTHONWARNINGS=ignore

target=jeroboam
if [ "$*" = --record-magnum ]; then
    target=magnum
    set -- tempest
fi
[ $# -gt 0 ] || set -- tempest opentofu horizon
for suite; do [[ "$suite" =~ ^(tempest|opentofu|horizon)$ ]] || fail "$usage"; done
[ "$target" = magnum ] || [ -x "$binary" ] || fail "$binary does not exist; build it, or set JEROBOAM_BINARY"

install_python() {
    cmp -s "$files/requirements.txt" "$home/python/complete" && return 0
    echo "conformance: installing tempest and Horizon"
    fetch_packages "$home/python" --no-deps -r "$files/requirements.txt" || fail "pip failed; the whole log is $home/python.log"
    cp "$files/requirements.txt" "$home/python/complete"
}

install_opentofu() {
    [ "$(cat "$home/opentofu/complete" 2>/dev/null)" != "${tofu_packages[*]}" ] || return 0
    command -v micromamba >/dev/null || lack "the OpenTofu suite needs micromamba to install ${tofu_packages[*]}"
    rm -rf "$home/opentofu"
    timeout 600 micromamba create -y -q -p "$home/opentofu" --override-channels -c conda-forge "${tofu_packages[@]}" </dev/null
    echo "${tofu_packages[*]}" >"$home/opentofu/complete"
}

pids=()
stop_openstack=no
registered=no
stop() {
    if [ "${#pids[@]}" != 0 ]; then
        # Each has its own process group.
        for pid in "${pids[@]}"; do kill -KILL -- "-$pid" || true; done 2>/dev/null
        wait 2>/dev/null
    fi
    [ "$registered" = no ] || "$python" "$files/prepare.py" unregister || true
    [ "$stop_openstack" = no ] || scripts/openstack.sh down
}

# background NAME COMMAND…
background() {
    local name="$1"
    shift
    set -m
    "$@" >"$run/$name.log" 2>&1 </dev/null &
    set +m
    pids+=($!)
}

# await NAME URL: waits until the process that was started last responds.
await() {
    for _ in $(seq 300); do
        kill -0 "${pids[-1]}" 2>/dev/null || break
        curl -fs -o /dev/null --max-time 5 "$2" && return 0
        sleep 0.2
    done
    tail -n 15 "$run/$1.log" >&2
    fail "$1 did not start; the whole log is $run/$1.log"
}

# Services that already run are reused and left running.
start_openstack() {
    local words
    [ -d "$JEROBOAM_CACHE/openstack/run/pid" ] || stop_openstack=yes
    scripts/openstack.sh up neutron glance nova "$@"
    read -r -d '' -a words < <(scripts/openstack.sh env) || true
    export "${words[@]?}"
}

start_magnum() {
    JEROBOAM_MAGNUM_CONDUCTOR=1 start_openstack magnum
    [ -e "$JEROBOAM_CACHE/openstack/run/pid/magnum-conductor" ] || fail "a Magnum without a conductor is running; scripts/openstack.sh down stops it"
    endpoint="http://${JEROBOAM_TEST_MAGNUM#*@}/v1"
}

start_jeroboam() {
    start_openstack
    background fake-heat "$python" "$files/fake_heat.py" "$first_port"
    await fake-heat "http://127.0.0.1:$first_port/v1/any/stacks"
    printf %s "$JEROBOAM_TEST_KEYSTONE_PASSWORD" >"$run/password"
    cat >"$run/jeroboam.toml" <<CONF
[api]
# The tempest plugin expects exactly one conductor.
one_service = true
[keystone]
auth_url = "$JEROBOAM_TEST_KEYSTONE"
username = "admin"
password_file = "$run/password"
project_name = "admin"
trustee_domain_name = "trustees"
trustee_domain_admin_name = "trustee-admin"
trustee_domain_admin_password_file = "$run/password"
# The test Keystone serves one request at a time.
wait = "30s"
[lookups]
wait = "30s"
[drivers.docker]
endpoint = ""
[drivers.heat]
auth_url = "http://127.0.0.1:$first_port/v3"
user = "stacks"
password_file = "$run/password"
project = "stacks"
api_cidr = "127.0.0.0/8"
poll = "300ms"
CONF
    "$binary" pki init --dir "$run/pki" >/dev/null
    "$binary" pki member 1 2 3 --dir "$run/pki" >/dev/null
    local number port join=(--bootstrap)
    for number in 1 2 3; do
        port=$((first_port + 2 * number))
        [ "$number" = 1 ] || join=(--token "$("$binary" member add --quiet --data-dir "$run/member-1")")
        background "member-$number" "$binary" server --config "$run/jeroboam.toml" --name "member-$number" --data-dir "$run/member-$number" \
            --listen "127.0.0.1:$port" --peer-listen "127.0.0.1:$((port + 1))" --tls-dir "$run/pki/member-$number" "${join[@]}"
        await "member-$number" "http://127.0.0.1:$port/readyz"
    done
    # The last member starts as a follower, so writes are forwarded.
    endpoint="http://127.0.0.1:$port/v1"
}

tempest() {
    local mode=check
    [ "$target" = jeroboam ] || mode=record
    "$python" "$files/run_tempest.py" "$mode" "$files/magnum-passes.txt"
}

horizon() { "$python" "$files/run_horizon.py"; }

opentofu() {
    install_opentofu
    local name
    for name in "${!OS_@}" "${!TF_@}"; do unset "$name"; done
    export OS_AUTH_URL="$JEROBOAM_TEST_KEYSTONE" OS_USERNAME=demo OS_PROJECT_NAME=demo OS_PASSWORD="$JEROBOAM_TEST_KEYSTONE_PASSWORD"
    export OS_USER_DOMAIN_NAME=Default OS_PROJECT_DOMAIN_NAME=Default OS_REGION_NAME=here
    export TF_CLI_CONFIG_FILE=/dev/null TF_CLI_ARGS=-no-color TF_INPUT=0 TF_VAR_node_group_command="'$python' '$files/node_group.py'"
    local tofu="$home/opentofu/bin/tofu"
    cp "$files/main.tf" .
    # With -plugin-dir no registry is contacted.
    "$tofu" init -plugin-dir="$home/opentofu/plugins"

    export TF_VAR_node_count=1 TF_VAR_group_node_count=1 TF_VAR_group_max_node_count=2
    "$tofu" apply -auto-approve
    "$tofu" plan -detailed-exitcode
    # The group's new size is above its old maximum.
    export TF_VAR_node_count=2 TF_VAR_group_node_count=3 TF_VAR_group_max_node_count=4
    "$tofu" apply -auto-approve
    "$tofu" plan -detailed-exitcode
    "$tofu" destroy -auto-approve
}

run_suite() {
    mkdir "$run/$1"
    cd "$run/$1"
    local began=$SECONDS
    case "$1" in
        tempest) tempest ;;
        opentofu) opentofu ;;
        horizon) horizon ;;
    esac
    echo "passed in $((SECONDS - began)) s"
}

install_python
rm -rf "$run"
mkdir -p "$run"
trap stop EXIT
if [ "$target" = magnum ]; then start_magnum; else start_jeroboam; fi
registered=yes
"$python" "$files/prepare.py" register "$endpoint"
echo "conformance: $target is ready after $SECONDS s"

# The suites mostly wait, and use different projects, so they run at the same time.
declare -A suite_pids
for suite; do
    background "$suite" run_suite "$suite"
    suite_pids[$suite]=$!
done
failed=()
for suite; do
    status=0
    wait "${suite_pids[$suite]}" || status=$?
    case "$status" in
        0) grep -aE '^([0-9]+ of |(Apply|Destroy) complete|No changes|passed in )' "$run/$suite.log" | sed "s/^/$suite: /" ;;
        77) cat "$run/$suite.log" ;;
        *)
            tail -n 40 "$run/$suite.log"
            failed+=("$suite")
            ;;
    esac
done
[ "${#failed[@]}" = 0 ] || fail "failed: ${failed[*]}; the logs are in $run"
