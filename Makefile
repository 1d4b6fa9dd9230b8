# Everything there is to type. Each target is one line; what it does stands in scripts/.
.PHONY: help demo up down package test test-full test-console check lint bench bench-backup chaos fuzz planted measure swarm kubernetes kubelet helm boot openstack conformance import-magnum monitoring doc
.DEFAULT_GOAL := help

help: ; @sed -n 's/^# \(make .*\)/\1/p' Makefile
# make demo        three members, a bay, a container; the leader is killed, and the proof that nothing was lost
demo: ; @scripts/demo.sh
# make up          start three members on this machine and say how to talk to them
up: ; @scripts/up.sh
# make down        stop them and take their folder away
down: ; @scripts/down.sh
# make package     build the release binary, a Debian package and an OCI image into dist/
package: ; @scripts/package.sh
# make test        lints, all unit and integration tests, the compatibility gate, samples of simulation and chaos
test: ; @scripts/test.sh
# make test-full   the same with Kubernetes, a swarm and OpenStack, larger samples, planted bugs, upgrades and installations
test-full: ; @scripts/test-full.sh
# make test-console the web console in Chromium, on three members, with Keystone and with 10,000 clusters
test-console: ; @scripts/test-console.sh
# make check       before every commit: lints, and every test that needs no external service
check: ; @scripts/check.sh
# make lint        formatting and lints, warnings are errors
lint: ; @scripts/lint.sh
# make bench       throughput, memory and failover beside etcd, a large state, and the capacity of 3, 5 and 9 members
bench: ; @scripts/bench.sh
# make bench-backup a backup of 1,000,000 objects under load, and the time until its restore serves
bench-backup: ; @scripts/bench.sh backup
# make chaos       the full campaigns on real members, with the table of fail-over times; an hour or two
chaos: ; @scripts/chaos.sh
# make fuzz        100,000 requests made up from the document of the API, as three roles, against three members; half an hour
fuzz: ; @scripts/fuzz.sh
# make planted     plant known bugs in a test build, one after the other, and show the check that finds each
planted: ; @scripts/planted.sh
# make measure     what requests, consensus and fail-over cost inside one process, printed
measure: ; @scripts/measure.sh
# make swarm       a swarm of machines on this host grows and shrinks; its owner and a machine die
swarm: ; @scripts/chaos.sh swarm
# make kubernetes  bays of a real Kubernetes on this host, with pods and another authority; owners, a node and the API server die
kubernetes: ; @scripts/chaos.sh local && scripts/chaos.sh kubernetes
# make kubelet     the engine for Kubernetes against a real 1.20 whose kubelet runs containers; JEROBOAM_KUBERNETES_VERSION=1.34 before it: a real 1.34
kubelet: ; @scripts/kubelet.sh
# make helm        the Helm chart on a one-node Kubernetes: deleted pods and volumes, a partition, an upgrade and a recovery
helm: ; @scripts/helm.sh
# make boot        the boot scripts of a swarm's and a Kubernetes' machines, in containers
boot: ; @scripts/boot.sh swarm-mode && scripts/boot.sh kubernetes
# make openstack   drivers and members against a real OpenStack, with owners killed; then clusters on a test cloud whose servers boot
openstack: ; @scripts/cloud.sh
# make conformance Magnum's tempest plugin, OpenTofu and Horizon's API layer against three members behind a real Keystone
conformance: ; @scripts/install.sh && scripts/cargo.sh build --workspace --bins --locked && scripts/conformance.sh
# make monitoring  the metrics, alert rules, dashboard and traces against a real Prometheus and an OTLP receiver
monitoring: ; @scripts/install.sh && scripts/cargo.sh build --workspace --bins --locked && scripts/monitoring.sh
# make import-magnum import templates and quotas from a real Magnum, and compare both sides through `openstack coe`
import-magnum: ; @scripts/install.sh && scripts/cargo.sh build --workspace --bins --locked && scripts/import-magnum.sh
# make doc         the developers' manual
doc: ; @scripts/doc.sh
