# `make demo` shows the product and `make test` tests it. Both install what they need on a bare Debian 12 with Rust.
# CONTRIBUTING.md describes the tiers of tests.
SHELL := /bin/bash
MAKEFLAGS += --no-print-directory
CARGO_TARGET_DIR ?= $(CURDIR)/target
export CARGO_TARGET_DIR
DEBUG := $(CARGO_TARGET_DIR)/debug
RELEASE := $(CARGO_TARGET_DIR)/release
QUORATE := $(RELEASE)/quorate
# Always the whole workspace: cargo selects features by the packages it is given, and other features compile dependencies again.
TEST := tools/dev-cargo test --locked --workspace

# The arguments of `long`, `measure` and `test-interop` come from the command line, never from the environment.
NAME :=
ARGS :=
ONLY :=

# A comment that starts with ## describes the target below it. The other targets are steps of those.
.PHONY: help
help:
	@awk -F: '/^## / { about = substr($$0, 4); next } about { printf "make %-14s %s\n", $$1, about; about = "" }' Makefile
	@printf '\nSuites of test-interop: %s\n' '$(GROUPS) $(sort $(SUITES))'

# Building

.PHONY: setup setup-tests page build build-all build-debug-examples build-console build-tools build-examples demo gate-demo generate clean
setup:
	@tools/setup
	@tools/prebuilt-rocksdb --install >/dev/null

setup-tests: setup
	@tools/setup --tests
	@tools/minio --install >/dev/null
	@tools/postgres --install >/dev/null

## Build the npm package, and the web console that the next build embeds
page: setup
	client/web/build

# The page comes before cargo, which embeds it: otherwise the binary would be compiled twice.
## Build the optimised binary, target/release/quorate
build: page
	cargo build --locked --release

# Everything that `make test` runs. Benchmarks and the other examples are only linted.
build-all: setup
	tools/dev-cargo build --locked --workspace --bins --tests --example simulate --example notarize

build-debug-examples: build-all
	tools/dev-cargo build --locked --workspace --examples

# Adds the console's page to the debug binary.
build-console: page
	$(MAKE) build-all

# Optimised drivers of the long tests.
build-tools: build
	cargo build --locked --release -p quorate-cli -p quorate-jepsen -p quorate-liar

build-examples: build
	cargo build --locked --release --workspace --examples

# A debug build, which is ready sooner. The example selects the features of the tests, so that `make test` reuses this build.
## Run a tour on three local nodes, in which a lying leader is caught
demo: setup
	@echo 'Building debug binaries of quorate and of a node that lies. On two cores, the first build takes about 9 minutes.'
	@[ -n "$$(tools/prebuilt-rocksdb)" ] || echo 'RocksDB is compiled too, which adds 4 to 8 minutes. With micromamba, it is downloaded instead.'
	tools/dev-cargo build --locked --workspace --bin quorate --bin quorate-liar --example notarize
	tools/demo $(DEBUG)/quorate $(DEBUG)/quorate-liar
	@echo "These are the times of a debug build. 'make build' builds the optimised binary."

## Untrust one library, and watch apt, dnf and Kubernetes refuse what contains it
gate-demo: setup-tests
	tools/dev-cargo build --locked --workspace --bin quorate --example notarize
	QUORATE_NO_SKIP=1 tests/scenarios/run $(DEBUG)/quorate --capture=no test_scenario.py

## Regenerate docs/reference and deploy/monitoring
generate: build-all
	tools/reference/run $(DEBUG)/quorate
	tools/monitoring/generate.py $(DEBUG)/quorate deploy/monitoring

## Remove the build outputs
clean:
	cargo clean

# Packaging

.PHONY: build-pgo dist dist-sign dist-notarize package wheel gate-packages
HOST = $(shell rustc --print host-tuple)
DIST := $(CARGO_TARGET_DIR)/dist

## Build a faster binary for this machine, with profile-guided optimisation
build-pgo: page
	tools/with-pgo $(CARGO_TARGET_DIR)/$(HOST)/release/quorate cargo build --locked --release --target $(HOST)

## Build every file of a release from the last commit, in target/dist (needs root)
dist:
	@tools/setup --dist
	$(MAKE) -f tools/dist.mk dist OUT=$(DIST) DNF_SITE=

## Sign the release's checksums with the SSH key in SIGNING_KEY=FILE
dist-sign:
	tools/release sign $(DIST) $(or $(SIGNING_KEY),$(error set SIGNING_KEY to the file of the SSH key that signs the checksums))

## Notarize the release's files in the current context, and add the receipts
dist-notarize:
	tools/release notarize $(DIST)

