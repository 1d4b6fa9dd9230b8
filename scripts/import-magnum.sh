#!/usr/bin/env bash
# Imports from a real Magnum behind a real Keystone, and compares both sides through `openstack coe`: tests/import/check.py.
# `import-magnum.sh install` only installs the packages.
. "$(dirname "$0")/env.sh"
. scripts/packages.sh

version=23.0.0
client=openstack-5.0.0
binary="${JEROBOAM_BINARY:-$CARGO_TARGET_DIR/debug/jeroboam}"
home="$JEROBOAM_CACHE/import"
venv="$home/magnum-$version"

[ $# = 0 ] || [ "$*" = install ] || fail "usage: import-magnum.sh [install]"
if [ ! -e "$venv/complete" ]; then
    echo "import-magnum: installing Magnum $version"
    fetch_packages "$venv" "magnum==$version" waitress || lack "Magnum could not be installed (the whole log is $venv.log)"
    touch "$venv/complete"
fi
scripts/keystone.sh install
scripts/clients.sh install "$client"
[ $# = 0 ] || exit 0
[ -x "$binary" ] || fail "$binary does not exist; build it, or set JEROBOAM_BINARY"

# The test changes the catalog, so it gets a Keystone of its own. Magnum and Jeroboam use the three ports above it.
export JEROBOAM_KEYSTONE_PORT="${JEROBOAM_IMPORT_PORT:-15590}"
keystone() { JEROBOAM_CACHE="$home" scripts/keystone.sh "$@"; }
mkdir -p "$home/keystone"
ln -sfn -t "$home/keystone" "$JEROBOAM_CACHE"/keystone/venv-*/
keystone down
trap 'keystone down' EXIT
keystone up
read -r -a settings < <(keystone env)

rm -rf "$home/run"
mkdir "$home/run"
env "${settings[@]}" PYTHONDONTWRITEBYTECODE=1 PYTHONWARNINGS=ignore "$venv/bin/python" tests/import/check.py \
    "$binary" "$JEROBOAM_CACHE/clients/$client/bin/openstack" "$home/run" "$JEROBOAM_KEYSTONE_PORT"
