# shellcheck shell=bash
# Sourced by the scripts that run in the node of `make helm`.
set -euo pipefail

# They change mounts and packet filters, and must never do so on the host.
[[ $PWD == /clone && $(uname -n) == node ]] || { echo "run make helm instead" >&2; exit 2; }

fail() { echo "FAILED: $*" >&2; exit 1; }

# eventually SECONDS WHAT COMMAND…: repeats the command until it succeeds.
eventually() {
    local end=$((SECONDS + $1)) output
    until output=$("${@:3}" 2>&1); do
        [ "$SECONDS" -lt "$end" ] || fail "$2, after $1 s: $output"
        sleep 1
    done
}

images() { ctr --namespace k8s.io images "$@"; }
