
# Explains a failed boot to a tenant who has no SSH access: the program that has crashed, and the ends of the logs.
# shellcheck shell=bash disable=SC2154 # common.sh defines these variables

# Prints the newest log file of each static pod of the control plane that does not run.
logs_of_stopped_pods() {
    local program
    for program in etcd kube-apiserver kube-controller-manager kube-scheduler; do
        if [ ! -e "/etc/kubernetes/manifests/$program.yaml" ] || is_running "$program"; then continue; fi
        find /var/log/pods -path "*/kube-system_$program-*.log" -size +0 -printf '%T@ %p\n' | sort -n | tail -n 1 | cut -d ' ' -f 2
    done
}

# Prints the last words of the first program that keeps exiting, if there is one.
crash_cause() {
    local file program
    if [ -s /var/lib/kubelet/config.yaml ] && [ "$(systemctl show -P SubState kubelet)" = auto-restart ]; then
        echo "the kubelet exits: $(journalctl _SYSTEMD_UNIT=kubelet.service -n 1 -o cat | sed 's/.* err=//')"
        return
    fi
    read -r file < <(logs_of_stopped_pods) || return 0
    program=${file%/*}
    # Each line starts with a time, a stream and a flag.
    echo "${program##*/} exits: $(cut -d ' ' -f 4- "$file" | grep -aiE 'error|fatal|panic|^[EF][0-9]{4} ' | tail -n 1)"
}

# A pod network or a cloud controller that does not install keeps the first master from becoming ready.
failed_addon() {
    [ -s "$folder/addons" ] || return 0
    # shellcheck disable=SC2016 # a Go template
    kube -n kube-system get configmap jeroboam-addons -o 'go-template={{range $name, $state := .data}}add-on {{$name}} {{$state}}{{"\n"}}{{end}}' |
        grep -m 1 '^add-on [^ ]* failed'
}

# The members accept 16 KiB.
log_ends() {
    local file
    echo "== $log"
    tail -c 6000 "$log"
    echo "== journalctl -u kubelet"
    journalctl -u kubelet -n 60 -o cat | tail -c 5500
    read -r file < <(logs_of_stopped_pods) || return 0
    echo "== $file"
    tail -c 4000 "$file"
}

# report_failure REASON
report_failure() {
    local reason=$1 cause
    log_ends >"$folder/join.log" 2>/dev/null
    cause=$({ crash_cause; failed_addon; } 2>/dev/null | head -n 1)
    [ -z "$cause" ] || reason="$(shorten 170 <<<"$reason"); $(shorten 220 <<<"$cause")"
    bash "$folder/join" FAILURE "$reason"
}
