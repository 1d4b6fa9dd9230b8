# shellcheck shell=bash disable=SC2154 # the variables are machines.sh's
# Sourced by machines.sh: three Jeroboam members inside the test cloud, behind the catalog's container-infra endpoint.

members="$run/members"

# Member N has the API port 9520 + N and the peer port 9530 + N.
write_members_config() {
    printf %s "$password" >"$members/password"
    cat >"$members/jeroboam.toml" <<CONF
[keystone]
auth_url = "http://$outside:15035/v3"
username = "admin"
password_file = "$members/password"
project_name = "admin"
trustee_domain_name = "trustees"
trustee_domain_admin_name = "trustee-admin"
trustee_domain_admin_password_file = "$members/password"
# The test Keystone serves one request at a time.
wait = "30s"
[lookups]
wait = "30s"
[drivers.docker]
endpoint = ""
[drivers.heat]
auth_url = "http://$outside:15035/v3"
user = "jeroboam"
password_file = "$members/password"
project = "service"
tenant_projects = true
api_cidr = "$outside/32"
CONF
    cat >"$members/haproxy.cfg" <<CONF
global
    maxconn 1000
    nbthread 1
listen api
    bind $outside:9511
    timeout connect 5s
    timeout client 300s
    timeout server 300s
    retries 3
    option redispatch 1
    option httpchk GET /readyz
    timeout check 10s
    default-server check inter 1s fall 2 rise 1
    server member-1 127.0.0.1:9521
    server member-2 127.0.0.1:9522
    server member-3 127.0.0.1:9523
CONF
}

# start_member NUMBER [ARGUMENT…]: starts it unless it runs, and does not wait. The caller's JEROBOAM_SECTION_KEY variables reach it.
start_member() {
    local name="member-$1"
    [[ $1 = [123] && -x $members/jeroboam ]] || fail "there is no member $1; 'machines.sh members BINARY' starts members 1, 2 and 3"
    ! is_alive "$members/$name.pid" || return 0
    background "members/$name" env -u JEROBOAM_CACHE "$members/jeroboam" server --config "$members/jeroboam.toml" --name "$name" \
        --data-dir "$members/$name" --listen "127.0.0.1:952$1" --peer-listen "127.0.0.1:953$1" --tls-dir "$members/pki/$name" "${@:2}"
}

await_member() {
    inside curl -fs -o /dev/null --max-time 5 --retry 120 --retry-delay 1 --retry-max-time 120 --retry-all-errors "http://127.0.0.1:952$1/readyz" ||
        { tail -n 15 "$members/member-$1.log" >&2; fail "member $1 did not start; the whole log is $members/member-$1.log"; }
}

# start_members BINARY: members that exist are restarted with this binary, and keep their data and configuration.
start_members() {
    local number join
    [ -x "$1" ] || fail "$1 is not a program"
    mkdir -p "$members"
    for number in 1 2 3; do stop_process "$members/member-$number.pid"; done
    # A copy, because a build may replace the original.
    install "$1" "$members/jeroboam"
    if [ -e "$members/joined" ]; then
        for number in 1 2 3; do start_member $number; done
        for number in 1 2 3; do await_member $number; done
    else
        rm -rf "$members"/{pki,member-?,member-?.*.record}
        write_members_config
        "$members/jeroboam" pki init --dir "$members/pki" >/dev/null
        "$members/jeroboam" pki member 1 2 3 --dir "$members/pki" >/dev/null
        join=(--bootstrap)
        for number in 1 2 3; do
            [ $number = 1 ] || join=(--token "$(inside "$members/jeroboam" member add --quiet --data-dir "$members/member-1")")
            start_member $number "${join[@]}"
            await_member $number
        done
        touch "$members/joined"
    fi
    is_alive "$members/haproxy.pid" || background members/haproxy haproxy -f "$members/haproxy.cfg"
    echo "machines: three members behind http://$outside:9511/v1"
}
