#!/usr/bin/env bash
# Cargo with the target directory and the RocksDB that `make` uses, so that both share their builds: scripts/cargo.sh test --workspace quota
. "$(dirname "$0")/env.sh"
cargo "$@"
