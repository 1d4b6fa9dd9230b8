
# An API server of a new minor version writes its built-in roles when it starts, and exits if a webhook refuses that. A new master cannot
# reach a webhook before its API server is up. So a second one without webhooks, which only this master can call, writes the roles.
# shellcheck shell=bash disable=SC2154,SC2153 # common.sh and the node's settings define these variables

write_roles() (
    local port=$((API_PORT == 6444 ? 6445 : 6444)) flag
    local edits=(-e 's/\(name\|component\): kube-apiserver$/\1: jeroboam-roles/' -e "s/\([Pp]ort[=:] *\)$API_PORT$/\1$port/")
    for flag in bind-address=127.0.0.1 endpoint-reconciler-type=none disable-admission-plugins={Mutating,Validating}AdmissionWebhook; do
        edits+=(-e "/--${flag%=*}=/d" -e "/^    - kube-apiserver$/a\\    - --$flag")
    done
    trap 'rm -f /etc/kubernetes/manifests/jeroboam-roles.yaml' EXIT
    sed "${edits[@]}" -e '/--enable-admission-plugins=/d' /etc/kubernetes/manifests/kube-apiserver.yaml >"$folder/jeroboam-roles.yaml"
    mv "$folder/jeroboam-roles.yaml" /etc/kubernetes/manifests
    API_PORT=$port await 180 "the API server that writes the roles" api_is_ready 127.0.0.1
    # Once it is ready, it puts its own port into this Service. Only the endpoints, which it leaves alone, direct traffic.
    sleep 3
    kube --server "https://127.0.0.1:$port" patch service kubernetes -p "{\"spec\": {\"ports\": [{\"port\": 443, \"targetPort\": $API_PORT}]}}"
)

# A webhook with a long timeout makes the API server exit before it has logged the cause. The kubelet numbers the logs by the restarts.
roles_are_refused() {
    local logs=/var/log/pods/kube-system_kube-apiserver-
    grep -qs 'unable to reconcile .*webhook' "$logs"*/kube-apiserver/*.log || compgen -G "$logs*/kube-apiserver/[1-9]*.log" >/dev/null
}

# Runs beside kubeadm, until the API server is ready. The roles normally take a few seconds, and the API server gives up after 30.
watch_roles() {
    local failures=0 readiness
    while [ "$SECONDS" -lt 1800 ] && sleep 3; do
        readiness=$(ask_api /readyz 2>/dev/null) || continue
        [ "$readiness" != ok ] || return 0
        [[ $readiness == *"[-]poststarthook/rbac/bootstrap-roles"* ]] || continue
        [ $((++failures)) -ge 5 ] || continue
        # If this API server is only slow, a second one would slow it more.
        roles_are_refused || continue
        failures=0
        write_roles
    done
}

start_watching_roles() { systemctl is-active -q jeroboam-roles || systemd-run -q --collect -u jeroboam-roles bash "$folder/boot" watch_roles; }
