#!/bin/bash
# What the machines of all clusters do when they boot for the first time, whatever their role. cloud-init runs this text with that of the role behind
# it, whose function `boot` does the rest, and then what the machine is told: settings (the words in capitals), keys, and `up`.
#
# Everything may be done again: after a failure, and on a machine that got another image and has its volume still.

folder=/etc/jeroboam
log=/var/log/jeroboam.log
mkdir -p "$folder"
chmod 700 "$folder"

# Reads settings, NAME=value on each line; whatever stands in a value means nothing to the shell.
take() {
    local line
    while IFS= read -r line; do
        [ -z "$line" ] || printf -v "${line%%=*}" '%s' "${line#*=}"
    done
}

# Writes a text into the folder that only root reads, unless there is nothing to write. What is there may be newer, and stays.
hold() {
    local text
    text=$(cat)
    [ -z "$text" ] || [ -s "$folder/$1" ] || printf '%s\n' "$text" >"$folder/$1"
}

# The reason goes to Heat, and from there into the cluster's status.
fail() {
    echo "$*" >"$folder/reason"
    exit 1
}

need() {
    local program
    for program in "$@"; do
        command -v "$program" >/dev/null || fail "the image lacks the program $program"
    done
}

# note_step SUBJECT: is called before a step that may take long.
note_step() { :; }

# await SECONDS WHAT COMMAND…: until the command succeeds. The errors of its last attempt become part of the reason.
await() {
    local end=$((SECONDS + $1)) what="$2" errors
    shift 2
    note_step "$what"
    while [ "$SECONDS" -lt "$end" ]; do
        if "$@" >/dev/null 2>&1; then return 0; fi
        sleep "${await_pause:-2}"
    done
    if "$@" >/dev/null 2>"$folder/errors"; then return 0; fi
    errors=$(<"$folder/errors")
    fail "$what did not come up in time${errors:+: $errors}"
}

# What this machine is called, by its cluster's engine and in the lists of Jeroboam.
name() { printf '%s-%06d' "$PREFIX" "$NUMBER"; }

# signer FILE: of the authorities that are trusted the first one signs.
signer() { openssl x509 -in "$1"; }

# is_current FILE: whether a certificate is of the authority that signs now.
is_current() { openssl verify -no_check_time -CAfile <(signer "$folder/ca.crt") "$1" >/dev/null 2>&1; }

# certify NAME SUBJECT [NAMES]: a key, and a certificate of the cluster's authority for it, good for both ends of a connection.
certify() {
    local wishes="$folder/$1.wishes"
    ! is_current "$folder/$1.crt" || return 0
    printf 'basicConstraints=critical,CA:FALSE\nkeyUsage=critical,digitalSignature\nextendedKeyUsage=serverAuth,clientAuth\n' >"$wishes"
    # All authorities that a cluster ever has are called the same. Those of Magnum before release 21 have no key identifier.
    echo authorityKeyIdentifier=keyid,issuer >>"$wishes"
    [ -z "${3:-}" ] || echo "subjectAltName=$3" >>"$wishes"
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$folder/$1.key"
    openssl req -new -key "$folder/$1.key" -subj "$2" -out "$folder/$1.csr"
    openssl x509 -req -in "$folder/$1.csr" -CA "$folder/ca.crt" -CAkey "$folder/ca.key" -set_serial "0x$(openssl rand -hex 16)" -days 1825 -sha256 \
        -extfile "$wishes" -out "$folder/$1.new"
    mv "$folder/$1.new" "$folder/$1.crt"
}

# All addresses at which this machine is reached, as certificates have them.
reached_at() {
    local address
    for address in 127.0.0.1 "$ADDRESS" "$OUTSIDE" "$BALANCER" "$BALANCER_OUTSIDE"; do
        [ -z "$address" ] || printf 'IP:%s,' "$address"
    done
    printf 'DNS:localhost,DNS:%s' "$(name)"
}

# service NAME COMMAND…: a service that runs from now on, also after the machine was started anew.
service() {
    local name="jeroboam-$1"
    shift
    cat >"/etc/systemd/system/$name.service" <<UNIT
[Unit]
Description=$name of the cluster $CLUSTER
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0
[Service]
EnvironmentFile=-$folder/proxy
ExecStart=$*
Restart=always
RestartSec=5
[Install]
WantedBy=multi-user.target
UNIT
    activate "$name"
}

activate() {
    systemctl daemon-reload
    systemctl enable -q "$1"
    systemctl restart "$1"
}

