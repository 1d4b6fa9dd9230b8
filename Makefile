# Aliases of `cargo xtask`; xtask/src/tasks.rs declares the tasks.
.PHONY: help demo up down package release manual test test-full test-console check lint bench bench-backup chaos fuzz planted measure swarm kubernetes kubelet helm boot openstack conformance import-magnum monitoring doc
.DEFAULT_GOAL := help
export PATH := $(PATH):$(HOME)/.cargo/bin
SUDO = $(if $(filter 0,$(shell id -u)),,sudo)
# Rust needs a linker before the task runner can install anything else.
XTASK = { command -v cc >/dev/null || { $(SUDO) apt-get -q update && $(SUDO) apt-get -qy install --no-install-recommends gcc libc6-dev; }; } && cargo xtask

help: ; @$(XTASK) help && printf '\nAliases: make %s\n' "$$(sed -n 's/^\([a-z-]*\): ;.*/\1/p' Makefile | paste -sd ' ')"
demo: ; @$(XTASK) demo
up: ; @$(XTASK) up
down: ; @$(XTASK) down
package: ; @$(XTASK) package
release: ; @$(XTASK) release
manual: ; @$(XTASK) manual
lint: ; @$(XTASK) lint
check: ; @$(XTASK) check
test: ; @$(XTASK) test
test-full: ; @$(XTASK) test-full
test-console: ; @$(XTASK) test-console
bench: ; @$(XTASK) bench
bench-backup: ; @$(XTASK) bench backup
chaos: ; @$(XTASK) chaos
fuzz: ; @$(XTASK) fuzz
planted: ; @$(XTASK) planted
measure: ; @$(XTASK) measure
swarm: ; @$(XTASK) chaos swarm
kubernetes: ; @$(XTASK) chaos local && $(XTASK) chaos kubernetes
kubelet: ; @$(XTASK) kubelet
helm: ; @$(XTASK) helm
boot: ; @$(XTASK) boot
openstack: ; @$(XTASK) test-openstack
conformance: ; @$(XTASK) conformance
monitoring: ; @$(XTASK) monitoring
import-magnum: ; @$(XTASK) import-magnum
doc: ; @$(XTASK) doc
