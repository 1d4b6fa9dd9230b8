#!/bin/bash
# The program in a node's user data. Without arguments, it redeems the node's token for the boot script, and runs that, also after a reboot.
# With SUCCESS or FAILURE and a reason, it reports the result of the boot, and the logs in join.log. POLL and a step is a heartbeat.
# A CA rotation sets JOIN_TOKEN, and uses POLL with a phase. PART and a number fetches a part of a snapshot into join.part.

folder=/etc/jeroboam
# A token expires after this many seconds at the latest.
patience=86400

chmod 700 "$folder"
[ -s "$folder/join.claim" ] || od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$folder/join.claim"
cat /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt "$folder/cloud.crt" >"$folder/join.crt" 2>/dev/null

# send JSON-FIELDS: prints the response's status, and leaves its body in join.response. The members may be behind the user's proxy.
send() {
    local proxy status claim=$folder/join.claim
    [ -z "${JOIN_TOKEN:-}" ] || [ ! -s "$folder/rotation.claim" ] || claim=$folder/rotation.claim
    for proxy in '' "$(<"$folder/join.proxy")"; do
        status=$(printf '{"token": "%s", "claim": "%s", %s}' "${JOIN_TOKEN:-$(<"$folder/join.token")}" "$(<"$claim")" "$1" |
            curl -sS -m 30 --connect-timeout 10 -x "$proxy" --cacert "$folder/${trusted:-join.crt}" -H 'Content-Type: application/json' -d @- \
                -o "$folder/join.${output:-response}" -w '%{http_code}' "$(<"$folder/join.url")" 2>"$folder/join.error") && echo "$status" && return
    done
    echo 000
}

# The owner reads the console log of a node that it has not heard from.
complain() {
    local cause="status $1"
    [ "$1" != 000 ] || cause=$(head -n 1 "$folder/join.error")
    echo "jeroboam: $(<"$folder/join.url"): $cause" | tee /dev/console
    sleep 5
}

# cloud-init starts this program only once. The unit does so after each reboot, until the boot has succeeded.
enable_resumption() {
    local unit=/etc/systemd/system/jeroboam-boot.service
    [ ! -s "$unit" ] || return 0
    printf '%s\n' '[Unit]' 'Description=Resumes the boot of this node' 'Wants=network-online.target' \
        'After=network-online.target cloud-final.service' "ConditionPathExists=!$folder/reported" '[Service]' Environment=HOME=/root \
        "ExecStart=$BASH $folder/join" '[Install]' WantedBy=cloud-init.target >"$unit"
    systemctl enable -q --no-reload jeroboam-boot
    sync "$folder" "$folder"/* "$unit" /etc/systemd/system{,/cloud-init.target.wants}
}

fetch() {
    local version systemd=false status trusted=''
    enable_resumption
    [ ! -e "$folder/booted" ] || { finish SUCCESS "it is up" && return; }
    [ ! -s "$folder/setup" ] || exec bash "$folder/setup"
    # The boot script reads this dump too.
    containerd config dump >"$folder/containerd.dump" &
    version=$(kubeadm version -o short | tr -cd '[:alnum:].+-')
    wait $! || : >"$folder/containerd.dump"
    [[ $(<"$folder/containerd.dump") != *"SystemdCgroup = true"* ]] || systemd=true
    # Reading the system's CAs takes most of a poll's processor time, so they are added only after a failure.
    [ ! -s "$folder/cloud.crt" ] || trusted=cloud.crt
    while [ "$SECONDS" -lt "$patience" ]; do
        status=$(send "\"kubeadm_version\": \"$version\", \"systemd_cgroups\": $systemd")
        case $status in
        200) sync "$folder/join.response" && mv "$folder/join.response" "$folder/setup" && exec bash "$folder/setup" ;;
        204) sleep 1 ;;
        400) cat "$folder/join.response" && break ;;
        000) if [ -n "$trusted" ]; then trusted=''; else complain "$status"; fi ;;
        *) complain "$status" ;;
        esac
    done
    return 1
}

# report SUCCESS|FAILURE REASON
report() {
    local succeeded=false reason status refusals=0 logs=''
    [ "$1" != SUCCESS ] || succeeded=true
    [ "$1" != FAILURE ] || [ ! -s "$folder/join.log" ] || logs=", \"log\": \"$(tail -c 16384 "$folder/join.log" | base64 -w 0)\""
    rm -f "$folder/join.log"
    reason=$(printf '%s' "$2" | LC_ALL=C tr -c '[:alnum:] .,:;/()_=-' ' ' | cut -c -400)
    while [ "$SECONDS" -lt "$patience" ]; do
        status=$(send "\"succeeded\": $succeeded, \"reason\": \"$reason\"$logs")
        [ "$status" != 204 ] || return 0
        # A member of an earlier release refuses the logs.
        [ "$status" != 400 ] || logs=''
        # A recorded success ends the token, and its response may have been lost.
        [ "$status" != 401 ] || [ $((++refusals)) -lt 6 ] || break
        complain "$status"
    done
    return 1
}

# The script must not run again on a node that the owner takes as booted, so that is recorded first.
finish() {
    touch "$folder/booted"
    sync "$folder"
    report "$@"
    touch "$folder/reported"
}

case ${1:-} in '') fetch ;; POLL) send "\"reason\": \"$2\"" ;; PART) output=part send "\"part\": $2" ;; SUCCESS) finish "$@" ;; *) report "$@" ;; esac
