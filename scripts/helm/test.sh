#!/bin/bash
# Installs the chart in the node of `make helm`, and disturbs it while a client writes through the Service.
. scripts/helm/common.sh

chart=deploy/helm/jeroboam
values=(--set "image.repository=localhost/jeroboam,antiAffinity=preferred,persistence.storageClass=local"
    --set "resources.requests.cpu=10m,networkPolicy.enabled=true")
acknowledged=/var/log/acknowledged
unacknowledged=/var/log/unacknowledged

step() { echo "[${SECONDS}s] $*"; }
expect() { [ "$2" = "$3" ] || fail "$1: expected $2, found $3"; }
release() { helm "$1" jeroboam "$chart" "${values[@]}" --timeout 10m "${@:2}" >>/var/log/helm.log; }
on_pod() { kubectl exec "jeroboam-$1" -- jeroboam "${@:2}"; }
pod() { kubectl get pod "jeroboam-$1" -o "jsonpath={$2}"; }
members() { kubectl get pods -l app.kubernetes.io/name=jeroboam -o json; }
group() { on_pod 0 status --json | jq -r .cluster; }
numbers() { on_pod 0 status --json | jq -r '.members | sort_by(.name) | map(.number) | join(" ")'; }
secrets() { kubectl get secret jeroboam-pki jeroboam-tokens -o json | jq -c '.items[].data' | sha256sum; }
api() { curl -sS --max-time 15 -H "X-Auth-Token: $token" -H 'Content-Type: application/json' "$@"; }
logged() { [[ $(kubectl logs "jeroboam-$1") == *"$2"* ]]; }
none_ready() { members | jq -e 'all(.items[].status.containerStatuses[0]; .ready | not)'; }
expect_no_restarts() { expect "restarts" 0 "$(members | jq '[.items[].status.containerStatuses[0].restartCount] | add')"; }
acknowledged_at_least() { [ "$(wc -l <"$acknowledged")" -ge "$1" ]; }

# is_healthy COUNT: that many pods are ready, and the group consists of exactly their members, all voters.
is_healthy() {
    members | jq -e --argjson count "$1" '.items | length == $count and all(.status.containerStatuses[0].ready and (.metadata.deletionTimestamp | not))' &&
        on_pod 0 status --json | jq -e --argjson count "$1" '.members | length == $count and all(.voter and .reachable)'
}

write_forever() {
    local name address status
    address=$(kubectl get service jeroboam -o 'jsonpath={.spec.clusterIP}')
    while sleep 0.2; do
        name=t${EPOCHREALTIME/./}
        status=$(api -o /dev/null -w '%{http_code}' -d "{\"name\": \"$name\", \"coe\": \"swarm\", \"image_id\": \"i\"}" \
            "http://$address:9511/v1/clustertemplates" 2>/dev/null) || true
        if [ "$status" = 201 ]; then echo "$name" >>"$acknowledged"; else echo "$name $status at $SECONDS s" >>"$unacknowledged"; fi
    done
}

template_names() {
    local url page
    url="http://$(pod "$1" .status.podIP):9511/v1/clustertemplates"
    while [ -n "$url" ]; do
        page=$(api --fail --retry 20 --retry-delay 1 "$url") || fail "pod $1 does not list the templates"
        jq -r '.clustertemplates[].name' <<<"$page"
        url=$(jq -r '.next // ""' <<<"$page")
    done
}

# verify COUNT: the group is whole, accepts new writes, and each member returns every acknowledged one.
verify() {
    local ordinal expected found
    eventually 400 "the group is not healthy" is_healthy "$1"
    eventually 120 "no write is acknowledged" acknowledged_at_least $(($(wc -l <"$acknowledged") + 10))
    expected=$(sort "$acknowledged")
    for ordinal in $(seq 0 $(($1 - 1))); do
        found=$(template_names "$ordinal" | sort)
        expect "writes missing on pod $ordinal" "" "$(comm -23 <(echo "$expected") <(echo "$found"))"
    done
    expect "the Raft group" "$group" "$(group)"
    expect "the Secrets" "$secrets" "$(secrets)"
    expect_no_restarts
    echo "    members $(numbers); all $(wc -l <<<"$expected") acknowledged writes kept; $(wc -l <"$unacknowledged") failed requests so far"
}

