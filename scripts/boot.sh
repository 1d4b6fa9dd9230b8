#!/usr/bin/env bash
# The boot scripts of a bay's machines, run for real: `boot.sh swarm-mode` or `boot.sh kubernetes` boots a master and a minion, waits until each tells
# its cloud that it is up, and puts them to work.
#
# A machine is a container with a systemd of its own and the programs of this host (boot/machine.sh); boot/stand-ins has the few that cannot be real
# there. The file of a coe says of which parts its `script` is made, how to `furnish` an image for it, and how to `judge` what came up.
. "$(dirname "$0")/env.sh"

coe="${1:-}"
[ "$coe" = swarm-mode ] || [ "$coe" = kubernetes ] || fail "usage: boot.sh swarm-mode | kubernetes"
word="jeroboam-boot-$$"
range="10.87.$(($$ % 250))"
gate="$range.1" first="$range.10" second="$range.11" port=$((20000 + $$ % 10000))
. scripts/image.sh
. scripts/boot/machine.sh
. scripts/boot/cloud.sh
# shellcheck disable=SC1090 # one of the two
. "scripts/boot/$coe.sh"

finish() {
    remove_machines
    [ -z "${cloud:-}" ] || kill "$cloud" 2>/dev/null || true
    rm -rf "$work"
}
work=$(mktemp -d)
trap finish EXIT
chmod 755 "$work"

scripts/install.sh
scripts/docker.sh up
cp drivers/src/boot/confine.sh "$work"
make_image
make_network
authority old
authority new
echo '{"uuid": "x", "meta": {}}' >"$work/told"
listen
machine master "$first"
machine minion "$second"
says master signal
says minion signal
judge
bold "boot: PASS ($coe, $SECONDS s)"
