#!/usr/bin/env bash
# The engine for Kubernetes against a real server with a real kubelet: what hollow nodes have not, logs and executions, is tried here.
. "$(dirname "$0")/env.sh"
scripts/install.sh
trap 'scripts/kubernetes.sh down' EXIT
scripts/kubernetes.sh down
scripts/kubernetes.sh up kubelet
# shellcheck disable=SC2046 # names and values are words
export $(scripts/kubernetes.sh env)
cargo test --locked --workspace --test it kubernetes::
