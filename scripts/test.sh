#!/usr/bin/env bash
# What every change must pass. Tests that need Kubernetes, a swarm or OpenStack are reported as skipped; test-full.sh runs them.
. "$(dirname "$0")/env.sh"
. scripts/suite.sh

lint_and_build
step "tests" scripts/run-tests.sh
step "examples in the API docs" cargo test --workspace --doc --locked
step "the manual: links and quickstart" scripts/check-docs.sh
step "simulation: 20 seeds of the whole product" simulate whole --seeds 0..20
step "simulation: 100 seeds of power loss" simulate power --seeds 0..100
step "chaos: failover, durability, real containers" chaos quick --only kill-leader --only durability --only linearizable --only containers
summarize test
