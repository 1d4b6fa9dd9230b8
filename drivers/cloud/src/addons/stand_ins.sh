# Stand-ins for what boot/addons.sh calls, for script_tests.rs. The cluster is the files in $CLUSTER_FILES: each holds what kubectl prints for
# one query. Calls that change something are appended to the file `calls`.
# shellcheck shell=bash disable=SC2034 # addons.sh reads the variables

folder=$CLUSTER_FILES
addon_state="$folder/state-$MASTER"
addon_helm="$folder/downloaded"

name() { echo "$MASTER"; }
vouchers() { cat /etc/ssl/certs/ca-certificates.crt 2>/dev/null; }
addon_uptime() { echo "$UPTIME"; }

show() { cat "$folder/$1" 2>/dev/null || true; }

write_lease() {
    local pattern='resourceVersion: "([0-9]*)".*holderIdentity: "([^"]+)"' version
    [[ $(cat) =~ $pattern ]] || return 1
    read -r version _ < <(show lease)
    [ "${BASH_REMATCH[1]}" = "$version" ] || return 1
    echo "$((version + 1)) ${BASH_REMATCH[2]}" >"$folder/lease"
}

kubectl() {
    local pattern='"data": \{"([^"]+)": "([^"]*)"\}\}$'
    case "$*" in
    *"get lease"*) show lease ;;
    *"--validate=false"*) write_lease ;;
    *"get configmap"*) show states ;;
    *"create configmap"*) printf '%s\n' "$@" | sed -n 's/^--from-literal=//p' >"$folder/states" ;;
    *"patch configmap"*)
        [[ $* =~ $pattern ]] || return 1
        { show states | grep -v "^${BASH_REMATCH[1]}="; echo "${BASH_REMATCH[1]}=${BASH_REMATCH[2]}"; } >"$folder/states.new"
        mv "$folder/states.new" "$folder/states"
        echo report >>"$folder/calls"
        ;;
    *"get secrets"*) show revisions ;;
    *"get secret"*) show digest ;;
    *"get deployments"*managed-by*) show workloads ;;
    *"get deployments"*) show operator-workloads ;;
    *"create secret"*) cat "$addon_state/cloud.conf" ;;
    *apply*crds.yaml*) ;;
    *apply*) cat >"$folder/secret" ;;
    *annotate*) echo "${*: -1}" | cut -d = -f 2 >"$folder/digest" ;;
    *patch*) [ ! -e "$folder/refuse-patch" ] && echo "restart $5" >>"$folder/calls" ;;
    *delete*) echo "delete $6" >>"$folder/calls" ;;
    esac
}

reconcile_addons
