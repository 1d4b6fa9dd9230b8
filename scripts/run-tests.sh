#!/usr/bin/env bash
# run-tests.sh [TEST-OPTION…]: runs all test binaries of the workspace, several at a time, and prints their output one after the other.
# `cargo test` runs one binary at a time, which leaves the cores idle while tests wait for timeouts.
. "$(dirname "$0")/env.sh"

output=$(mktemp -d)
trap 'rm -rf "$output"' EXIT
# The integration tests take longest, so they start first.
cargo test --workspace --locked --no-run --message-format=json-render-diagnostics |
    jq -rs 'map(select(.executable and .profile.test)) | sort_by(.target.name != "it", .manifest_path)[] |
        [.executable, (.manifest_path | rtrimstr("/Cargo.toml")), .target.name] | @tsv' >"$output/binaries"
[ -s "$output/binaries" ] || fail "cargo built no test binary"

run_binary() {
    local executable=$1 package=$2 name="${2#"$PWD"/} ($3)" log
    log="$output/$(basename "$executable")"
    echo "=== $name" >"$log.log"
    (cd "$package" && exec timeout -k 10 1800 "$executable" --show-output "${@:4}") >>"$log.log" 2>&1 </dev/null || echo "$name" >"$log.failed"
}

while IFS=$'\t' read -r executable package target; do
    while [ "$(jobs -rp | wc -l)" -gt "$(nproc)" ]; do wait -n; done
    run_binary "$executable" "$package" "$target" --test-threads="${RUST_TEST_THREADS:-4}" "$@" &
done <"$output/binaries"
wait

shopt -s nullglob
failed=("$output"/*.failed)
cat "$output"/*.log
[ "${#failed[@]}" = 0 ] || { grep -h '^test .* FAILED$' "$output"/*.log || true; fail "tests failed in: $(cat "${failed[@]}")"; }