# Local volumes stand in for a provisioner. Each is bound once.
create_volumes() {
    local number
    for number in $(seq 12); do
        mkdir -p "/var/volumes/v$number"
        jq -n --arg name "v$number" '{apiVersion: "v1", kind: "PersistentVolume", metadata: {name: $name}, spec: {
            storageClassName: "local", capacity: {storage: "10Gi"}, accessModes: ["ReadWriteOnce"], local: {path: "/var/volumes/\($name)"},
            nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: "kubernetes.io/hostname", operator: "Exists"}]}]}}
        }}'
    done | kubectl create -f - >/dev/null
}

# delete_volume ORDINAL…: deletes the claims, the pods and the data.
delete_volume() {
    local ordinal volumes
    volumes=$(kubectl get pvc "${@/#/data-jeroboam-}" -o 'custom-columns=:.spec.volumeName' --no-headers)
    kubectl delete pvc "${@/#/data-jeroboam-}" --wait=false >/dev/null
    kubectl delete pod "${@/#/jeroboam-}" --ignore-not-found >/dev/null
    xargs kubectl delete pv --timeout=120s <<<"$volumes" >/dev/null
    xargs -I '{}' rm -r '/var/volumes/{}' <<<"$volumes"
}

# refuses SETTING MESSAGE
refuses() {
    local output
    if output=$(helm template "$chart" "${values[@]}" --set "$1" 2>&1); then fail "the chart accepts $1"; fi
    [[ $output == *"$2"* ]] || fail "the error for $1 does not mention $2: $output"
}

check_templates() {
    step "lint, and invalid values"
    helm lint --quiet --strict "$chart" "${values[@]}" --set serviceMonitor.enabled=true
    refuses replicas=2 replicas
    refuses image.repository= repository
    refuses replica=3 replica
    refuses config.peer.listen=a:1 "config.peer.listen is set by the chart"
    refuses config.keystone.auth_url=http://keystone,tokens.existingSecret=tokens "exclude each other"
    refuses config.autoscaler.listen=a:1 "config.autoscaler.listen is set by the chart"
    refuses config.autoscaler.advertise=a:1 "needs tls.existingSecret"
    expect "the autoscaler's ports by default" 0 "$(helm template "$chart" "${values[@]}" | grep -ci 'port: 9514')"
    expect "the autoscaler's ports in the pod, the Service and the policy" 3 \
        "$(helm template "$chart" "${values[@]}" --set config.autoscaler.advertise=a:1,tls.existingSecret=tls | grep -ci 'port: 9514')"
}

install_chart() {
    step "install under the restricted Pod Security Standard"
    kubectl label namespace default pod-security.kubernetes.io/enforce=restricted >/dev/null
    create_volumes
    release install --wait
    token=$(kubectl get secret jeroboam-tokens -o 'jsonpath={.data.admin-token}' | base64 -d)
    group=$(group) secrets=$(secrets)
    touch "$acknowledged" "$unacknowledged"
    write_forever &
    writer=$!
    verify 3
}

delete_leader_pod() {
    step "delete the leader's pod"
    local before leader address
    before=$(numbers)
    leader=$(on_pod 0 status --json | jq -r '.leader as $leader | .members[] | select(.number == $leader) | .name | ltrimstr("jeroboam-")')
    address=$(pod "$leader" .status.podIP)
    kubectl delete pod "jeroboam-$leader" >/dev/null
    verify 3
    expect "the members" "$before" "$(numbers)"
    [ "$(pod "$leader" .status.podIP)" != "$address" ] || fail "the pod kept its address, so its DNS name was not tested"
}

