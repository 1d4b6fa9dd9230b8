#!/usr/bin/env bash
# Builds `jeroboam` as it was at a commit (default: the release a3c8d5e) and prints the binary's path. The result is cached.
. "$(dirname "$0")/env.sh"

commit="${1:-a3c8d5e}"
directory="$JEROBOAM_CACHE/releases/$commit"
if [ ! -x "$directory/jeroboam" ]; then
    git cat-file -e "$commit^{commit}" 2>/dev/null || fail "commit $commit is not in this clone; run: git fetch --unshallow"
    rm -rf "$directory"
    mkdir -p "$directory/source"
    git archive "$commit" | tar -x -m -C "$directory/source"
    # The sources are the commit's. The profile and the flags are today's, so that the compiled dependencies can be shared.
    cp .cargo/config.toml "$directory/source/.cargo/"
    sed -i '/^\[profile\./,/^\[workspace\.lints\.rust\]/{/^\[workspace\.lints\.rust\]/!d}' "$directory/source/Cargo.toml"
    { sed -n '/^\[profile\.dev\]/,/^\[profile\.release\]/p' Cargo.toml | sed '$d; /^\[profile\.dev\.package\]/a node.opt-level = 0'; } \
        >>"$directory/source/Cargo.toml"
    # Cargo hashes the wrapper's path into the workspace's file names. Without one, a commit with today's version would replace today's build.
    export RUSTC_WORKSPACE_WRAPPER="$directory/rustc-$commit"
    printf '#!/bin/sh\nexec "$@"\n' >"$RUSTC_WORKSPACE_WRAPPER"
    chmod +x "$RUSTC_WORKSPACE_WRAPPER"
    (
        export CARGO_BUILD_BUILD_DIR="$CARGO_TARGET_DIR" CARGO_TARGET_DIR="$directory/target"
        cd "$directory/source"
        cargo build --locked --workspace --bin jeroboam >&2
    )
    cp "$directory/target/debug/jeroboam" "$directory/jeroboam.new"
    mv "$directory/jeroboam.new" "$directory/jeroboam"
    rm -rf "$directory/target"
fi
echo "$directory/jeroboam"
