#!/usr/bin/env bash
# Builds the release binary, and from it a Debian package and an OCI image, into dist/ or the directory given.
. "$(dirname "$0")/env.sh"

output=$(realpath -m "${1:-dist}")
scripts/install.sh
# A build from an archive sets these itself.
export JEROBOAM_COMMIT="${JEROBOAM_COMMIT:-$(git describe --always --abbrev=7 --dirty --exclude '*' 2>/dev/null || true)}"
cargo_release build --release --locked --package jeroboam
# Not before the build: every crate with C code is recompiled when this variable changes.
export SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022
mkdir -p "$output"
# Symbols stay, so that backtraces and profiles name functions.
strip --strip-debug -o "$work/jeroboam" "$CARGO_TARGET_DIR/release/jeroboam"
scripts/package/deb.sh "$work/jeroboam" "$work/deb" "$output"
scripts/package/image.sh "$work/jeroboam" "$work/image" "$output"