## Build only the Debian package, the RPM and the tarball, for this machine, in target/package
package: PARTS := deb rpm tar
## Likewise, the client-only program as a wheel and a tarball
wheel: PARTS := wheel client
## Likewise, quorate-apt and quorate-dnf
gate-packages: PARTS := gates
package wheel gate-packages: setup
	$(MAKE) -f tools/dist.mk $(PARTS:=-$(shell uname -m)) OUT=$(CARGO_TARGET_DIR)/package

# make check

.PHONY: check fmt lint unit rules
## Check formatting, and run the lints, the unit tests and the rules of the applications
check: setup fmt
	$(TEST) --lib --bins --test rules --no-run --quiet
	@$(MAKE) -j unit rules background-lint

fmt:
	cargo fmt --all --check

lint: setup
	tools/dev-cargo clippy --locked --workspace --all-targets --features otel,fuzzing -- -D warnings

# Many of them wait for timers or the disk, so two run on each CPU.
unit: setup
	$(TEST) --lib --bins --no-fail-fast --quiet -- --test-threads $$((2 * $$(nproc)))

# The applications' rules, against a ledger in memory.
rules: setup
	$(TEST) --test rules --no-fail-fast --quiet

# Runs a target at the lowest priority, and prints its output only if it fails. The pause lets the tests take cargo's lock first.
background-%:
	@sleep 5; output="$$(nice -n 19 $(MAKE) -j1 --assume-old=build-all $* 2>&1)" || { echo "$$output" >&2; exit 1; }

# make test

.PHONY: test test-stages alone quick-checks unit-build lints cluster-tests crate-tests lint-client doc-test simulation-short version-check
## Run those checks, and test the cluster and the applications end to end
test:
	@tools/list-skipped $(MAKE) test-stages

# The tests that depend on timing share the CPUs only with checks of the lowest priority. The others often wait for timers or the
# disk, and cargo runs one test program at a time, so two programs run at once, and the lints use the CPU time that they leave.
test-stages: setup-tests build-all
	@$(MAKE) -j --assume-old=build-all alone background-quick-checks
	@$(MAKE) -j --keep-going --assume-old=build-all cluster-tests crate-tests background-lints

alone: build-all
	$(TEST) --no-fail-fast --test cluster -- --test-threads 1 alone::

quick-checks: fmt doc-test unit-build simulation-short version-check

# `--lib` also builds the libraries that have no tests. Done now, the next stage holds cargo's lock only for a moment.
unit-build: build-all
	$(TEST) --lib --bins --no-run

lints: lint lint-client

# The modules of the cluster tests that test other languages and tools rather than Quorate's features.
INTEROP_MODULES := compare:: conformance:: programs::
THREADS = --test-threads $$(($$(nproc) + 1))

cluster-tests: build-all
	$(TEST) --no-fail-fast --test 'c*' -- $(THREADS) $(addprefix --skip ,alone:: $(INTEROP_MODULES))

# The output is held back, so that it does not mix with that of the cluster tests. Cargo goes first, before the lints take its lock.
crate-tests: build-all
	@status=0; \
	crates="$$($(TEST) --no-fail-fast --lib --bins --test '[!c]*' -- $(THREADS) 2>&1)" || status=$$?; \
	gateway="$$(tests/scenarios/run $(DEBUG)/quorate --basic 2>&1)" || status=$$?; \
	printf '%s\n' "$$crates" "$$gateway"; exit $$status

# With the options of `lint`, so that no dependency is checked again.
lint-client: setup
	tools/dev-cargo clippy --locked --workspace --all-targets --no-default-features --features quorate-node/otel,fuzzing -- -D warnings

doc-test: build-all
	$(TEST) --doc

# Only short runs are compared: long ones might diverge (docs/reliability.md).
simulation-short: build-all
	$(DEBUG)/examples/simulate --runs 2 --seconds 150
	$(DEBUG)/examples/simulate --runs 2 --seconds 30 --twice

version-check:
	tools/set-version --check

# make test-interop

