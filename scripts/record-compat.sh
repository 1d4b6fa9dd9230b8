#!/usr/bin/env bash
# record-compat.sh [COMMIT]: records the compatibility fixture of the cluster version that a commit has; default HEAD. If that version has one
# already, the commit is a later release, and gets a fixture under its own name. See docs/internals/compatibility.md.
. "$(dirname "$0")/env.sh"

commit="${1:-HEAD}"
version=$(git show "$commit:model/src/version.rs" | sed -n 's/^pub const VERSION: u32 = \([0-9]*\);/\1/p')
name=$version fixture="$PWD/tests/compat/fixtures/v$version"
[ ! -e "$fixture" ] || [ "$commit" = HEAD ] || name=$commit fixture="$PWD/tests/compat/fixtures/$commit"
[ ! -e "$fixture" ] || fail "$fixture exists, and a recorded version never changes"
scripts/install.sh
if [ "$commit" = HEAD ]; then
    git diff --quiet HEAD || fail "there are uncommitted changes; a fixture must belong to a commit"
    source=$PWD binary="$CARGO_TARGET_DIR/debug/jeroboam" packages=(--workspace)
else
    binary=$(scripts/build-previous.sh "$commit")
    source="$(dirname "$binary")/source" packages=(--package model)
fi
histories=$(mktemp -d)
trap '[ $? = 0 ] || as_root rm -rf "$fixture"; rm -rf "$histories"' EXIT

record_golden_log() {
    # The tests of a3c8d5e predate the recorder, so it is added to them. Its product code stays as it is.
    if [ ! -e "$source/model/tests/it/golden.rs" ]; then
        cp model/tests/it/golden.rs "$source/model/tests/it/"
        echo 'mod golden;' >>"$source/model/tests/it/main.rs"
        echo 'sha2.workspace = true' >>"$source/model/Cargo.toml"
        sed -i '/let entry = Entry { index: self.index/a crate::golden::record(&entry);' "$source"/model/tests/it/{world,random}.rs
    fi
    (
        cd "$source" || exit
        cargo test "${packages[@]}" --test it --no-run --message-format=json |
            jq -r 'select(.executable and (.manifest_path | endswith("/model/Cargo.toml"))).executable' |
            JEROBOAM_GOLDEN="$histories" xargs -I TESTS env TESTS --quiet --skip golden::
    )
    cat "$histories"/* | gzip -9n >"$fixture/golden.log.gz"
}

cargo build --locked --workspace --bin jeroboam --bin record-compat
# RocksDB writes the host name into its files.
as_root unshare --uts sh -c 'hostname fixture && exec "$@"' - "$CARGO_TARGET_DIR/debug/record-compat" "$binary" "$source/Makefile" "$name"
as_root chown -R "$(id -u):$(id -g)" "$fixture"
# A later release applies entries as its cluster version does.
[ "$name" != "$version" ] || record_golden_log
du -h "$fixture"/*
