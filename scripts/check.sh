#!/usr/bin/env bash
# Before every commit: lints, and every test that needs no external service.
. "$(dirname "$0")/env.sh"
. scripts/step.sh
scripts/install.sh
lint
step "building the tests" cargo test --workspace --no-run --locked
JEROBOAM_TEST_DOCKER=none step "tests" scripts/run-tests.sh
summarize check
