
# The first master of a restore starts etcd from a snapshot, which the members deliver in compressed parts. In a wake-up, all masters may do
# that together; $FOUNDERS then lists them (drivers/openstack/src/records/founding.rs).
# shellcheck shell=bash disable=SC2154,SC2153,SC2034 # common.sh and the node's settings define and use these variables

fetch_part() {
    case $(signal PART "$1") in
    200) ;;
    400) fail "the snapshot cannot be restored: $(head -c 300 "$folder/join.part")" ;;
    *) return 1 ;;
    esac
}

# mount_etcd_image CONFIGURATION: at $tools, and sets $image. kubeadm's checks pull it if it is missing, with containerd's registry settings.
mount_etcd_image() {
    run_kubeadm init phase preflight --config "$1"
    image=$(kubeadm config images list --config "$1" | grep '/etcd:')
    ctr -n k8s.io images unmount --rm "$tools" 2>/dev/null || true
    mkdir -p "$tools"
    ctr -n k8s.io images mount "$image" "$tools"
}

# Sets $program; drivers/openstack/src/snapshots/restorable.rs explains the choice.
find_restore_program() {
    local image
    mount_etcd_image "$folder/init.yaml"
    program=$tools/usr/local/bin/etcdutl
    [ ! -x "$program" ] || return 0
    if [[ ${image##*:} =~ ^v?3\.5\. ]]; then program=$tools/usr/local/bin/etcdctl; else mount_etcd_image "$folder/restore.yaml"; fi
    [ -x "$program" ] || fail "the image $image lacks ${program##*/}"
}

free_space() { df --output=avail "$1" | tail -n 1; }

# The data on the volume stays until the restored data is complete.
restore_snapshot() {
    local part program data=/var/lib/etcd file=/var/lib/snapshot.db tools=/run/jeroboam-etcd peer="https://$ADDRESS:2380"
    local started_ms=${FOUNDED_MS:-$(date +%s)000}
    # A member that has voted must keep its log.
    [ ! -e "$folder/founded" ] || return 0
    find_restore_program
    rm -rf "$file" "$data/snapshot.db" "$data/restored"
    # The volume must also hold the restored copy.
    [ $((2 * $(free_space /var/lib))) -ge "$(free_space "$data")" ] || file=$data/snapshot.db
    for ((part = 0; part < SNAPSHOT_PARTS; part++)); do
        await 300 "part $part of the snapshot" fetch_part "$part"
        (umask 077 && gzip -dc <"$folder/join.part" >>"$file")
    done
    rm "$folder/join.part"
    # Clients that have seen later revisions must list again, also after a second restore of one snapshot.
    "$program" snapshot restore "$file" --data-dir "$data/restored" --name "$(name)" --initial-cluster "${FOUNDERS:-$(name)=$peer}" \
        --initial-cluster-token "$started_ms" --initial-advertise-peer-urls "$peer" --bump-revision "$started_ms" --mark-compacted 2>"$folder/errors" ||
        fail "the snapshot cannot be restored: $(tail -n 1 "$folder/errors")"
    ctr -n k8s.io images unmount --rm "$tools"
    [ ! -d "$data/member" ] || mv "$data/member" "$data/restored/former"
    mv "$data/restored/member" "$data"
    rm -r "$data/restored" "$file"
    [ -n "$FOUNDERS" ] || return 0
    sync -f "$data"
    touch "$folder/founded"
    sync "$folder"
}

# That port offers HTTP/2, and does not speak it.
serves_peers() {
    curl -sSf -m 2 --http1.1 --noproxy '*' --cacert "$pki/etcd/ca.crt" --cert "$pki/etcd/peer.crt" --key "$pki/etcd/peer.key" "$1/version"
}

# A starting etcd listens, and then compares its data with each peer's before it serves them. Two that start at once would wait for each
# other until their timeouts. So the founders start in order, and one that is late only costs this wait.
await_earlier_founders() {
    local founder await_pause=0.3
    [ -n "$FOUNDERS" ] || return 0
    run_kubeadm init phase certs all --config "$folder/init.yaml"
    for founder in ${FOUNDERS//,/ }; do
        [ "${founder%%=*}" != "$(name)" ] || break
        (await 20 "the etcd of ${founder%%=*}" serves_peers "${founder#*=}") || : >"$folder/reason"
    done
}

# kubeadm finds etcd's members by their pods, and the restored ones have the addresses of servers that are gone.
forget_other_masters() {
    # Each founder replaces its own.
    [ -z "$FOUNDERS" ] || return 0
    kube delete nodes -l node-role.kubernetes.io/control-plane --field-selector "metadata.name!=$(name)" --wait=false &&
        kube -n kube-system delete pods -l tier=control-plane --field-selector "spec.nodeName!=$(name)" --force --wait=false
}
