# Each target sets up its own environment. Requires git, make and Python 3.15 with venv.
IS_RECENT := -c 'import sys; sys.exit(sys.version_info < (3, 15))'
ifndef PYTHON
PYTHON := $(shell python3 $(IS_RECENT) 2>/dev/null && echo python3 || echo python3.15)
endif
NO_PYTHON := { echo "pcsx needs Python 3.15. Get it with 'uv python install 3.15' or from python.org, \
and run make again, if necessary with PYTHON=/path/to/python3.15" >&2; exit 1; }
VENV := .venv
BIN := $(VENV)/bin
STAMP := $(VENV)/.installed
# One more job than there are cores, because a test that is waiting for a daemon leaves its core idle.
JOBS ?= 3
# How many live test files run in parallel. Their machines are idle most of the time.
LABS ?= 2
# Outside the gate, many machines run their own kernels, and two such clusters starve each other.
MACHINE_LABS = $(if $(IN_GATE),$(LABS),1)
# `make test LEVEL=all` runs all tests that do not need root; `make test-live LEVEL=gate` runs only the live tests in the gate.
LEVEL ?=
# `make test DEFERRED=FILE` lists the skipped tests there, and `make test-deferred DEFERRED=FILE` runs them.
DEFERRED ?=
# `make mutants SEED=2` draws another sample.
SEED ?= 1
# `make qualify STEPS="live storm"` runs only those steps.
STEPS ?=
STORM ?= --nodes 3 --seed 1 --minutes 10
# A test that hangs in the gate prints its stack and fails, instead of blocking the run.
HANG_S = 400
# The first test on machines also builds the runtime, the package and an image.
test-machines: HANG_S = 900
HANG_LIMIT = $(if $(IN_GATE),-o faulthandler_timeout=$(HANG_S) -o faulthandler_exit_on_timeout=true)
PYTEST = $(BIN)/python -m tests.twice --durations=10 $(HANG_LIMIT)
PURE := not live$(if $(filter all,$(LEVEL)),, and not slow and not gate)
# These folders start whole clusters. `make test` does not even collect them, which takes a while.
CLUSTERS := tests/loopback tests/sim
NOT_QUICK := $(if $(filter all,$(LEVEL)),,$(addprefix --ignore=,$(CLUSTERS) tests/live))
LIVE := live$(if $(filter gate,$(LEVEL)), and gate)
IN_GATE := $(filter gate,$(LEVEL))
EMULATOR := busybox-static cpio kmod qemu-system-x86
# Without KVM, its three machines need two cores, so no other file runs beside it.
EMULATED_CLUSTER := tests/machines/test_watchdog_fencing.py

PREFIX ?= /opt/pcsx

# Without cached bytecode, each step would compile the tests again, and each daemon of an earlier
# release its sources.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: help python setup compiled demo test lint tests test-deferred test-longer test-live test-machines storm qualify mutants bench generated docs runtime deb rpm install uninstall onefile try-onefile checksums clean

help:
	@echo "make demo       demonstrate a failover in a three-node cluster on loopback"
	@echo "make test       run the linter, type checker and quick tests (a few minutes, no root)"
	@echo "make test-longer  run the longer tests with real daemons and the simulator (no root)"
	@echo "make test-live  test real nodes in network namespaces (needs root; installs dependencies)"
	@echo "make test-machines  test power and network failures on Debian machines that run the package"
	@echo "make storm      inject random faults into real daemons and check the results (needs root)"
	@echo "make qualify    run every test on the current commit, as before a release (needs root)"
	@echo "make mutants    check that the quick tests notice faults in the modules that safety depends on"
	@echo "make deb        build dist/pcsx_*.deb for Debian 12 and later"
	@echo "make rpm        build dist/pcsx-*.rpm for RHEL 9, SLES 15 and later"
	@echo "make install    install pcsx in /opt/pcsx, plus units and man pages, on any distribution (needs root)"
	@echo "make uninstall  uninstall pcsx, but keep the settings and cluster state (needs root)"
	@echo "make onefile    build dist/pcsx, a standalone binary that needs no Python"
	@echo "make try-onefile  run the demo with that binary, and load its agents"
	@echo "make checksums  write dist/SHA256SUMS"
	@echo "make generated  regenerate the completions, man pages and reference pages"
	@echo "make docs       build the manual as a searchable site in build/site"
	@echo "make bench      benchmark pcsx against comparable tools (some benchmarks need root)"

python:
	@$(PYTHON) $(IS_RECENT) 2>/dev/null || $(NO_PYTHON)

setup: $(STAMP)

# An environment of an older Python is replaced.
CREATE_VENV = $(BIN)/python $(IS_RECENT) 2>/dev/null || \
	{ $(PYTHON) $(IS_RECENT) 2>/dev/null || $(NO_PYTHON); $(PYTHON) -m venv --clear $(VENV); }

$(STAMP): pyproject.toml
	@$(CREATE_VENV)
	$(BIN)/pip install --quiet --disable-pip-version-check --editable '.[dev]'
	@touch $(STAMP)

# The demo needs none of the development tools, which take 200 MB.
$(BIN)/pcsx: pyproject.toml
	@$(CREATE_VENV)
	$(BIN)/pip install --quiet --disable-pip-version-check --editable '.[web]'

