# shellcheck shell=bash
# Sourced by env.sh: runs Cargo with the right RocksDB, flags and caches.

# The version of librocksdb-sys ends in that of the library: 0.19.0+11.8.1.
rocksdb_version=$(sed -n '/^name = "librocksdb-sys"$/{n;s/.*+\(.*\)"/\1/p}' Cargo.lock)
rocksdb_prefix="$JEROBOAM_CACHE/rocksdb-$rocksdb_version"

wants_prebuilt_rocksdb() {
    case "${JEROBOAM_ROCKSDB:-auto}" in
        auto) return 0 ;;
        source) return 1 ;;
        *) fail "JEROBOAM_ROCKSDB is \"$JEROBOAM_ROCKSDB\"; it must be auto or source" ;;
    esac
}

install_rocksdb() {
    if ! wants_prebuilt_rocksdb || [ -e "$rocksdb_prefix/installed" ] || ! command -v micromamba >/dev/null; then return 0; fi
    echo "install: RocksDB $rocksdb_version (conda-forge)"
    rm -rf "$rocksdb_prefix"
    if timeout 600 micromamba create -y -q -p "$rocksdb_prefix" --override-channels -c conda-forge "rocksdb=$rocksdb_version" \
        >"$rocksdb_prefix.log" 2>&1 </dev/null; then
        touch "$rocksdb_prefix/installed"
    else
        echo "install: that failed (see $rocksdb_prefix.log); RocksDB will be compiled from source" >&2
    fi
}

# Checkouts share one target directory, and Cargo compares only file times: it would take another checkout's newer build for this one's.
discard_other_checkout() {
    local profile=$1 marker directory="${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}"
    [ -e Cargo.toml ] || return 0
    # Builds of different versions, or with different wrappers, have different file names.
    marker="$directory/checkout-$profile-$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)${RUSTC_WORKSPACE_WRAPPER:+-${RUSTC_WORKSPACE_WRAPPER##*/}}"
    if [ -e "$marker" ] && [ "$(cat "$marker")" != "$PWD" ]; then command cargo clean --quiet --workspace --profile "$profile"; fi
    mkdir -p "$directory"
    echo "$PWD" >"$marker"
}

use_ccache() { if command -v ccache >/dev/null; then export CC="${CC:-ccache gcc}" CXX="${CXX:-ccache g++}"; fi; }

# Cargo for tests and the demo, with conda-forge's RocksDB where install.sh could install it.
cargo() (
    use_ccache
    # These read no build products, so they must not take the target directory from a build in another checkout.
    case "${1:-}" in fmt | metadata | tree) ;; *) discard_other_checkout dev ;; esac
    if wants_prebuilt_rocksdb && [ -e "$rocksdb_prefix/installed" ]; then
        export ROCKSDB_LIB_DIR="$rocksdb_prefix/lib"
        export "CARGO_TARGET_$(uname -m | tr '[:lower:]' '[:upper:]')_UNKNOWN_LINUX_GNU_RUSTFLAGS=-C link-arg=-Wl,-rpath,$ROCKSDB_LIB_DIR"
    fi
    command cargo "$@"
)

# Cargo for packages and measurements. RocksDB is compiled from source: conda-forge's build computes CRC32C in software, and needs conda's
# C++ runtime. RUSTFLAGS replaces the flags of .cargo/config.toml, so that the result is that of the documented `cargo install`.
cargo_release() (
    use_ccache
    discard_other_checkout release
    export RUSTFLAGS="${RUSTFLAGS:-}"
    [ "$(uname -m)" != x86_64 ] || RUSTFLAGS="-C target-feature=+sse4.2,+pclmulqdq${RUSTFLAGS:+ $RUSTFLAGS}"
    command cargo "$@"
)
