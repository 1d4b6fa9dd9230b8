
# A node's part of a CA rotation with the driver `openstack`; drivers/openstack/src/rotation describes the
# protocol. The role defines `recertify`.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

# replace NAME: writes standard input to a file of the node.
replace() {
    (umask 077 && cat >"$folder/$1.new")
    mv "$folder/$1.new" "$folder/$1"
}

# Whether the node's programs are known to run under the CA that signs now.
same_signer() { [ "$(signer "$folder/ca.crt")" = "$(signer "$folder/followed.crt" 2>/dev/null)" ]; }

# Runs the owner's script, which replaces files, and adopts them. An interrupted switch leaves no record of a signer, and so is repeated
# whichever CA comes next.
apply_rotation() {
    set -eEuo pipefail
    trap '[ -s "$folder/reason" ] || echo "failed: $BASH_COMMAND; the node has more in $log" >"$folder/reason"' ERR
    # shellcheck source=/dev/null
    source "$folder/rotation"
    same_signer || : >"$folder/followed.crt"
    recertify
    cp "$folder/ca.crt" "$folder/followed.crt"
    replace followed <"$folder/phase"
}

rotation_request() { JOIN_TOKEN="$CLUSTER.$(<"$folder/join.claim")" bash "$folder/join" "$@"; }

# Polls the members until the rotation has succeeded, which ends the node's token. One member's refusal may only mean that it lags.
follow_rotation() {
    local refusals=0 changed=$SECONDS delay
    while [ "$refusals" -lt 6 ]; do
        case $(rotation_request POLL "$(cat "$folder/followed" 2>/dev/null)") in
        200)
            mv "$folder/join.response" "$folder/rotation"
            : >"$folder/reason"
            refusals=0
            if bash "$folder/boot" apply_rotation >>"$log" 2>&1; then
                changed=$SECONDS
                continue
            fi
            rotation_request FAILURE "$(cat "$folder/phase" "$folder/reason")"
            sleep 30
            ;;
        204) refusals=0 ;;
        401) refusals=$((refusals + 1)) ;;
        000) follow_members ;;
        esac
        # Nodes should switch at about the same time, but a failed rotation may never be retried.
        delay=$((2 + (SECONDS - changed) / 60))
        sleep $((delay < 60 ? delay : 60))
    done
}

# A service: systemd restarts it when the watch ends. After a switch of the masters only the file `rotating` can tell of a rotation.
await_rotation() {
    local request annotation='jsonpath={.metadata.annotations.jeroboam\.rotation}{"\n"}'
    local limit=1h
    follow_members
    # An open watch would outlast the CA.
    openssl x509 -checkend 3600 -noout -in "$folder/ca.crt" >/dev/null || limit=1m
    [ -s "$folder/rotating" ] || while read -r request; do
        [ -z "$request" ] || [ "$request" = "$(cat "$folder/rotated" 2>/dev/null)" ] || { replace rotating <<<"$request" && break; }
    done < <(timeout "$limit" kubectl --kubeconfig /etc/kubernetes/kubelet.conf get node "$(name)" --watch -o "$annotation")
    if [ ! -s "$folder/rotating" ]; then
        ! openssl x509 -checkend 0 -noout -in "$folder/ca.crt" >/dev/null || return 0
        # Under an expired CA no annotation arrives, so the node asks.
        [[ $(rotation_request POLL '') == 20[04] ]] || { sleep 30 && return; }
        replace rotating <<<expired
    fi
    follow_members
    follow_rotation
    mv "$folder/rotating" "$folder/rotated"
}
