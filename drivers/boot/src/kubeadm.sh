
# The parts of a kubeadm node that masters and workers share. The role defines `credentials`, with which a kubelet requests its certificate.
# shellcheck shell=bash disable=SC2154,SC2034,SC2153 # common.sh and the node's settings define and use these variables

pki=/etc/kubernetes/pki
kubelet_certificate=/var/lib/kubelet/pki/kubelet-client-current.pem

endpoint() { echo "${BALANCER:-${MASTERS%% *}}:$API_PORT"; }

# Bare metal nodes may have only a config drive, which cloud-init has read.
server_metadata() { metadata || cloud-init query ds.meta_data; }

# metadata_value KEY JSON: prints a value of the server's metadata, or nothing.
metadata_value() {
    local told=''
    under "$1" "$2" || true
    echo "$told"
}

# write_kubeconfig FILE ADDRESS USER-FIELDS
write_kubeconfig() {
    (umask 077 && cat >"$1.new") <<CONFIG
apiVersion: v1
kind: Config
current-context: default
clusters:
- {name: default, cluster: {server: "https://$2", certificate-authority: $pki/ca.crt}}
contexts:
- {name: default, context: {cluster: default, user: default}}
users:
- {name: default, user: {$3}}
CONFIG
    mv "$1.new" "$1"
}

# The API server and the kubelet reload this file, so it is replaced atomically.
install_ca() {
    mkdir -p "$pki"
    cp "$folder/ca.crt" "$pki/ca.new"
    mv "$pki/ca.new" "$pki/ca.crt"
}

check_image() {
    need kubeadm kubelet kubectl containerd ctr ip bridge
    [[ $(kubeadm version -o short) =~ ^v1\.([0-9]+) && ${BASH_REMATCH[1]} -ge 31 ]] || fail "the image's kubeadm is older than 1.31"
}

prepare_host() {
    printf '%s\n' overlay br_netfilter vxlan >/etc/modules-load.d/jeroboam.conf
    printf '%s = 1\n' net.ipv4.ip_forward net.bridge.bridge-nf-call-iptables >/etc/sysctl.d/99-jeroboam.conf
    modprobe -a overlay br_netfilter vxlan
    sysctl -q -p /etc/sysctl.d/99-jeroboam.conf
    install_ca
    systemctl enable -q --no-reload kubelet
    write_kubelet_patch
}

# Prints containerd's effective configuration. Each start of the program delays the boot, so the dump is kept.
containerd_settings() {
    local dump=$folder/containerd.dump
    if [ ! -s "$dump" ]; then
        containerd config dump >"$dump.new" || return
        mv "$dump.new" "$dump"
    fi
    cat "$dump"
}

forget_containerd_settings() { rm -f "$folder/containerd.dump"; }

# Comes before each change of containerd's configuration file.
begin_containerd_edit() {
    systemctl stop containerd
    forget_containerd_settings
}

cgroup_driver() { if [[ $(containerd_settings) == *"SystemdCgroup = true"* ]]; then echo systemd; else echo cgroupfs; fi; }

# kubeadm gives all kubelets the settings of the first master's image. With a resolvConf that does not exist, a kubelet starts no pod.
write_kubelet_patch() {
    local resolver=/etc/resolv.conf
    # Pods cannot reach that service's address on the node's loopback interface.
    if systemctl is-active -q systemd-resolved; then resolver=/run/systemd/resolve/resolv.conf; fi
    mkdir -p /etc/kubernetes/patches
    printf '{"resolvConf": "%s", "cgroupDriver": "%s"}\n' "$resolver" "$(cgroup_driver)" \
        >/etc/kubernetes/patches/kubeletconfiguration-jeroboam+merge.json
}

# start_containerd [DIRECTORY]: the directory is moved to the node's volume first. A restart takes a second, so only a change stops it.
start_containerd() {
    if [ -n "${1:+$VOLUME}" ]; then
        systemctl stop containerd
        keep "$1"
    fi
    set_containerd_environment
    set_containerd_registries
    systemctl enable -q --no-reload --now containerd
    await 120 containerd ctr version
}

