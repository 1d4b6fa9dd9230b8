
# Installs the Helm charts of $folder/addons (cloud/addons/mod.rs describes its lines) and reports their state in a ConfigMap.
# Every master runs this, but only the holder of a Lease acts.
# shellcheck shell=bash disable=SC2154 # common.sh defines $folder

# Emptied by a reboot, like the uptime that is stored in it.
addon_state=/run/jeroboam-addons
addon_helm=/opt/jeroboam-helm
# Seconds after which a Lease or a pending release counts as abandoned. It exceeds the time limit of every call between two renewals.
addon_patience=180

addon_kubectl() { kubectl --request-timeout=20s "$@"; }
addon_uptime() { cut -d . -f 1 /proc/uptime; }

# addon_abandoned KEY VALUE: whether KEY has had this VALUE for too long. Only this master's clock is used.
addon_abandoned() {
    local file="$addon_state/seen-$1" value since
    [ ! -e "$file" ] || read -r since value <"$file"
    [ "${value:-}" = "$2" ] || { echo "$(addon_uptime) $2" >"$file"; return 1; }
    [ $(($(addon_uptime) - since)) -ge "$addon_patience" ]
}

# Creates, renews or takes over the Lease. The resource version makes the API server reject the second of two masters that try at once.
addon_lease() {
    local lease version holder verb=replace
    lease=$(addon_kubectl -n kube-system get lease jeroboam-addons --ignore-not-found \
        -o 'jsonpath={.metadata.resourceVersion} {.spec.holderIdentity}') || return 1
    read -r version holder <<<"$lease"
    if [ -z "$version" ]; then
        verb=create
    elif [ "$holder" != "$(name)" ]; then
        addon_abandoned lease "$version" || return 1
    fi
    addon_kubectl "$verb" --validate=false -f - >/dev/null <<LEASE
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: jeroboam-addons, namespace: kube-system, resourceVersion: "$version"}
spec: {holderIdentity: "$(name)", leaseDurationSeconds: $addon_patience, renewTime: "$(date -u +%FT%T.000000Z)"}
LEASE
}

# addon_online COMMAND…: runs a command with a time limit, the cluster's proxies and the cloud's CAs.
addon_online() {
    local proxy=()
    addon_lease || { echo "this master could not renew its Lease" >&2; return 1; }
    [ ! -s "$folder/proxy" ] || mapfile -t proxy <"$folder/proxy"
    vouchers >"$addon_state/ca.crt"
    timeout -k 5 140 env "${proxy[@]}" HOME="$addon_state" SSL_CERT_FILE="$addon_state/ca.crt" "$@"
}

# Downloads Helm unless the image has it. Prints the reason of a failure.
addon_fetch_helm() {
    local url sum archive="$addon_helm/helm.tar.gz"
    ! command -v helm >/dev/null || return 0
    read -r _ _ url sum < <(grep "^helm $(uname -m) " "$folder/addons") ||
        { echo "the image lacks helm, and the add-on catalog names none for $(uname -m)"; return 1; }
    mkdir -p "$addon_helm/new"
    addon_online curl -fsSL -m 120 --max-filesize 200M -o "$archive" "$url" 2>&1 || { echo "cannot download $url"; return 1; }
    sha256sum -c --status <<<"$sum  $archive" || { echo "$url does not have the SHA-256 of the add-on catalog"; return 1; }
    tar -xzf "$archive" -C "$addon_helm/new" --no-same-owner --strip-components 1 --wildcards '*/helm' 2>&1 &&
        mv "$addon_helm/new/helm" "$addon_helm/helm" 2>&1 && rm "$archive"
}

# The functions below read the variables of one line of the manifest, which reconcile_addons sets.

