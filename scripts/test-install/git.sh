# shellcheck shell=bash disable=SC2154 # the variables are those of test-install.sh
# `cargo install` from a git URL; members are plain processes.

declare -A pids

install_members() {
    cargo_release install --locked --git "file://$checkout" --rev "$(git -C "$checkout" rev-parse HEAD)" --root "$work/root" jeroboam
}

etc() { echo "$work/$1"; }

jeroboam_on() { "$work/root/bin/jeroboam" --data-dir "$work/data-$1" "${@:2}"; }

start_member() {
    "$work/root/bin/jeroboam" server --config "$work/$1/jeroboam.toml" --data-dir "$work/data-$1" >>"$work/$1.log" 2>&1 &
    pids[$1]=$!
}

kill_member() {
    kill -9 "${pids[$1]}"
    wait "${pids[$1]}" 2>/dev/null || true
    unset "pids[$1]"
}

revive_member() { start_member "$1"; }

check_installation() {
    expect "only the product is installed" jeroboam "$(ls "$work/root/bin")"
    expect "the data directory is private" 700 "$(stat -c %a "$work/data-1")"
}

remove_members() { for member in "${!pids[@]}"; do kill_member "$member"; done; }
