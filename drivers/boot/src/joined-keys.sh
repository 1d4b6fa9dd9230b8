
# The sets of keys that a master accepts beside its own; drivers/openstack/src/records/key_sets.rs describes them. The owner also sends this
# file to running masters, so it may call only functions that those of all releases have.
# shellcheck shell=bash disable=SC2154 # common.sh and kubeadm.sh define these variables

# rewrite FILE: the API server must never read a part of the new text.
rewrite() {
    (umask 077 && cat >"$1.new")
    sync "$1.new"
    mv "$1.new" "$1"
}

# add_last FILE TEXT
add_last() { [[ $(<"$1") == *"$2"* ]] || printf '%s\n' "$(<"$1")" "$2" | rewrite "$1"; }

public_key() { openssl pkey -in "$1" -pubout; }

# accept_keys NAME: trusts that set's CA of etcd, and the tokens that its key has signed.
accept_keys() {
    local certificate=$folder/$1.etcd.crt
    if [ ! -s "$certificate" ]; then
        rm -f "$pki"/etcd/other.crt
        derive_ca "$1.etcd.key" etcd/other etcd-ca
        mv "$pki/etcd/other.crt" "$certificate"
        rm "$pki/etcd/other.key"
    fi
    add_last "$pki/etcd/ca.crt" "$(<"$certificate")"
    add_last "$pki/sa.pub" "$(public_key "$folder/$1.accounts.key")"
}

# A master that boots after a rotation has stopped halfway must work with both halves.
accept_other_keys() {
    local name names=()
    [ ! -s "$folder/accepted" ] || read -ra names <"$folder/accepted"
    for name in "${names[@]}"; do accept_keys "$name"; done
}
