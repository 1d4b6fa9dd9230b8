
# Makes a container fit for a kubelet, and keeps it from its host's kernel settings.
confine() {
    local setting shown groups
    # A kubelet insists on these. It is shown files that say so; of the real ones only those of the machine's own network can be changed.
    mount --bind /proc/sys /proc/sys
    mount --bind /proc/sys/net /proc/sys/net
    mount -o remount,bind,ro /proc/sys
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
        shown=$(mktemp)
        echo "${setting#*=}" >"$shown"
        mount --bind "$shown" "/proc/sys/${setting%=*}"
    done
    # It reads the kernel's log, too.
    ln -sf /dev/null /dev/kmsg
    for groups in /sys/fs/cgroup /sys/fs/cgroup/*/; do
        ! mountpoint -q "$groups" || mount -o remount,bind,rw "$groups"
    done
    mount --make-rshared /
}
