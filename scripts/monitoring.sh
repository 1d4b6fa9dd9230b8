#!/usr/bin/env bash
# Checks deploy/monitoring and the traces against a real Prometheus and an OTLP receiver, with three members. Needs the debug build;
# JEROBOAM_PROGRAMS names another directory with `jeroboam` and `chaos`.
. "$(dirname "$0")/env.sh"
. scripts/packages.sh

programs="${JEROBOAM_PROGRAMS:-$CARGO_TARGET_DIR/debug}"
[[ -x "$programs/jeroboam" && -x "$programs/chaos" ]] || fail "there is no build in $programs; run \`make monitoring\`"

# Unpacked and not installed, because the package would start a service.
prometheus="$JEROBOAM_CACHE/prometheus"
fetch_prometheus() (
    rm -rf "$prometheus.new" && mkdir "$prometheus.new" && cd "$prometheus.new" || exit
    download() { timeout 300 apt-get -q download prometheus; }
    { download || { as_root timeout 300 apt-get -q update && download; }; } &&
        dpkg-deb -x prometheus_*.deb . && rm -rf "$prometheus" && mv usr/bin "$prometheus" && rm -rf "$prometheus.new"
)
[ -x "$prometheus/promtool" ] || fetch_prometheus >"$prometheus.log" 2>&1 || lack "Prometheus could not be fetched (see $prometheus.log)"
export PATH="$prometheus:$programs:$PATH"

version=1.46.2
venv="$JEROBOAM_CACHE/otlp-$version"
"$venv/bin/python" -c 'import opentelemetry.proto' 2>/dev/null || fetch_packages "$venv" "opentelemetry-proto==$version" ||
    lack "opentelemetry-proto could not be installed (see $venv.log)"

promtool check config deploy/monitoring/prometheus.yml
promtool test rules deploy/monitoring/alerts_test.yml

# The namespaces give the test its own ports and mounts, and end all its processes with it.
namespaces=(--net --mount --pid --fork --kill-child --mount-proc)
[ "$(id -u)" = 0 ] || namespaces+=(--map-root-user)
unshare "${namespaces[@]}" true || lack "this user cannot create namespaces"
logs="$JEROBOAM_CACHE/monitoring"
rm -rf "$logs" && mkdir "$logs"
unshare "${namespaces[@]}" "$venv/bin/python" -B tests/monitoring/check.py "$logs" || fail "the logs are in $logs"
