
server() { echo "https://${BALANCER:-${MASTERS%% *}}:$API_PORT"; }

recertify() { same_signer || rejoin; }

boot() {
    local marks=()
    [ -z "$LABELS" ] || marks+=("--node-labels=$LABELS")
    [ -z "$TAINTS" ] || marks+=("--register-with-taints=$TAINTS")
    adopt "$(metadata || true)"
    work "${marks[@]}"
}
