
# The stages of a rotation of all keys; drivers/openstack/src/rotation/keys.rs has their order. They may call only functions that the nodes
# of all releases have, and each may be repeated. Until the last one, a master adds to the keys that it has, which the members may have
# forgotten.
# shellcheck shell=bash disable=SC2154,SC2153,SC2034 # common.sh, kubeadm.sh and the node's settings define and use these variables

# These stages leave the cluster's CA as it is.
recertify() { :; }

# restart_control_plane [CONTAINER…]: the API server is ready only if its member of etcd is.
restart_control_plane() {
    kill_containers etcd kube-apiserver "$@"
    sleep 2
    await 600 "the API server" api_is_ready "$ADDRESS"
}

# Whether the API server has the file with the keys of Secrets. An early master lacks it, and a user may have supplied another.
has_encryption() { [ -s "$pki/encryption.yaml" ]; }

# accept_new_keys NAME
accept_new_keys() {
    local entry
    entry=$(<"$folder/secrets.key")
    accept_keys "$1"
    if has_encryption && ! grep -qF "$entry" "$pki/encryption.yaml"; then
        sed "s|\"}]|\"},$entry]|" "$pki/encryption.yaml" | rewrite "$pki/encryption.yaml"
    fi
    restart_control_plane
}

# move_first FILE TEXT: kubeadm pairs a key with the first entry of its file.
move_first() {
    local old
    old=$(<"$1")
    printf '%s\n' "$2" "${old/"$2"/}" | grep . | rewrite "$1"
}

# use_new_keys NAME
use_new_keys() {
    local entry name
    entry=$(<"$folder/secrets.key")
    rewrite "$pki/etcd/ca.key" <"$folder/etcd.key"
    move_first "$pki/etcd/ca.crt" "$(<"$folder/$1.etcd.crt")"
    rm -f "$pki"/etcd/{server,peer,healthcheck-client}.{crt,key} "$pki"/apiserver-etcd-client.{crt,key}
    for name in etcd-server etcd-peer etcd-healthcheck-client apiserver-etcd-client; do
        run_kubeadm init phase certs "$name" --config "$folder/init.yaml"
    done
    sync "$pki"/etcd/* "$pki"/apiserver-etcd-client.*
    rewrite "$pki/sa.key" <"$folder/accounts.key"
    move_first "$pki/sa.pub" "$(public_key "$pki/sa.key")"
    if has_encryption && grep -qF ",$entry" "$pki/encryption.yaml"; then
        sed "s|,$entry||; s|\"keys\":\[|&$entry,|" "$pki/encryption.yaml" | rewrite "$pki/encryption.yaml"
    fi
    restart_control_plane kube-controller-manager
}

kubelet_is_healthy() { curl -sk -m 5 --noproxy '*' "https://$ADDRESS:10250/healthz"; }

# A kubelet that starts fetches new tokens for its pods. Otherwise it does that only every 48 minutes.
renew_tokens() {
    # It reports its pods as not ready just after it starts, so nodes take turns.
    sleep $((NUMBER % 4 * 6))
    systemctl restart kubelet
    await 300 "the kubelet" kubelet_is_healthy
}

# call_etcd PATH [CURL-OPTION…]
call_etcd() {
    curl -sSf --no-progress-meter -m 300 --noproxy '*' --cacert "$pki/etcd/ca.crt" --cert "$pki/apiserver-etcd-client.crt" \
        --key "$pki/apiserver-etcd-client.key" "${@:2}" "https://127.0.0.1:2379/v3/$1"
}

# The API server may just have compacted up to the same revision, so each attempt reads it again.
compact_etcd() {
    local status revision='"revision": *"([0-9]+)"'
    status=$(call_etcd maintenance/status -d '{}') && [[ $status =~ $revision ]] &&
        call_etcd kv/compaction -d "{\"revision\": \"${BASH_REMATCH[1]}\", \"physical\": true}"
}

# padding BYTES: a transaction that takes this much room in etcd's log, and changes nothing.
padding() {
    local key
    key=$(printf jeroboam-padding | base64)
    printf '{"compare": [{"key": "%s", "target": "VALUE", "value": "%s"}], "success": [{"request_delete_range": {"key": "%s"}}]}' \
        "$key" "$(head -c "$1" /dev/zero | base64 -w 0)" "$key"
}

last_segment() { printf '%s\n' "$wal"/*.wal | tail -n 1; }

# Fills the log until etcd has begun a segment after $stale.
leave_segment() {
    [ "$(last_segment)" = "$stale" ] || return 0
    call_etcd 'kv/txn?[1-8]' -d "@$folder/padding"
    [ "$(last_segment)" != "$stale" ]
}

# etcd closes the segments that it would not need for its next start. That is also its own rule for deleting them.
has_closed_segment() {
    local first
    first=$(find /proc/[0-9]*/fd -lname "$wal/*.wal" -printf '%l\n' 2>/dev/null | sort | head -n 1) || true
    [[ -n $first && $first > $stale ]]
}

# It does that at its next checkpoint, which comes after 10,000 entries.
reach_checkpoint() {
    # An etcd that is stopping has closed some segments too.
    if has_closed_segment && call_etcd maintenance/status -d '{}'; then return 0; fi
    call_etcd 'kv/txn?[1-1000]' -d "$(padding 1)" --parallel --parallel-max 16
    return 1
}

# Former values stay in etcd's history, in the free pages of its database, and in its write-ahead log.
purge_etcd() {
    local wal stale segment await_pause=0.2
    wal=$(sed -n 's/^ *- --data-dir=//p' /etc/kubernetes/manifests/etcd.yaml | tail -n 1)/member/wal
    await 120 "the compaction of etcd" compact_etcd
    await 120 "the defragmentation of etcd" call_etcd maintenance/defragment -d '{}'
    stale=$(last_segment)
    padding 1000000 >"$folder/padding"
    await 240 "a new segment of etcd's log" leave_segment
    rm "$folder/padding"
    await 240 "a checkpoint of etcd" reach_checkpoint
    for segment in "$wal"/*.wal; do [[ $segment > $stale ]] || rm -f "$segment"; done
    rm -f "$wal"/*.broken
}

# The former keys of Secrets stay. Nothing that they encrypt is left, but an earlier snapshot needs them.
drop_old_keys() {
    signer "$pki/etcd/ca.crt" | rewrite "$pki/etcd/ca.crt"
    public_key "$pki/sa.key" | rewrite "$pki/sa.pub"
    # The boot script would write an empty file again.
    replace accepted <<<''
    rm -f "$folder"/jeroboam-*.{etcd.key,etcd.crt,accounts.key}
    restart_control_plane
    purge_etcd
}
