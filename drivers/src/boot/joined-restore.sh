
# The first master of a restore starts etcd from a snapshot, which the members deliver in compressed parts.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

fetch_part() {
    case $(signal PART "$1") in
    200) ;;
    400) fail "the snapshot cannot be restored: $(head -c 300 "$folder/join.part")" ;;
    *) return 1 ;;
    esac
}

restore_snapshot() {
    local part image data=/var/lib/etcd tools=/run/jeroboam-etcd peer="https://$ADDRESS:2380"
    find "$data" -mindepth 1 -delete
    for ((part = 0; part < SNAPSHOT_PARTS; part++)); do
        await 300 "part $part of the snapshot" fetch_part "$part"
        (umask 077 && gzip -dc <"$folder/join.part" >>"$data/snapshot.db")
    done
    rm "$folder/join.part"
    # Node images have no etcdutl, but etcd's container image does. These checks pull it if it is missing.
    run_kubeadm init phase preflight --config "$folder/init.yaml"
    image=$(kubeadm config images list --config "$folder/init.yaml" | grep '/etcd:')
    ctr -n k8s.io images unmount --rm "$tools" 2>/dev/null || true
    mkdir -p "$tools"
    ctr -n k8s.io images mount "$image" "$tools"
    # Clients that have seen later revisions must list again, also after a second restore of one snapshot.
    "$tools/usr/local/bin/etcdutl" snapshot restore "$data/snapshot.db" --data-dir "$data/restored" --name "$(name)" \
        --initial-cluster "$(name)=$peer" --initial-advertise-peer-urls "$peer" --bump-revision "$(date +%s)000" --mark-compacted
    ctr -n k8s.io images unmount --rm "$tools"
    mv "$data/restored/member" "$data"
    rm -r "$data/restored" "$data/snapshot.db"
}

# kubeadm finds etcd's members by their pods, and the restored ones have the addresses of servers that are gone.
forget_other_masters() {
    kube delete nodes -l node-role.kubernetes.io/control-plane --field-selector "metadata.name!=$(name)" --wait=false
    kube -n kube-system delete pods -l tier=control-plane --field-selector "spec.nodeName!=$(name)" --force --wait=false
}
