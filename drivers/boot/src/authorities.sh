
# Other authorities may take the place of those of a machine's birth at any time: it finds them in its metadata. What it has to do then is the
# function `recertify` of its role.

# Seconds between two looks.
pause=30

# under NAME JSON: what this machine is told under a name, into $told; whether it is told anything.
under() {
    local pattern="\"jeroboam[.]$1\": *\"([^\"]+)\""
    [[ $2 =~ $pattern ]] && told="${BASH_REMATCH[1]}"
}

# adopt JSON: writes down all that is to be trusted, and the key with which this machine signs, if it signs.
adopt() {
    local told part=0 trusted=''
    while under "ca[.]$part" "$1"; do
        trusted+="$told"
        part=$((part + 1))
    done
    trusted=$(printf '%b' "$trusted")
    [ -n "$trusted" ] && [ "$trusted" != "$(cat "$folder/ca.crt" 2>/dev/null)" ] || return 0
    if under 'ca[.]key' "$1"; then printf '%b\n' "$told" >"$folder/ca.key"; fi
    echo "$trusted" >"$folder/ca.new"
    mv "$folder/ca.new" "$folder/ca.crt"
}

# Whether the authority that signs is still the one under which the machine's programs run.
same_signer() { [ "$(signer "$folder/ca.crt")" = "$(signer "$folder/followed.crt")" ]; }

# renew JSON: follows what it is told. That it has is written down last, so whatever is interrupted is done again.
renew() {
    adopt "$1"
    [ "$(cat "$folder/ca.crt")" != "$(cat "$folder/followed.crt" 2>/dev/null)" ] || return 0
    : >"$folder/reason"
    (recertify)
    cp "$folder/ca.crt" "$folder/followed.crt"
}

# answer JSON SUCCESS|FAILURE REASON: to whoever waits until all machines have other authorities; once, if it went well.
answer() {
    local told SIGNAL_TOKEN SIGNAL_URL="$SIGNAL_URL"
    under signal_token "$1" && [ "$told" != "$(cat "$folder/answered" 2>/dev/null)" ] || return 0
    SIGNAL_TOKEN="$told"
    under rotation "$1"
    SIGNAL_URL="${SIGNAL_URL%/*/*}/$told/signal"
    signal "$2" "$(name) $3"
    [ "$2" = FAILURE ] || echo "$SIGNAL_TOKEN" >"$folder/answered"
}

# Whoever cannot follow says why, and is started anew. A shell within this one may fail without harm, so it says nothing.
follow_authorities() {
    local said='' interval
    set -eEuo pipefail
    trap '[ "$BASH_SUBSHELL" != 0 ] || { answer "$said" FAILURE "has failed: $BASH_COMMAND $(cat "$folder/reason")"; sleep 60; }' ERR
    while :; do
        said=$(metadata || true)
        renew "$said"
        answer "$said" SUCCESS 'has the authorities'
        # Nodes should switch to the new CA at about the same time, so they poll faster before that.
        interval=$pause
        [[ $said != *'"both"'* ]] || interval=$((pause < 4 ? pause : 4))
        sleep "$interval"
    done
}

# For a machine whose programs have just been started.
watch_authorities() {
    cp "$folder/ca.crt" "$folder/followed.crt"
    daemon authorities follow_authorities
}