# The suites. `suite.NAME` is the command of one, and the lists below say when it runs.
suite.programs = $(TEST) --no-fail-fast --test cluster -- $(THREADS) $(INTEROP_MODULES)
suite.deploy = tools/deploy-test $(DEBUG)/quorate
suite.python-build = client/python/check --build
suite.go-lint = client/go/check --lint
suite.web-lint = client/web/check --lint
suite.audit = tools/audit
suite.operator = deploy/operator/check
suite.site = tools/build-site --self-test
suite.reference = tools/reference/run $(DEBUG)/quorate --check
suite.web = client/web/check $(DEBUG)/quorate
# In two parts, because as one job the scenarios would outlast the suites that run beside them.
SLOW_SCENARIOS := test_second_year.py test_trail_rotations.py
suite.scenarios = tests/scenarios/run $(DEBUG)/quorate $(addprefix --ignore ,$(SLOW_SCENARIOS))
suite.slow-scenarios = tests/scenarios/run $(DEBUG)/quorate $(SLOW_SCENARIOS)
suite.python = client/python/check $(DEBUG)/quorate
suite.go = client/go/check $(DEBUG)/quorate
suite.agreement = client/python/check $(DEBUG)/quorate -o python_files=agreement.py -k test_every_interface_agrees
# It uses the Python package that the suite `agreement` has installed, if it is there.
suite.compat = $(addprefix PYTHON=,$(wildcard $(CARGO_TARGET_DIR)/python/venv/bin/python)) tests/compat/run.sh $(DEBUG)/quorate

# The first two lists run at the same time. The suites after them use what those have installed, and the long ones run two at once.
END_TO_END_SUITES := programs deploy
CPU_BOUND_SUITES := python-build go-lint web-lint audit operator site reference
LATER_SUITES := agreement compat
LONG_SUITES := web scenarios slow-scenarios python go
SUITES := $(END_TO_END_SUITES) $(CPU_BOUND_SUITES) $(LATER_SUITES) $(LONG_SUITES)
# Continuous integration runs these as two jobs, because together with `make test` they exceed its time limit.
GROUPS := short long

.PHONY: test-interop interop-stages interop-end-to-end interop-cpu-bound scenario-tools compat $(addprefix suite-,$(GROUPS) $(SUITES))
## Test the other languages, the browser, outside tools and deployment files; ONLY=SUITE runs one suite or group
test-interop:
	$(if $(filter-out $(GROUPS) $(SUITES),$(ONLY)),$(error there is no such suite; choose from $(GROUPS) $(sort $(SUITES))))
	@tools/list-skipped $(MAKE) interop-stages

interop-stages: setup-tests build-console
	@$(MAKE) -j1 $(addprefix suite-,$(or $(ONLY),$(GROUPS)))

suite-short:
	@$(MAKE) -j interop-end-to-end background-interop-cpu-bound
	@$(MAKE) -j1 $(LATER_SUITES:%=suite-%)

suite-long:
	@$(MAKE) -j2 --output-sync=target $(LONG_SUITES:%=suite-%)

interop-end-to-end:
	@$(MAKE) -j1 $(END_TO_END_SUITES:%=suite-%)

interop-cpu-bound: $(CPU_BOUND_SUITES:%=suite-%)

$(SUITES:%=suite-%): suite-%:
	$(or $(suite.$*),$(error suite.$* is not defined))

# Otherwise both parts would install the same tools at once.
suite-scenarios suite-slow-scenarios: scenario-tools
scenario-tools:
	tests/scenarios/run $(DEBUG)/quorate --collect-only --quiet

## Open the data of earlier releases, and use the interfaces that the last release documents
compat: setup-tests build-all
	$(suite.compat)

# Long tests and measurements

.PHONY: long kubelet measure
# Otherwise NAME would override the variable of that name in every makefile that a build or a test runs.
long measure: MAKEOVERRIDES :=
unexport NAME ARGS

## Run a long test, or NAME=all of them; without NAME, list them
long:
	@tools/list-skipped tools/long $(NAME)

## Install the chart on a real kubelet in a QEMU guest (needs root and micromamba)
kubelet: build suite-operator
	QUORATE_OPERATOR_BIN=$(CARGO_TARGET_DIR)/operator/debug/quorate-operator tools/deploy-test $(QUORATE) kubelet

# A measurement is a program in tests/compare that takes --quorate. Its second line describes it.
MEASUREMENTS = $(sort $(notdir $(shell find tests/compare -maxdepth 1 -type f -perm -u+x -exec grep -lE -e '"--quorate"' {} +)))

## Run a measurement of docs/performance.md, with its options in ARGS; without NAME, list them
measure:
ifdef NAME
	$(if $(filter-out $(MEASUREMENTS),$(NAME)),$(error there is no such measurement; choose from $(MEASUREMENTS)))
	@$(MAKE) setup-tests build
	tests/compare/$(NAME) --quorate $(QUORATE) $(ARGS)
else
	@for name in $(MEASUREMENTS); do printf 'make measure NAME=%-11s %s\n' $$name "$$(sed -n '2 { s/"""//g; s/^# //; p }' tests/compare/$$name)"; done
endif