# expect_replaced ORDINAL NUMBERS…: only that pod has another member number than before, and it is a new one.
expect_replaced() {
    local before=("${@:2}") after
    read -ra after <<<"$(numbers)"
    [ "${after[$1]}" -gt "$(printf '%s\n' "${before[@]}" | sort -n | tail -n 1)" ] || fail "pod $1 has no new number: ${after[*]}"
    before[$1]=${after[$1]}
    expect "the members" "${before[*]}" "${after[*]}"
}

delete_one_volume() {
    step "delete the volume of pod 1"
    local before
    read -ra before <<<"$(numbers)"
    delete_volume 1
    verify 3
    expect_replaced 1 "${before[@]}"
}

delete_first_volume_in_a_partition() {
    step "cut all pods off from each other, and delete the volume of pod 0"
    local before rule=(FORWARD -s 10.244.0.0/24 -d 10.244.0.0/24 -j DROP)
    read -ra before <<<"$(numbers)"
    iptables -t mangle -I "${rule[@]}"
    delete_volume 0
    eventually 200 "pod 0 does not wait for its peers" logged 0 "a peer that does not answer may have data"
    # Longer than the liveness probe would tolerate.
    sleep 70
    none_ready >/dev/null || fail "a pod is ready without a quorum"
    if logged 0 "creating a Raft group"; then fail "pod 0 has created a second group"; fi
    expect_no_restarts
    iptables -t mangle -D "${rule[@]}"
    verify 3
    expect_replaced 0 "${before[@]}"
}

rolling_upgrade() {
    step "upgrade to another image tag and configuration"
    local before
    before=$(numbers)
    images tag "$(pod 0 '.spec.containers[0].image')" localhost/jeroboam:next >/dev/null
    values+=(--set "image.tag=next,config.member.weight=50")
    release upgrade
    kubectl rollout status statefulset/jeroboam --timeout=10m >/dev/null
    verify 3
    expect "the members" "$before" "$(numbers)"
    expect "the images" localhost/jeroboam:next "$(members | jq -r '[.items[].spec.containers[0].image] | unique | join(" ")')"
    [[ $(on_pod 2 config show) =~ weight\ =\ 50 ]] || fail "the new configuration is not in use"
}

reinstall() {
    step "uninstall, and install with five members on the kept volumes and Secrets"
    kill "$writer"
    helm uninstall jeroboam --wait --cascade foreground >/dev/null
    release install --wait --set replicas=5
    write_forever &
    writer=$!
    verify 5
}

scale_down() {
    step "scale down to three members"
    local before
    read -ra before <<<"$(numbers)"
    on_pod 0 member remove "${before[4]}" >/dev/null
    on_pod 0 member remove "${before[3]}" >/dev/null
    release upgrade
    kubectl rollout status statefulset/jeroboam --timeout=10m >/dev/null
    verify 3
    expect "the members" "${before[*]:0:3}" "$(numbers)"
}

recover_quorum() {
    step "delete two volumes, and recover from the third"
    # A recovery keeps only what the survivor holds, so no write may be under way.
    kill "$writer"
    template_names 2 >/dev/null
    release upgrade --wait --wait-for-jobs --set 'maintenance.ordinal=2,maintenance.args={recover,--yes}'
    delete_volume 0 1
    release upgrade --wait
    [ "$(group)" != "$group" ] || fail "the recovered group has its old ID"
    group=$(group)
    write_forever &
    writer=$!
    verify 3
}

report() {
    [ -z "${writer:-}" ] || kill "$writer" 2>/dev/null || true
    kubectl describe pods >/var/log/pods.txt || true
}
trap report EXIT

check_templates
install_chart
delete_leader_pod
delete_one_volume
rolling_upgrade
delete_first_volume_in_a_partition
reinstall
scale_down
recover_quorum
step "passed"