set_containerd_environment() {
    local directory=/etc/systemd/system/containerd.service.d settings=()
    [ ! -s "$folder/proxy" ] || settings+=("EnvironmentFile=$folder/proxy")
    # Go still reads the system's directories of CAs beside this file.
    [ ! -s "$folder/cloud.crt" ] || settings+=("Environment=SSL_CERT_FILE=$folder/cloud.crt")
    [ "${#settings[@]}" != 0 ] || return 0
    systemctl stop containerd
    mkdir -p "$directory"
    printf '%s\n' '[Service]' "${settings[@]}" >"$directory/jeroboam.conf"
    systemctl daemon-reload
}

set_containerd_registries() {
    if [ -n "$REGISTRY" ]; then
        begin_containerd_edit
        # The sandbox image is containerd's setting, not kubeadm's.
        sed -i -E "s#^(\s*sandbox(_image)? *= *.).*/pause:#\1$REGISTRY/pause:#" /etc/containerd/config.toml
    fi
    [ -n "$INSECURE_REGISTRY" ] || return 0
    printf 'server = "http://%s"\n[host."https://%s"]\nskip_verify = true\n' "$INSECURE_REGISTRY" "$INSECURE_REGISTRY" |
        write_registry_hosts "$INSECURE_REGISTRY" insecure_registry
}

# containerd 2 reads that directory unless it has other settings for registries, although its dump does not always show it.
reads_registry_hosts() {
    local dump
    dump=$(containerd_settings)
    [[ $dump == */etc/containerd/certs.d* ]] ||
        [[ $dump == *"images'.registry]"$'\n'"      config_path = ''"* && $dump != *.registry.mirrors.* ]]
}

# write_registry_hosts REGISTRY SETTING: containerd reads this file at each pull.
write_registry_hosts() {
    reads_registry_hosts || fail "$2 needs config_path = /etc/containerd/certs.d in the image's containerd configuration"
    mkdir -p "/etc/containerd/certs.d/$1"
    cat >"/etc/containerd/certs.d/$1/hosts.toml"
}

# kill_containers NAME…: the kubelet restarts them if their pod still exists.
kill_containers() {
    local name id
    for name in "$@"; do
        for id in $(ctr -n k8s.io containers list -q "labels.\"io.kubernetes.container.name\"==$name"); do
            ctr -n k8s.io tasks kill -s KILL "$id" 2>/dev/null || true
        done
    done
}

