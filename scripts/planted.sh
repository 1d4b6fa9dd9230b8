#!/usr/bin/env bash
# Plants known bugs in a test build, one after the other, and shows the check that finds each. Arguments: only these (m8 m18).
. "$(dirname "$0")/env.sh"
. scripts/faults.sh
mkdir -p "$JEROBOAM_CACHE/logs"
messages="$JEROBOAM_CACHE/logs/planted.json"
cargo build --locked --workspace --bin planted
copy="$JEROBOAM_CACHE/planted"
rm -rf "$copy" && mkdir -p "$copy"
git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$copy"
git -C "$copy" apply -p0 tests/planted-bugs.patch
cargo test --manifest-path "$copy/Cargo.toml" "${with_faults[@]}" --test it --no-run --message-format=json >"$messages"
exec "$CARGO_TARGET_DIR/debug/planted" "$messages" "$@"