# Prints KIND/NAME:DESIRED:AVAILABLE:GENERATION:OBSERVED:RELEASE for the workloads that kubectl's arguments select.
addon_workloads() {
    local fields='{.kind}/{.metadata.name}:{.spec.replicas}{.status.desiredNumberScheduled}:'
    fields+='{.status.availableReplicas}{.status.numberAvailable}:{.metadata.generation}:{.status.observedGeneration}:'
    fields+='{.metadata.annotations.meta\.helm\.sh/release-namespace}/{.metadata.annotations.meta\.helm\.sh/release-name}'
    addon_kubectl get deployments,daemonsets,statefulsets "$@" -o "jsonpath={range .items[*]}$fields{\"\\n\"}{end}"
}

# addon_release_workloads KUBECTL-ARGUMENT…
addon_release_workloads() {
    local all
    all=$(addon_workloads "$@" -l app.kubernetes.io/managed-by=Helm) || return 1
    grep ":$namespace/$addon\$" <<<"$all" || true
}

# Each kind of Secret has two functions. The first writes $conf, and the second adds the other files to $files.
addon_cloud_config() {
    [ -s /etc/openstack/cloud.conf ] || { echo "this master has no Keystone trust"; return 1; }
    { sed 's|^ca-file=.*|ca-file=/etc/config/ca.crt|' /etc/openstack/cloud.conf; sed -n 's/^config //p' "$folder/addons"; } >"$conf"
}

addon_cloud_files() { files+=(/etc/openstack/ca.crt); }

# Keeps the Secret with cloud.conf current. The digest is recorded last, so an interrupted restart is repeated.
addon_secret() {
    local conf="$addon_state/cloud.conf" secret="$addon-cloud-config" digest stored workloads workload
    local files=("$conf")
    "addon_${cloud}_config" || return 1
    digest=$(sha256sum <"$conf" | cut -c -32)
    stored=$(addon_kubectl -n "$namespace" get secret "$secret" --ignore-not-found -o 'jsonpath={.metadata.annotations.digest}') || return 1
    [ "$stored" != "$digest" ] || return 0
    "addon_${cloud}_files" || return 1
    addon_kubectl create namespace "$namespace" >/dev/null 2>&1
    # Client-side apply would copy the CA bundle into an annotation, which is too small for it.
    addon_kubectl -n "$namespace" create secret generic "$secret" "${files[@]/#/--from-file=}" --dry-run=client -o yaml |
        addon_kubectl apply --server-side --force-conflicts -f - >/dev/null || return 1
    workloads=$(addon_release_workloads -n "$namespace") || return 1
    for workload in $workloads; do
        addon_kubectl -n "$namespace" patch "${workload%%:*}" >/dev/null \
            -p "{\"spec\": {\"template\": {\"metadata\": {\"annotations\": {\"jeroboam.cloud-config\": \"$digest\"}}}}}" || return 1
    done
    addon_kubectl -n "$namespace" annotate --overwrite secret "$secret" "digest=$digest" >/dev/null
}