# restart NAME: such a service, if there is one.
restart() { [ ! -e "/etc/systemd/system/jeroboam-$1.service" ] || systemctl restart "jeroboam-$1"; }

# retire UNIT…: what the image's packages start by themselves, and is started here in another way.
retire() {
    local unit
    for unit in "$@"; do systemctl disable -q --now "$unit" 2>/dev/null || true; done
}

# The volume of this machine, once it is attached.
disk() { find /dev/disk/by-id -name "*${VOLUME:0:20}*" -print -quit 2>/dev/null | grep .; }

# format DISK: gives it a file system, if there is nothing on it yet.
format() {
    local found=0
    blkid -p "$1" || found=$?
    [ "$found" = 2 ] || return 0
    mkfs.ext4 -q "$1"
    # There are programs that begin only in a folder that is empty.
    debugfs -w -R 'rmdir lost+found' "$1" || true
}

# keep FOLDER…: these lie on the machine's volume, if it has one, with what is in them already.
keep() {
    local path kept volume=/var/lib/jeroboam
    [ -n "$VOLUME" ] || return 0
    if ! mountpoint -q "$volume"; then
        await 300 "the volume $VOLUME" disk
        format "$(disk)"
        mkdir -p "$volume"
        echo "$(disk) $volume ext4 defaults 0 2" >>/etc/fstab
        mount "$volume"
    fi
    for path in "$@"; do
        mountpoint -q "$path" && continue
        kept="$volume/$(basename "$path")"
        mkdir -p "$path"
        if [ ! -d "$kept" ]; then
            # The next attempt must not take a partial copy for the whole.
            rm -rf "$kept.new"
            cp -a "$path" "$kept.new" || fail "cannot copy $path to the volume; it needs $(du -sh "$path" | cut -f 1)"
            mv "$kept.new" "$kept"
        fi
        echo "$kept $path none bind 0 0" >>/etc/fstab
        mount "$path"
    done
}

# Programs that ask for something outside do so through the user's proxies, and never to get to the cluster itself.
proxies() {
    local near="localhost,127.0.0.1,169.254.169.254,$ADDRESS,${MASTERS// /,},$BALANCER,$PODS,${SERVICES:+$SERVICES,}10.254.0.0/16,.svc,.local"
    [ -n "$PROXY$PROXY_TLS" ] || return 0
    printf '%s=%s\n' HTTP_PROXY "$PROXY" HTTPS_PROXY "$PROXY_TLS" NO_PROXY "$near,$PROXY_NOT" \
        http_proxy "$PROXY" https_proxy "$PROXY_TLS" no_proxy "$near,$PROXY_NOT" >"$folder/proxy"
}

# What a machine is told at its birth, keys included, its cloud tells whoever asks from there. Containers do not get to ask.
shield() {
    cat >/etc/systemd/system/jeroboam-shield.service <<UNIT
[Unit]
Description=No way for containers to the metadata of their machine
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=$(command -v iptables) -w -t raw -I PREROUTING -d 169.254.169.254 -j DROP
[Install]
WantedBy=multi-user.target
UNIT
    systemctl enable -q --no-reload --now jeroboam-shield
}

# By whom the cloud's services are trusted to be vouched for: the system's authorities, and its own.
vouchers() { cat /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt "$folder/cloud.crt" 2>/dev/null || true; }

# entrust JSON: writes down by which trust the cloud may be asked in its user's name, as a cloud provider of Kubernetes reads it, and as people's
# clients do. Of another one than before nobody sees a half.
entrust() {
    local key pattern trust=() cloud=/etc/openstack
    for key in auth_url trustee_user_id trustee_password trust_id; do
        pattern="\"jeroboam[.]$key\": *\"([^\"]+)\""
        [[ $1 =~ $pattern ]] || return 0
        trust+=("${BASH_REMATCH[1]}")
    done
    mkdir -p "$cloud"
    (
        umask 077
        vouchers >"$cloud/ca.crt"
        printf '[Global]\nauth-url=%s\nuser-id=%s\npassword=%s\ntrust-id=%s\nca-file=%s\n' "${trust[@]}" "$cloud/ca.crt" >"$cloud/cloud.conf.new"
        [ -z "${REGION:-}" ] || echo "region=$REGION" >>"$cloud/cloud.conf.new"
        printf 'clouds:\n  openstack:\n    auth_type: v3password\n    auth: {auth_url: "%s", user_id: "%s", password: "%s", trust_id: "%s"}\n    cacert: %s\n' \
            "${trust[@]}" "$cloud/ca.crt" >"$cloud/clouds.yaml.new"
    )
    mv "$cloud/cloud.conf.new" "$cloud/cloud.conf"
    mv "$cloud/clouds.yaml.new" "$cloud/clouds.yaml"
}

