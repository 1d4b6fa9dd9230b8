# shellcheck shell=bash disable=SC2154 # the variables are those of test-install.sh
# The OCI image; members are containers without capabilities, on a read-only root.

install_members() {
    local archive
    archive=$(newest '*.oci.tar')
    image=$(docker load -q -i "$archive" | sed -n 's/^Loaded image: //p')
}

etc() { echo /etc/jeroboam; }

jeroboam_on() {
    if [ "$1" = 0 ]; then
        docker run --rm --network none --user "$(id -u)" -v "$work/pki:$work/pki" "$image" "${@:2}"
    else
        docker exec "$name-$1" jeroboam "${@:2}"
    fi
}

start_member() {
    as_root chown -R 9511 "$work/$1"
    docker run --detach --name "$name-$1" --network host --read-only --cap-drop ALL -v "$work/$1:/etc/jeroboam:ro" \
        -v "$socket:$socket" --group-add "$(stat -c %g "$socket")" "$image" >/dev/null
}

kill_member() { docker kill "$name-$1" >/dev/null; }

revive_member() { docker start "$name-$1" >/dev/null; }

check_installation() {
    expect "the member does not run as root" 9511 "$(stat -c %u "/proc/$(docker inspect -f '{{.State.Pid}}' "$name-1")")"
    expect "the membership record has a volume" 1 "$(docker cp "$name-1:/var/lib/jeroboam-membership" - | tar -t | grep -c '\.record$')"
    docker stop -t 45 "$name-1" >/dev/null
    expect "docker stop ends it gracefully" 0 "$(docker inspect -f '{{.State.ExitCode}}' "$name-1")"
}

remove_members() {
    docker rm -fv "$name"-{1,2,3}
    [ -z "${image:-}" ] || docker rmi "$image"
} >/dev/null 2>&1
