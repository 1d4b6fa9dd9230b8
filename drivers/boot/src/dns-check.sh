
# The first master of a new cluster has booted only when the cluster's DNS answers.
# shellcheck shell=bash disable=SC2154,SC2034 # common.sh and the node's settings define and use these variables

# dns_answers ADDRESS: asks for kubernetes.default.svc.cluster.local, and expects one record. Images have no DNS client.
dns_answers() (
    exec 3<>"/dev/udp/$1/53"
    printf 'jb\1\0\0\1\0\0\0\0\0\0\12kubernetes\7default\3svc\7cluster\5local\0\0\1\0\1' | dd iflag=fullblock status=none >&3
    [[ $(timeout 1 dd count=1 status=none <&3 | od -An -tx1 -N8) == " 6a 62 8"?" "?"0 00 01 00 01" ]]
)

check_dns() {
    local address await_pause=0.5
    [ -n "${NODE_CHECKS:-}" ] || return 0
    address=$(kube -n kube-system get service kube-dns -o 'jsonpath={.spec.clusterIP}')
    (await 600 "the cluster's DNS" dns_answers "$address") || fail "the cluster's DNS does not answer: $(
        kube -n kube-system get events --field-selector type=Warning --sort-by .lastTimestamp \
            -o 'jsonpath={range .items[*]}{.involvedObject.name}: {.message}{"\n"}{end}' | grep -E '^(coredns|kube-proxy)' | tail -n 1
    )"
}
