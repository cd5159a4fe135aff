# The commands of README.md. Meson and Ninja build; scripts/ does what takes more than a line.
BUILD := build
CLIENTS := python node go java
DIR ?= $(if $(FENCELOCK_DIR),$(FENCELOCK_DIR),run)

# The targets share apt and one build directory. Ninja uses all processors anyway.
.NOTPARALLEL:
.PHONY: build deps run check test test-extra test-safety test-all browser-test site demo lint format bench scale sim soak fuzz torture compare clients develop coverage dist packages release-check clean

# Each target installs and builds only what it needs. scripts/install-deps lists its packages, and an alias_target() in a
# meson.build its programs: both under the name of the target. scripts/try-targets tries each on a new Debian.
install = @scripts/check-build $(BUILD) && scripts/install-deps $@
setup = CC=$$(scripts/toolchains cc) meson setup $(BUILD)
define build_alias
@[ -f $(BUILD)/build.ninja ] || $(setup)
@grep -q '^build $@:' $(BUILD)/build.ninja || meson configure $(BUILD) -Dtests=true
@ninja -C $(BUILD) $@ $(if $(findstring --bugs,$(ARGS)),$@-bugs)
endef

# `make clients` may have configured the directory without the programs.
build: deps $(BUILD)/build.ninja
	@grep -q '^build bin/fencelockd' $(BUILD)/build.ninja || meson configure $(BUILD) -Dprograms=true
	@ninja -C $(BUILD) product

# Stack traces need only line numbers. The rest of the debug information takes a fifth of the compiler's time.
$(BUILD)/build.ninja:
	@CFLAGS=$${CFLAGS--g0 -g1} $(setup) -Dtests=false

deps:
	@scripts/check-build $(BUILD) && scripts/install-deps

# A five-node cluster on this machine, with its data under run/ (DIR=...). ^C stops it.
run: build
	@exec $(BUILD)/bin/fencelock dev --dir $(DIR)

# After each small change: the quick unit tests, and a few seeds of the simulators.
check:
	$(install)
	@scripts/run-tests check

# The product's core, in five minutes (tests/core.txt). SUITE: these suites or tests instead (SUITE="clients partitions").
test:
	$(install)
	$(if $(SUITE),@target=$$(scripts/run-tests --needs $(SUITE)) && scripts/install-deps $$target)
	@scripts/run-tests $(SUITE)

# Before a merge, with `make test`: all other short tests, linters, sanitizers and seeded bugs (SUITE: only these).
test-extra:
	$(install)
	$(if $(SUITE),@target=$$(scripts/run-tests --needs extra $(SUITE)) && scripts/install-deps $$target)
	@scripts/run-tests extra $(SUITE)

# The long tests against two holders, lost data and memory errors, within an hour (tests/safety.txt; as root; SUITE as above).
test-safety:
	$(install)
	@scripts/run-tests safety $(SUITE)

# Every test, beginning with those of test-safety (SUITE as above). CONTINUE=1: only those that have failed or not run.
test-all:
	$(install)
	@scripts/run-tests all $(SUITE)

# The dashboard in Debian's Chromium, which is a large download (SCREENSHOTS=DIR keeps pictures).
browser-test: build
	$(install)
	@tests/browser/run

# The manual as a site with search, in build/site/html (SITE_BASE=/fencelock/: to serve it below that path).
site:
	$(install)
	@site/build $(BUILD)/site
	@echo "To read it: python3 -m http.server -b 127.0.0.1 -d $(BUILD)/site/html"

# The packages for other languages, in build/clients/LANGUAGE/package (CLIENTS=python: only this one; clients/README.md).
clients:
	$(install) $(CLIENTS)
	@[ -f $(BUILD)/build.ninja ] || $(setup) -Dtests=false -Dprograms=false
	@ninja -C $(BUILD) $(CLIENTS:%=clients/%/package)

# Prepares `go test`, `mvn test`, `pytest` and `npm test` in the folders of clients/, and their editors (CONTRIBUTING.md).
develop:
	$(install)
	$(build_alias)
	@cd clients/node && npm install --no-package-lock --ignore-scripts --no-audit --no-fund --loglevel=error

# The lines and branches of src/ that the tests reach, in build-coverage/report (SUITE as above).
coverage:
	$(install)
	@scripts/coverage $(SUITE)

# In build/dist: static programs for any Linux, and the library and its packages for each platform (docs/operations/install.md).
# PLATFORMS: only these (PLATFORMS="windows-x86_64 glibc-x86_64").
dist:
	$(install)
	@packaging/dist/build $(BUILD) $(PLATFORMS)

# In build/packages: the Helm chart, and Debian packages of the last commit for this release of Debian or Ubuntu
# (ARCH=arm64: cross-built).
packages:
	$(install) $(ARCH)
	@packaging/kubernetes/build $(BUILD)/packages/kubernetes
	@scripts/packages $(ARCH)

# What must hold before a release, after `make test-safety` (as root; docs/internals/extending.md). CHECKS: only these.
# CONTINUE as above.
release-check:
	$(install)
	@scripts/release-check $(CHECKS)

# The paused holder, end to end (ARGS=--no-fence, ARGS="--store postgres").
demo: build
	$(install) $(findstring postgres,$(ARGS))
	@examples/demo $(ARGS)

lint:
	$(install)
	@scripts/run-tests lint

format:
	$(install)
	@git ls-files -z --cached --others --exclude-standard '*.c' '*.h' | xargs -0 clang-format-19 -i

# Figures of this machine, also as in three zones, beside those of the last release (ARGS="zones --seconds 2", ARGS=--help).
bench:
	$(install)
	$(build_alias)
	@bench/run $(ARGS)

# Very many sessions, waiters and locks, and overload: the section "Scale" of docs/reference/performance.md.
# ARGS: only these scenarios, or options for all (ARGS="queue --waiters 1000", ARGS=--brief).
scale:
	$(install)
	$(build_alias)
	@bench/run $(if $(filter -%,$(firstword $(ARGS) -)),scale) $(ARGS)

# A whole region in one process on one seed (ARGS="42 --trace"; docs/internals/simulator.md).
sim:
	$(install)
	$(build_alias)
	@$(BUILD)/tests/sim/region/fencelock-sim $(if $(ARGS),$(ARGS),fresh)

# The simulators and the fault tests for long (SECONDS=3600).
soak:
	$(install)
	$(build_alias)
	@tests/soak $(SECONDS)

# Bytes that harm the decoders of what comes from outside, looked for by libFuzzer (SECONDS=600, divided among them).
fuzz:
	$(install)
	@tests/rig/user_settings.py tests/fuzz/run $(SECONDS)

# Real nodes, clients and packages under faults at random, whose answers our judges and Porcupine check (SECONDS=60; as root).
# With ARGS="--leader-kills 300" the leader is killed again and again under a thousand sessions.
torture:
	$(install)
	$(build_alias)
	@tests/torture --porcupine --packages --seconds $(if $(SECONDS),$(SECONDS),60) $(ARGS)

# Redis, Redlock, PostgreSQL, etcd, ZooKeeper and Fencelock: what goes wrong when something fails, and how fast they are.
# Also the packages beside the clients of those (ARGS="--packages java --against", ARGS=--help; ETCD: another etcd).
compare: build
	$(install)
	@meson configure $(BUILD) -Dcompare=true -Dtests=true && ninja -C $(BUILD) compare
	@bench/compare/run $(ARGS)

clean:
	@rm -rf build build-*
