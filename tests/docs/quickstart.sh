#!/usr/bin/env bash
# Runs the `sh` blocks of docs/guide/quickstart.md in one shell, in a temporary directory, and checks their output.
# Only the ports and the container image differ from the page, so that the test needs neither port 9511 nor a registry.
# shellcheck source=scripts/env.sh
. "$(dirname "$0")/../../scripts/env.sh"

[ -x "$CARGO_TARGET_DIR/debug/jeroboam" ] || fail "there is no debug build; run: scripts/cargo.sh build --workspace --bins"
work=$(mktemp -d)
finish() {
    # A failed run may leave its cluster's network and container behind.
    if [ -s "$work/cluster" ]; then scripts/docker.sh clear "jeroboam.cluster=$(<"$work/cluster")" || true; fi
    rm -rf "$work"
}
trap finish EXIT

read -r api_port peer_port < <(python3 -c '
import socket
sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(2)]
print(*(each.getsockname()[1] for each in sockets))')

# However the commands end, the server is killed and the cluster's ID is kept for `finish`.
cat >"$work/commands.sh" <<'PRELUDE'
trap 'printf %s "${cluster:-}" >cluster; jobs -pr | xargs -r kill -KILL; wait' EXIT
set -euxo pipefail
PRELUDE
awk '/^```/ { copy = $0 == "```sh"; next } copy' docs/guide/quickstart.md |
    sed "s/127\.0\.0\.1:9511/127.0.0.1:$api_port/g; s|^image=busybox\$|image=jeroboam/busybox:1|" >>"$work/commands.sh"
grep -q "127.0.0.1:$api_port" "$work/commands.sh" || fail "the page no longer names 127.0.0.1:9511"
grep -qx image=jeroboam/busybox:1 "$work/commands.sh" || fail "the page no longer has the line image=busybox"

# An empty environment keeps the caller's proxies, OS_* variables and settings out.
if ! env -i -C "$work" HOME="$work" PATH="$CARGO_TARGET_DIR/debug:$PATH" \
    JEROBOAM__API__LISTEN="127.0.0.1:$api_port" JEROBOAM__PEER__LISTEN="127.0.0.1:$peer_port" \
    timeout --kill-after=3 35 bash commands.sh >"$work/output" 2>"$work/trace" </dev/null; then
    tail -n 18 "$work/output" "$work/quickstart.log" "$work/trace" || true
    fail "a command of docs/guide/quickstart.md failed, or they took more than 35 s"
fi
cat "$work/output"
for expected in '"status": "CREATE_COMPLETE"' '^hello$' '^Linux$' ': healthy'; do
    grep -q "$expected" "$work/output" || fail "the output lacks $expected"
done
