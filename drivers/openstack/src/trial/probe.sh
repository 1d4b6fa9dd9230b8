#!/bin/bash
# The program of a trial's server. It tries the join route and each line of trial.urls at once, and writes the results to the console,
# because that is readable even if the server reaches nothing.

folder=/etc/jeroboam

# say NAME RESULT
say() {
    printf 'jeroboam-trial %s %s\n' "$1" "$(printf '%s' "$2" | head -n 1 | cut -c -200)" | tee /dev/console
}

members() {
    local status
    status=$(bash "$folder/join" POLL trial)
    if [ "$status" = 000 ]; then
        say members "$(<"$folder/join.error")"
    elif [ "$status" = 401 ] && grep -q 'join token' "$folder/join.response"; then
        say members 'status 200'
    else
        say members "foreign $status"
    fi
}

# probe NAME URL
probe() {
    say "$1" "$(curl -sS -m 20 --connect-timeout 10 --cacert "$folder/trial.crt" -o /dev/null -w 'status %{http_code}' "$2" 2>&1)"
}

members &
cat /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt "$folder/cloud.crt" >"$folder/trial.crt" 2>/dev/null
{ read -r http_proxy && read -r https_proxy && read -r no_proxy; } <"$folder/trial.proxies"
export http_proxy https_proxy no_proxy
while read -r name url; do
    probe "$name" "$url" &
done <"$folder/trial.urls"
say images "$(timeout 20 ctr -n k8s.io images ls -q 2>/dev/null | grep -c /kube-apiserver:)"
wait