# What the cloud tells this machine of itself now, JSON.
metadata() { curl -sf -m 20 --noproxy '*' http://169.254.169.254/openstack/latest/meta_data.json; }

# Another trust may take the place of the first at any time: the cloud says so in what it tells a machine of itself. Of one that cannot ask it there
# is what it was told at its birth, and otherwise what is written down.
follow() {
    local told
    while :; do
        told=$(metadata) || [ -s /etc/openstack/cloud.conf ] || told="$TRUST"
        entrust "$told"
        sleep 30
    done
}

# daemon NAME FUNCTION: a function of this text as a service, because it goes on when the machine is up.
daemon() { service "$1" "$(command -v bash)" "$folder/boot" "$2"; }

prepare() {
    need curl openssl iptables systemctl
    hostnamectl set-hostname "$(name)"
    grep -qw "$(name)" /etc/hosts || echo "127.0.1.1 $(name)" >>/etc/hosts
    proxies
    shield
    # A node that is meant to have no trust need not poll for one.
    [ "${TRUST:-}" = '{}' ] || daemon trusts follow
}

# login_field NAME: a field of the Keystone login that Heat gives a node whose boot may outlast a token.
login_field() { sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p" <<<"${SIGNAL_LOGIN:-}"; }

# log_in CURL-OPTION…: prints a new token.
log_in() {
    printf '{"auth": {"identity": {"methods": ["password"], "password": {"user": {"id": "%s", "password": "%s"}}}, "scope": {"project": {"id": "%s"}}}}' \
        "$(login_field user_id)" "$(login_field password)" "$(login_field project_id)" |
        curl "$@" -D - -d @- "$SIGNAL_AUTH_URL/auth/tokens" | sed -n 's/^x-subject-token: *\([[:graph:]]*\).*/\1/Ip' | grep .
}

# signal SUCCESS|FAILURE REASON: what became of this machine, for Heat. The same id each time, so that the last word counts.
signal() {
    local reason body proxy options token status refusals=0 trusted="$folder/trusted.crt"
    reason=$(printf '%s' "$2" | tr -c '[:alnum:] .,:;/()_=-' ' ' | cut -c -400)
    body="{\"id\": \"boot\", \"status\": \"$1\", \"reason\": \"$reason\", \"data\": \"${SIGNAL_DATA:-}\"}"
    vouchers >"$trusted"
    for _ in $(seq 60); do
        # The cloud may be near, or behind the user's proxy.
        for proxy in '' "$PROXY"; do
            options=(-sf -m 30 -o /dev/null -x "$proxy" --cacert "$trusted" -H 'Content-Type: application/json')
            token=$SIGNAL_TOKEN
            [ -n "$token" ] || [ -z "${SIGNAL_LOGIN:-}" ] || token=$(log_in "${options[@]}") || continue
            status=$(curl "${options[@]}" -w '%{http_code}' -H "X-Auth-Token: $token" -d "$body" "$SIGNAL_URL") && return
            # The token has expired or the handle is gone, as after a rebuild or a restarted rotation. Retrying would only delay the node.
            [[ $status != 40[134] ]] || [ $((++refusals)) -lt 6 ] || return 0
        done
        sleep 10
    done
}

once() {
    set -eEuo pipefail
    trap '[ -s "$folder/reason" ] || echo "failed: $BASH_COMMAND; the machine has more in $log" >"$folder/reason"' ERR
    prepare
    boot
}

# Brings the machine up; with arguments it calls the function that they name. Why it does not come up is told at once; it goes on trying, because
# what it lacks may come, and then whoever asks for the same again finds it well.
up() {
    [ -z "${SIGNAL_LOGIN:-}" ] || SIGNAL_URL=$(login_field alarm_url)
    [ $# = 0 ] || { "$@"; return; }
    cp "$0" "$folder/boot"
    while :; do
        : >"$folder/reason"
        bash "$0" once >>"$log" 2>&1 && break
        signal FAILURE "$(name): $(cat "$folder/reason")"
        sleep 60
    done
    signal SUCCESS "$(name) is up"
}