# addon_install SPEC: the digest SPEC becomes a label of the release.
addon_install() {
    local source=(--version "$version") path=$repository/ crds force=()
    [[ $repository = oci://* ]] || { source+=(--repo "$repository"); path=; }
    printf '%s\n' "$values" >"$addon_state/values.json"
    addon_fetch_helm || return 1
    crds=$(sed -n "s/^crds $addon //p" "$folder/addons")
    if [ -n "$crds" ]; then
        # They are too large for a release.
        addon_online helm template "$path$crds" "${source[@]}" >"$addon_state/crds.yaml" &&
            addon_lease && addon_kubectl apply --server-side --force-conflicts -f "$addon_state/crds.yaml" >/dev/null || return 1
    fi
    # Helm 4 would conflict with the defaults that an operator writes into its objects.
    [[ $(helm version --short) != v4* ]] || force=(--server-side=true --force-conflicts)
    addon_online helm upgrade --install "$addon" "$path$chart" "${source[@]}" -n "$namespace" --create-namespace \
        -f "$addon_state/values.json" --labels "jeroboam-spec=$1" --history-max 3 --timeout 2m "${force[@]}" >/dev/null ||
        { [ $? -lt 124 ] || echo "helm did not finish in time"; return 1; }
}

# addon_expected REVISION-UID: prints how many workloads the release has, so that a deleted one is noticed.
addon_expected() {
    local file="$addon_state/count-$addon" uid count manifest
    [ ! -e "$file" ] || read -r uid count <"$file"
    if [ "${uid:-}" != "$1" ]; then
        addon_fetch_helm >&2 && manifest=$(addon_online helm get manifest "$addon" -n "$namespace") || return 1
        count=$(grep -cE '^kind: *"?(Deployment|DaemonSet|StatefulSet)"? *$' <<<"$manifest")
        echo "$1 $count" >"$file"
    fi
    echo "$count"
}

# addon_available WORKLOAD…: prints the state of an installed add-on.
addon_available() {
    local workload object desired available generation observed
    for workload; do
        IFS=: read -r object desired available generation observed _ <<<"$workload"
        # A DaemonSet that matches no node wants no pod, and does not work either.
        if [ "$generation" != "$observed" ] || [ "${available:-0}" -lt "${desired:-0}" ] || [ "${available:-0}" = 0 ]; then
            echo "waiting: $object has ${available:-0} of ${desired:-0} pods available"
            return
        fi
    done
    echo ok
}

# Takes one add-on a step further. The last line of its output is the state, or after a failure the reason.
addon_step() {
    local spec revisions secret uid status installed expected workloads more=
    [ "$cloud" != unavailable ] || { echo "$values"; return 1; }
    [ "$cloud" = - ] || addon_secret || return 1
    spec=$(sha256sum <<<"$repository $chart $version $values" | cut -c -32)
    # Helm stores each revision of a release in a Secret.
    revisions=$(addon_kubectl -n "$namespace" get secrets -l "owner=helm,name=$addon" -o \
        'jsonpath={range .items[*]}{.metadata.labels.version} {.metadata.name} {.metadata.uid} {.metadata.labels.status} {.metadata.labels.jeroboam-spec}{"\n"}{end}') || return 1
    read -r _ secret uid status installed < <(sort -rn <<<"$revisions")
    case "$status" in
    pending-* | uninstalling)
        # Helm refuses to touch such a release, even if the process that left it is dead.
        addon_abandoned "release-$addon" "$uid" || { echo installing; return; }
        addon_kubectl -n "$namespace" delete secret "$secret" >/dev/null || return 1
        ;;
    deployed)
        expected=$(addon_expected "$uid") && workloads=$(addon_release_workloads -A) || return 1
        if [ "$installed" = "$spec" ] && [ "$(wc -w <<<"$workloads")" -ge "$expected" ]; then
            if [ "$workload_namespace" != - ]; then
                more=$(addon_workloads -n "$workload_namespace") || return 1
                [ -n "$more" ] || { echo "waiting: $workload_namespace has no workloads yet"; return; }
            fi
            # shellcheck disable=SC2086 # one word per workload
            addon_available $workloads $more
            return
        fi
        ;;
    esac
    addon_install "$spec" && echo installing
}

# addon_report STATE: writes to the ConfigMap, unless it says so already.
addon_report() {
    local state
    state=$(printf '%s' "$1" | tr -c '[:alnum:] .,:;/()_=<>+@-' ' ' | tr -s ' ' | cut -c -300)
    grep -qxF "$addon=$state" <<<"$reported" ||
        addon_kubectl -n kube-system patch configmap jeroboam-addons --type merge -p "{\"data\": {\"$addon\": \"$state\"}}" >/dev/null
}

