#!/usr/bin/env bash
# test-install.sh deb|image|git [DIST-DIR]: installs Jeroboam outside the checkout as a user would, starts three members, and runs a real
# container through a kill of the leader. `deb` and `image` take their file from DIST-DIR (default: dist); `git` installs the commit HEAD.
#
# The file of each method in test-install/ defines:
#   install_members       installs the program, and sets `socket` to the Docker socket's path as the members see it
#   jeroboam_on N ARG…    runs the program as member N would
#   start_member N        starts member N with the files in $work/N as its /etc/jeroboam; `etc N` prints that path
#   kill_member N         kills it with SIGKILL
#   revive_member N       starts it again
#   check_installation    checks the details of this method, at the end
#   remove_members        cleans up
. "$(dirname "$0")/env.sh"

method="${1:-}"
[[ "$method" =~ ^(deb|image|git)$ ]] || fail "usage: test-install.sh deb|image|git [DIST-DIR]"
checkout=$PWD
dist=$(realpath -m "${2:-dist}")
# shellcheck disable=SC2034 # the methods name their containers by it
name="jeroboam-install-$$"
socket=/var/run/docker.sock
bay=""

docker() { as_root env docker "$@"; }
address() { echo "127.0.0.1:$((19600 + 10 * $1 + ${2:-0}))"; }

# newest PATTERN: the latest file in the dist directory with such a name.
newest() {
    find "$dist" -maxdepth 1 -name "$1" -printf '%T@ %p\n' 2>/dev/null | sort -n | tail -n 1 | cut -d' ' -f2- | grep . ||
        fail "no $1 in $dist; run: make package"
}

# api MEMBER METHOD PATH [BODY]
api() {
    curl -sS --noproxy '*' --fail-with-body --max-time 60 -X "$2" -H 'X-Auth-Token: install' -H 'Content-Type: application/json' \
        ${4:+-d "$4"} "http://$(address "$1")/v1/$3"
}

# shows MEMBER PATH JQ-CONDITION
shows() { api "$1" GET "$2" | jq -e "$3"; }

# eventually DESCRIPTION COMMAND…
eventually() {
    local deadline=$((SECONDS + 60))
    until "${@:2}" >"$work/last" 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || { cat "$work/last" >&2; fail "timed out waiting until $1"; }
        sleep 0.2
    done
    echo "ok: $1"
}

# expect DESCRIPTION EXPECTED FOUND
expect() {
    [ "$2" = "$3" ] || fail "$1: expected \"$2\", found \"$3\""
    echo "ok: $1"
}

configure() {
    local member=$1 etc entry="bootstrap = true"
    etc=$(etc "$member")
    [ "$member" = 1 ] || entry="token = \"$(jeroboam_on 1 member add --quiet)\""
    cp -r "$work/pki/member-$member" "$work/$member/tls"
    printf '[[token]]\ntoken = "install"\nproject_id = "p"\nuser_id = "u"\nroles = ["admin"]\n' >"$work/$member/tokens.toml"
    cat >"$work/$member/jeroboam.toml" <<CONFIG
api = { listen = "$(address "$member")", tokens = "$etc/tokens.toml" }
peer = { listen = "$(address "$member" 1)", tls_dir = "$etc/tls" }
cluster = { $entry }
drivers.docker.endpoint = "unix://$socket"
CONFIG
}

run_container() {
    api "$1" POST containers "{\"name\": \"$2\", \"image\": \"jeroboam/busybox:1\", \"bay_uuid\": \"$bay\", \"command\": \"sleep 1000\"}" >/dev/null
    api "$1" PUT "containers/$2/start" >/dev/null
}

running() { docker ps -q --no-trunc --filter "label=jeroboam.cluster=$bay"; }

# shellcheck source=/dev/null
. "scripts/test-install/$method.sh"
scripts/install.sh
stop_docker=no
scripts/docker.sh started || stop_docker=yes
scripts/docker.sh up
work=$(mktemp -d)
finish() {
    remove_members || true
    [ -z "$bay" ] || "$checkout/scripts/docker.sh" clear "jeroboam.cluster=$bay"
    as_root rm -rf "$work"
    [ "$stop_docker" = no ] || "$checkout/scripts/docker.sh" down
}
trap finish EXIT
chmod 755 "$work"
mkdir "$work"/{1,2,3,pki}
cd "$work" || exit

install_members
version=$(jeroboam_on 0 --version)
[[ "$version" =~ ^jeroboam\ [0-9.]+\ \([0-9a-f]{7,}(-dirty)?\)$ ]] || fail "--version names no commit: $version"
echo "ok: installed $version"
jeroboam_on 0 pki init --dir "$work/pki" >/dev/null
jeroboam_on 0 pki member 1 2 3 --dir "$work/pki" >/dev/null
as_root chown -R "$(id -u)" "$work/pki"
for member in 1 2 3; do
    configure "$member"
    start_member "$member"
    eventually "member $member votes" shows "$member" jeroboam/status ".voters | length == $member"
done

api 2 POST baymodels '{"name": "small", "coe": "swarm", "image_id": "none", "keypair_id": "none"}' >/dev/null
bay=$(api 3 POST bays '{"name": "web", "baymodel_id": "small"}' | jq -r .uuid)
eventually "the bay is complete" shows 1 bays/web '.status == "CREATE_COMPLETE"'
leader=$(api 1 GET jeroboam/status | jq .leader)
term=$(api 1 GET jeroboam/status | jq .term)
survivor=$((leader % 3 + 1))
jeroboam_on "$survivor" ownership pin web "$leader" >/dev/null
eventually "the leader owns the bay" shows "$survivor" jeroboam/ownership ".ownership[0].member == $leader"
run_container "$survivor" before
container=$(running)
expect "Docker runs one container" 1 "$(wc -w <<<"$container")"

kill_member "$leader"
eventually "a leader is elected after the kill" shows "$survivor" jeroboam/status ".term > $term and .leader != null"
expect "a command runs in the container" alive "$(api "$survivor" PUT 'containers/before/execute?command=echo+alive' | jq -r .output)"
expect "the container is the same one" "$container" "$(running)"
run_container "$survivor" after
expect "Docker runs two containers" 2 "$(running | wc -l)"
revive_member "$leader"
eventually "the killed member serves both containers" shows "$leader" containers '.containers | length == 2'

api "$leader" DELETE bays/web >/dev/null
eventually "the bay is deleted" shows "$leader" bays '.bays == []'
expect "its containers are gone" "" "$(running)"
check_installation
echo "test-install: PASS ($method)"
