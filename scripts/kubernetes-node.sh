#!/usr/bin/env bash
# The released name of `cargo xtask node-image kubernetes [DIRECTORY]`.
programs=${1:+$(realpath "$1")}
cd "$(dirname "$0")/.." && exec cargo xtask node-image kubernetes ${programs:+"$programs"}