# Undoes a failed kubeadm run. `kubeadm reset` would also erase etcd's data.
clean_up() {
    systemctl stop kubelet
    rm -rf /etc/kubernetes/manifests/*.yaml /etc/kubernetes/*.conf /var/lib/kubelet/pki
    # A power cut leaves new files empty, and kubeadm would not replace them.
    find "$pki" -type f -empty -delete
}

clean_up_master() {
    clean_up
    kill_containers kube-apiserver kube-controller-manager kube-scheduler etcd
}

# registration METADATA: the fields that InitConfiguration and JoinConfiguration share.
registration() {
    local uuid='"uuid": *"([0-9a-f-]+)"'
    [[ $1 =~ $uuid ]] || fail "the server's metadata has no UUID"
    cat <<CONFIG
nodeRegistration:
  name: $(name)
  criSocket: unix:///run/containerd/containerd.sock
  # The flavor is the user's choice, and a rebuilt master finds its etcd data on its volume.
  ignorePreflightErrors: [NumCPU, Mem, DirAvailable--var-lib-etcd, FileAvailable--etc-kubernetes-pki-ca.crt]
  kubeletExtraArgs: [$KUBELET_ARGS
    ${LABELS:+"{name: node-labels, value: \"$LABELS\"},"}
    ${TAINTS:+"{name: register-with-taints, value: \"$TAINTS\"},"}
    {name: node-ip, value: "$ADDRESS"}, {name: provider-id, value: "openstack:///${BASH_REMATCH[1]}"}]
CONFIG
    [ ! -d /etc/kubernetes/patches ] || echo 'patches: {directory: /etc/kubernetes/patches}'
}

# join_configuration METADATA ADDRESS: the kubeconfig has the CA, so discovery needs no signature by a token.
join_configuration() {
    write_kubeconfig "$folder/discovery.conf" "$2" "$(credentials "$1")"
    printf '%s\n' 'apiVersion: kubeadm.k8s.io/v1beta4' 'kind: JoinConfiguration' "discovery: {file: {kubeConfigPath: $folder/discovery.conf}}"
    registration "$1"
}

# shorten LENGTH: cuts the middle out of a line, because an error starts with its subject and ends with its cause.
shorten() { tr -s '\t\n ' ' ' | sed -E "s/^(.{$(($1 / 3))}).{5,}(.{$(($1 * 2 / 3 - 5))})\$/\1 ... \2/"; }

# kubeadm_error OUTPUT: the failed preflight checks are followed by a summary without a cause.
kubeadm_error() { { grep -aFm 1 '[ERROR' <<<"$1" || grep -ai error <<<"$1" | grep -v -- --v=5 | tail -n 2; } | shorten 350; }

# run_kubeadm ARGUMENT…: its error becomes the cluster's status reason.
run_kubeadm() {
    local output status=0
    note_step "kubeadm $1"
    output=$(kubeadm "$@" 2>&1) || status=$?
    echo "$output"
    [ "$status" = 0 ] || fail "kubeadm $1 failed: $(kubeadm_error "$output")"
}

as_node() { kubectl --kubeconfig /etc/kubernetes/kubelet.conf --request-timeout 10s "$@"; }

is_ready() { [ "$(as_node get node "$(name)" -o 'jsonpath={.status.conditions[?(@.type=="Ready")].status}')" = True ]; }

as_joining_node() { kubectl --kubeconfig "$folder/discovery.conf" --request-timeout 5s "$@"; }

# fetch_certificate REQUEST: succeeds once the certificate has been issued.
fetch_certificate() { as_joining_node get "$1" -o 'jsonpath={.status.certificate}' | base64 -d >"$folder/kubelet.crt" && [ -s "$folder/kubelet.crt" ]; }

# By default, OpenSSL refuses a common name of more than 64 characters. A Node's name can have 253.
signing_request() {
    openssl req -new -key "$folder/kubelet.key" -subj "/O=system:nodes/CN=system:node:$(name)" -config <(
        printf '%s\n' openssl_conf=init '[init]' stbl_section=limits '[limits]' commonName=max:265 '[req]' distinguished_name=req
    )
}

# Fails if a master that has not switched yet responds, or signs with the previous CA.
request_certificate() {
    local request end=$((SECONDS + 60))
    request=$(as_joining_node create --validate=false -o name -f - <<CONFIG
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata: {generateName: $(name)-}
spec:
  signerName: kubernetes.io/kube-apiserver-client-kubelet
  usages: [digital signature, client auth]
  request: $(signing_request | base64 -w 0)
CONFIG
    ) || return 1
    until fetch_certificate "$request"; do
        [ "$SECONDS" -lt "$end" ] || return 1
        sleep 2
    done
    is_current "$folder/kubelet.crt"
}

# renew_kubelet_certificate ADDRESS: for a new CA. A kubelet that bootstraps by itself takes a minute to reconnect, and its node would be
# marked as not ready.
renew_kubelet_certificate() {
    local file
    file="${kubelet_certificate%current.pem}$(date +%F-%H-%M-%S).pem"
    write_kubeconfig "$folder/discovery.conf" "$1" "$(credentials "$(server_metadata)")"
    openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$folder/kubelet.key"
    await 600 "the kubelet's certificate of the new CA" request_certificate
    # A kubelet reports its pods as not ready just after it starts, so nodes take turns.
    sleep $((NUMBER % 4 * 6))
    (umask 077 && cat "$folder/kubelet.crt" "$folder/kubelet.key" >"$file")
    ln -sf "$file" "$kubelet_certificate"
    write_kubeconfig /etc/kubernetes/kubelet.conf "$1" "client-certificate: $kubelet_certificate, client-key: $kubelet_certificate"
    systemctl restart kubelet
    restart network
}

# The first steps of every node's boot. Sets the caller's $metadata.
begin_boot() {
    forget_containerd_settings
    check_image
    metadata=$(server_metadata) || fail "cannot read the server's metadata"
    adopt "$metadata"
    prepare_host
}

# The last steps of every node's boot.
finish_boot() {
    [ "$POD_NETWORK" != built-in ] || daemon network sync_pod_routes
    watch_authorities
    await 900 "the node's kubelet or pod network" is_ready
}

# Tells the Heat driver that masters can be replaced.
SIGNAL_DATA=kubeadm
