
# Adopts the members' URL and CAs that the owner has published
# (drivers/openstack/src/kubernetes/members.rs), once the join route responds with them.
# shellcheck shell=bash disable=SC2154 # common.sh defines $folder

follow_members() (
    local url authorities proxy candidate=$folder/candidate.crt
    # The services for tunnels and rotations both call this.
    exec 9>"$folder/members.lock" && flock -w 60 9 || return 0
    read -r url authorities < <(as_node -n kube-system get configmap kubelet-config -o 'jsonpath={.metadata.annotations.jeroboam\.members}{"\n"}')
    [[ $url == https://* ]] && authorities=$(base64 -d <<<"$authorities") || return 0
    [ "$url $authorities" != "$(<"$folder/join.url") $(<"$folder/cloud.crt")" ] || return 0
    cat /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt - <<<"$authorities" >"$candidate" 2>/dev/null
    for proxy in '' "$(<"$folder/join.proxy")"; do
        [ "$(curl -sS -m 10 -x "$proxy" --cacert "$candidate" -H 'Content-Type: application/json' -d '{"token": "-", "claim": "-"}' \
            -o /dev/null -w '%{http_code}' "$url")" = 401 ] || continue
        mv "$candidate" "$folder/join.crt"
        replace cloud.crt <<<"$authorities"
        replace join.url <<<"$url"
        echo "the members are now at $url"
        return
    done
)