# Uninstalls an add-on that the cluster no longer asks for. Its entry in the ConfigMap goes last, so that this is repeated until it is done.
addon_remove() {
    grep -q "^$addon=" <<<"$reported" || return 0
    if [ "$namespace" != - ]; then
        addon_fetch_helm && addon_online helm uninstall "$addon" -n "$namespace" --ignore-not-found --timeout 2m >/dev/null || return 1
        addon_kubectl -n "$namespace" delete secret "$addon-cloud-config" --ignore-not-found >/dev/null || return 1
    fi
    addon_kubectl -n kube-system patch configmap jeroboam-addons --type merge -p "{\"data\": {\"$addon\": null}}" >/dev/null
}

# One pass over all add-ons. A failure goes into the ConfigMap, and the next pass tries again.
reconcile_addons() (
    set +eE
    trap - ERR
    umask 077
    export PATH="$PATH:$addon_helm" LC_ALL=C
    mapfile -t addons < <(sed -n 's/^addon //p' "$folder/addons" 2>/dev/null)
    mapfile -t removals < <(sed -n 's/^remove //p' "$folder/addons" 2>/dev/null)
    [ "${#addons[@]}${#removals[@]}" != 00 ] && mkdir -p "$addon_state" && cd "$addon_state" && exec 9>lock && flock -n 9 || exit 0
    rm -f starting
    # shellcheck disable=SC2016 # a Go template
    reported=$(addon_kubectl -n kube-system get configmap jeroboam-addons --ignore-not-found \
        -o 'go-template={{range $name, $state := .data}}{{$name}}={{$state}}{{"\n"}}{{end}}') || exit 0
    if [ -z "$reported" ]; then
        [ "${#addons[@]}" != 0 ] || exit 0
        # All names at once and without the Lease, so that the cluster is not healthy while some are missing or no master can act.
        names=("${addons[@]%% *}")
        names=("${names[@]/%/=installing}")
        addon_kubectl -n kube-system create configmap jeroboam-addons "${names[@]/#/--from-literal=}" >/dev/null
    fi
    addon_lease || exit 0
    for line in "${removals[@]}"; do
        read -r addon namespace <<<"$line"
        output=$(addon_remove 2>&1) || addon_report "failed to uninstall: ${output##*$'\n'}"
    done
    renewed=$SECONDS
    for line in "${addons[@]}"; do
        read -r addon namespace workload_namespace cloud repository chart version values <<<"$line"
        if [ $((SECONDS - renewed)) -ge 10 ]; then
            addon_lease || exit 0
            renewed=$SECONDS
        fi
        if output=$(addon_step 2>&1); then
            addon_report "${output##*$'\n'}"
            [ "${output##*$'\n'}" = ok ] || : >starting
        else
            failed=yes
            echo "add-on $addon: $output"
            addon_report "failed: $(grep -m 1 '^Error' <<<"$output" || echo "${output##*$'\n'}")"
        fi
    done
    # A quick pass would also repeat a failed download.
    [ -z "${failed:-}" ] || rm -f starting
    exit 0
)

# The API server's kubeconfig for the Keystone webhook, which listens on this master's loopback address. The webhook's certificate is
# self-signed, or in an older cluster the API server's, which it does not reload after a CA rotation. So it is not verified.
write_keystone_auth_config() {
    local pair=/etc/kubernetes/keystone-webhook/apiserver
    mkdir -p /etc/kubernetes/pki "${pair%/*}"
    [ -s $pair.crt ] || openssl req -x509 -newkey rsa:2048 -nodes -days 36500 -subj /CN=keystone -keyout $pair.key -out $pair.crt
    cat >/etc/kubernetes/pki/keystone-webhook.yaml <<CONFIG
apiVersion: v1
kind: Config
clusters: [{name: keystone, cluster: {server: "https://127.0.0.1:8443/webhook", insecure-skip-tls-verify: true}}]
users: [{name: apiserver, user: {}}]
contexts: [{name: webhook, context: {cluster: keystone, user: apiserver}}]
current-context: webhook
CONFIG
}