# The tests start many daemons at once, and each would otherwise compile the sources.
compiled: setup
	@$(BIN)/python -m compileall -q pcsx

demo: $(BIN)/pcsx
	@$(BIN)/python -m compileall -q pcsx
	$(BIN)/pcsx demo

lint: setup
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/mypy

# Lint in parallel with the tests, which leave cores idle while they wait for daemons.
test: setup
	$(MAKE) --no-print-directory --jobs=2 lint tests

tests: compiled
	$(PYTEST) -n $(JOBS) --dist worksteal -m "$(PURE)" $(NOT_QUICK) $(DEFERRED:%=--defer-skipped=%)

test-deferred: compiled
	$(PYTEST) -n $(JOBS) --dist worksteal -m "$(PURE)" --only-deferred=$(DEFERRED) \
		$$(cut -d: -f1 $(DEFERRED) | sort -u)

test-longer: compiled
	$(PYTEST) -n $(JOBS) --dist worksteal -m "(gate or cluster) and not live and not slow" \
		$(CLUSTERS) $$(grep -rl --include='test_*.py' 'mark.gate' tests \
		$(addprefix --exclude-dir=,$(notdir $(CLUSTERS)) live machines) | sort)

test-live: compiled
	./.ci/install-live
	$(if $(IN_GATE),,./.ci/install $(EMULATOR) rpm rpmlint)
	$(if $(IN_GATE),,./.ci/install etcd-server mariadb-backup mariadb-server patroni python3-etcd)
	$(if $(IN_GATE),,./.ci/install openssh-server rclone restic)
	$(if $(IN_GATE),,./.ci/install dnsmasq lighttpd memcached mosquitto nats-server pgbouncer \
		prometheus radicale squid tftpd-hpa tinyproxy unbound varnish)
	$(PYTEST) -n $(LABS) --dist loadfile -m "$(LIVE)" \
		$$(grep -rl --include='test_*.py' --exclude-dir=machines 'mark.live' tests | sort)

test-machines: compiled
	./.ci/install-live
	./.ci/install user-mode-linux mmdebstrap debian-archive-keyring dlm-controld gfs2-utils ocfs2-tools ansible-core
	$(if $(IN_GATE),,./.ci/install $(EMULATOR) e2fsprogs rclone restic rpm)
	$(PYTEST) -n $(MACHINE_LABS) --dist loadfile -m "$(LIVE)" \
		--ignore=$(EMULATED_CLUSTER) tests/machines
	$(if $(IN_GATE),,$(PYTEST) -m live $(EMULATED_CLUSTER))

storm: compiled
	./.ci/install e2fsprogs iproute2 nftables util-linux
	PATH="$(CURDIR)/$(BIN):$$PATH" $(BIN)/python -m tests.storm $(STORM)

qualify: python
	@$(PYTHON) -B -m tests.qualify $(STEPS)

$(VENV)/.installed-mutants: $(STAMP)
	$(BIN)/pip install --quiet --disable-pip-version-check --editable '.[dev,mutants]'
	@touch $@

mutants: compiled $(VENV)/.installed-mutants
	$(BIN)/python -m tests.mutants --seed $(SEED)

bench: compiled
	$(BIN)/python -m tests.bench.cli
	$(BIN)/python -m tests.bench.scheduler

generated: setup
	$(BIN)/python -m tests.generate

docs: setup
	$(BIN)/mkdocs build --strict

# `make deb rpm onefile` builds the runtime once. It is never reused, since its parts get fixes.
BUILD := build/runtime
BINARY := dist/pcsx

runtime: python
	@rm -rf $(BUILD)
	@$(PYTHON) contrib/runtime/build.py $(BUILD)

deb: runtime
	@PYTHON=$(PYTHON) ./debian/build $(BUILD) dist

rpm: runtime
	@$(PYTHON) contrib/rpm/build.py $(BUILD) dist

onefile: runtime
	@$(PYTHON) contrib/onefile/build.py $(BUILD) $(BINARY)

# Build from a copy, so that the build does not leave root-owned files in the source tree.
COPY = copy=$$(mktemp -d) && trap 'rm -rf "$$copy"' EXIT && cp -r $(SOURCES) "$$copy"
SOURCES := README.md LICENSE pyproject.toml completions contrib man pcsx

# An environment of an older Python keeps its links and its modules, for the running daemon.
install: python
	./contrib/packaging/pause
	"$$($(PYTHON) -c 'import os, sys; print(os.path.realpath(sys.executable))')" -m venv $(PREFIX)
	@$(COPY) && $(PREFIX)/bin/python3.15 -m pip install --quiet --disable-pip-version-check "$${copy}[web]"
	$(PREFIX)/bin/pcsx install-unit

uninstall:
	$(PREFIX)/bin/pcsx install-unit --remove
	rm -rf $(PREFIX)

try-onefile:
	@./contrib/onefile/try $(abspath $(BINARY)) $(VERSION)

checksums:
	cd dist && sha256sum pcsx* >SHA256SUMS

clean:
	rm -rf $(VENV) build dist *.egg-info .mypy_cache .ruff_cache .pytest_cache .hypothesis
