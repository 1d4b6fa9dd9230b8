#!/usr/bin/env bash
# The released name of `cargo xtask node-image swarm`. `anew` builds an existing image again.
cd "$(dirname "$0")/.." && exec cargo xtask node-image swarm ${1:+"${1/#anew/--rebuild}"}
