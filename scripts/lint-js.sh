#!/usr/bin/env bash
# Runs eslint and TypeScript's check of the JSDoc types on the web console and its tests.
. "$(dirname "$0")/env.sh"
. scripts/node.sh

install_npm_packages
programs=tests/console/node_modules/.bin
"$programs/eslint" --config tests/console/eslint.config.js --max-warnings 0 api/src/console/assets tests/console
"$programs/tsc" --project tests/console/tsconfig.assets.json
"$programs/tsc" --project tests/console/tsconfig.json
