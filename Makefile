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

.PHONY: help help-all
help:
	@echo 'make demo         Run a tour on three local nodes, in which a lying leader is caught'
	@echo 'make gate-demo    Untrust one library, and watch apt, dnf and Kubernetes refuse it'
	@echo 'make build        Build the optimised binary'
	@echo 'make check        Check formatting, and run the lints and unit tests'
	@echo 'make test         Run those checks, and test the cluster and the applications end to end'
	@echo 'make test-interop Test the other languages, the browser and outside tools'
	@echo 'make test-long    Run the long tests, which take hours and need root'
	@echo 'make lies         Inject Byzantine faults, and print how each is detected'
	@echo 'make compare      Benchmark a cluster against etcd'
	@echo 'make site         Build the manual as a searchable site'
	@echo 'make dist         Build the packages of a release, for x86_64 and aarch64'
	@echo 'make clean        Remove the build outputs'
	@echo 'make help-all     List all targets'

help-all:
	@echo 'Building:'
	@echo '  make demo            Run a tour on three local nodes: notarize files, kill the leader, verify every response'
	@echo '  make gate-demo       Untrust one library, and watch apt, dnf and Kubernetes refuse what contains it (docs/gates.md)'
	@echo '  make build           Build the optimised binary, $(QUORATE)'
	@echo '  make page            Build the npm package, and the web console that the next build embeds (docs/web.md)'
	@echo '  make clean           Remove the build outputs'
	@echo 'Documentation and generated files:'
	@echo '  make site            Build the manual as a searchable site in $(CARGO_TARGET_DIR)/site, and check its links'
	@echo '  make reference       Regenerate docs/reference from the help texts, deploy/quorate.toml and the .proto files'
	@echo '  make screenshots     Regenerate the screenshots of the console'
	@echo '  make monitoring      Regenerate deploy/monitoring after a change to the metrics or to tools/monitoring'
	@echo 'Packaging (docs/install.md):'
	@echo '  make dist            Build every file of a release from the last commit, in $(DIST) (needs root)'
	@echo '  make dist-sign       Sign their checksums with an SSH key (SIGNING_KEY=FILE)'
	@echo '  make dist-notarize   Notarize them in the current context, and add the receipts'
	@echo '  make package         Build only the Debian package and the RPM, for this machine, in $(CARGO_TARGET_DIR)/package'
	@echo '  make archive         Likewise, the tarball'
	@echo '  make wheel           Likewise, the client-only program as a wheel and a tarball'
	@echo '  make gate-packages   Likewise, quorate-apt and quorate-dnf (docs/packages.md)'
	@echo '  make build-pgo       Build a binary for this machine with profile-guided optimisation'
	@echo 'Testing (CONTRIBUTING.md):'
	@echo '  make check           Check formatting, and run the lints and unit tests'
	@echo '  make test            Run those checks, and test the cluster and the applications end to end'
	@echo '  make test-interop    Test the other languages, the browser, outside tools and deployment files'
	@echo '  make test-long       Run for hours (needs root): $(LONG_TESTS)'
	@echo '  make compat          Open the data, and use the interfaces, of earlier releases (tests/compat)'
	@echo '  make upgrade-test    Build the previous release from git, and upgrade a cluster from it under load'
	@echo '  make release-test    Run the cluster tests against the release build'
	@echo '  make admission-matrix Test the emergency exits of admission while the webhook, a registry or the ledger fails'
	@echo '  make gateway-long    Test the gateway with two versions of cosign, Fulcio and a timestamp authority'
	@echo '  make dist-test       Install and use the files of a release where there is no compiler, and on aarch64 under QEMU (needs root)'
	@echo '  make source-test     Install from a git URL, and check that a second build of the client-only program is identical'
	@echo '  make deployment-test Run the steps of docs/operations/deployment.md on machines with systemd (needs root)'
	@echo '  make compose-test    Run the steps of deploy/compose/README.md with a private Docker daemon (needs root)'
	@echo '  make traces-test     Send traces from a build with the otel feature to a real receiver (docs/operations/log.md)'
	@echo '  make life            Take a cluster with a million keys through its whole life cycle (KEYS=20000 for fewer)'
	@echo '  make second-year     Replace, rotate and restore a cluster with everything attached, in ten orders (ORDERS="3 7" for others)'
	@echo '  make rotation        Archive and drop 12 ledgers of 100,000 entries, and check that disk use and memory stay flat'
	@echo '  make trail-rotations Rotate a trail 84 times while writers, the rotation and nodes are killed, then query, erase and export it'
	@echo '  make follower-model  Test the file follower with 20,000 seeds, and compare the model with the real logrotate'
	@echo '  make hostile         Send malicious input for ten minutes while a client writes (SECONDS_OF_INPUT=60 for less)'
	@echo '  make hostile-builder Let a builder write values up to every limit, and check that gateways and refusals keep working'
	@echo '  make drills          Rehearse every runbook fault and administrative task, and check what the nodes report'
	@echo '  make lies            Inject each Byzantine fault in docs/trust.md, and print how it is detected'
	@echo '  make conviction-bench Measure the time from evidence against a leader to the next certified write'
	@echo '  make jepsen          Inject faults into five real nodes for at least three hours (needs root; docs/reliability.md)'
	@echo '  make network-matrix  Test idle clusters and the largest transaction at 2 to 250 ms and 10 to 100 Mbit/s (needs root)'
	@echo '  make simulation      Simulate 100 hours of faults from 2,000 seeds (SEEDS=100 for fewer)'
	@echo '  make planted-bugs    Plant bugs in a copy of the source, and print which test finds each (needs root)'
	@echo '  make planted-app-bugs Plant a bug in each application, and print which of its own tests finds it'
	@echo '  make fuzz            Fuzz each decoder and verifier with ten million inputs, or for half an hour if it is slow'
	@echo '  make kubernetes      Test the Kubernetes operator against a real control plane (needs root and micromamba)'
	@echo '  make kubelet         Install the chart on a real kubelet in a QEMU guest (needs root and micromamba)'
	@echo '  make completeness    Verify scans and histories of a million keys'
	@echo '  make import          Import from a real immudb, compare the data, and measure the throughput (docs/import.md)'
	@echo 'Benchmarks (docs/performance.md):'
	@echo '  make bench           Run the microbenchmarks, which need no cluster'
	@echo '  make compare         Compare a cluster with etcd'
	@echo '  make compare-rekor   Compare the Sigstore log with rekor-tiles'
	@echo '  make compare-go      Compare the Go client with the Rust client'
	@echo '  make gate-figures    Measure the latency of admission control, and the package gate against sha256sum'
	@echo '  make event-figures   Measure appending events, and querying them with SQL'
	@echo '  make curves          Measure scaling with the number of clients, keys, ledgers and nodes, and with the value size'
	@echo '  make scale           Measure many ledgers, distant nodes and many keys (needs root)'
	@echo '  make audit-figures   Measure the overhead of an auditor'
	@echo '  make archive-figures Measure the memory and time of archiving 5 million events, and of reading one of them'
	@echo '  make backup-figures  Measure the lag of a continuous backup under 1,000 writes a second'
	@echo '  make advisory-figures  Measure the import of 250,000 advisories, and the check of an SBOM beside osv-scanner'
	@echo '  make impact-figures  Measure an impact query over 10,000 SBOMs, with and without 250,000 advisories'
	@echo '  make growth-figures  Measure how the cost of gates, listings and other jobs grows with a ledger (needs root)'
	@echo '  make version-references  Compare the order of versions with dpkg, rpm and published test data (CONTRIBUTING.md)'
	@echo '  make sick-nodes      Measure how one degraded node affects the cluster (needs root; docs/reliability.md)'

# Building

.PHONY: setup setup-tests page build build-all build-console build-tools build-examples demo gate-demo monitoring clean
setup:
	@tools/setup
	@tools/prebuilt-rocksdb --install >/dev/null

setup-tests: setup
	@tools/setup --tests
	@tools/minio --install >/dev/null

# Before cargo, which embeds the page: otherwise the binary would be compiled twice.
page: setup
	client/web/build

build: page
	cargo build --locked --release

# Everything that `make test` runs. Benchmarks are only linted.
build-all: setup
	tools/dev-cargo build --locked --workspace --bins --tests --examples

# Adds the console's page to the debug binary.
build-console: page
	$(MAKE) build-all

# Optimised drivers of the long tests.
build-tools: build
	cargo build --locked --release -p quorate-cli -p quorate-jepsen -p quorate-liar

build-examples: build
	cargo build --locked --release --workspace --examples

# A debug build, which is ready sooner. The example selects the features of the tests, so that `make test` reuses this build.
demo: setup
	@echo 'Building debug binaries of quorate and of a node that lies. On two cores, the first build takes 6 to 12 minutes.'
	@[ -n "$$(tools/prebuilt-rocksdb)" ] || echo 'RocksDB is compiled too, which adds 4 to 8 minutes. With micromamba, it is downloaded instead.'
	tools/dev-cargo build --locked --workspace --bin quorate --bin quorate-liar --example notarize
	tools/demo $(DEBUG)/quorate $(DEBUG)/quorate-liar
	@echo "These are the times of a debug build. 'make build' builds the optimised binary."

gate-demo: setup-tests
	tools/dev-cargo build --locked --workspace --bin quorate --example notarize
	QUORATE_NO_SKIP=1 tests/scenarios/run $(DEBUG)/quorate --capture=no test_scenario.py

monitoring: build-all
	tools/monitoring/generate.py $(DEBUG)/quorate deploy/monitoring

clean:
	cargo clean

# Documentation

.PHONY: site reference screenshots
site:
	tools/build-site

reference: build-all
	tools/reference/run $(DEBUG)/quorate

screenshots: build-console
	client/web/screenshots $(DEBUG)/quorate

# Packaging

.PHONY: build-pgo setup-dist dist dist-sign dist-notarize package archive wheel gate-packages
HOST = $(shell rustc --print host-tuple)
PGO_BINARY = $(CARGO_TARGET_DIR)/$(HOST)/release/quorate
DIST := $(CARGO_TARGET_DIR)/dist
DIST_BINARY = $(CARGO_TARGET_DIR)/portable/commits/$(shell git rev-parse HEAD)/$(shell uname -m)/quorate

build-pgo: page
	tools/with-pgo $(PGO_BINARY) cargo build --locked --release --target $(HOST)

setup-dist:
	@tools/setup --dist

dist: setup-dist
	$(MAKE) -f tools/dist.mk dist OUT=$(DIST) DNF_SITE=

dist-sign:
	tools/release sign $(DIST) $(or $(SIGNING_KEY),$(error set SIGNING_KEY to the file of the SSH key that signs the checksums))

dist-notarize:
	tools/release notarize $(DIST)

# Parts of a release, for this machine's architecture only.
package: PARTS := deb rpm
archive: PARTS := tar
wheel: PARTS := wheel client
gate-packages: PARTS := gates
package archive wheel gate-packages: setup
	$(MAKE) -f tools/dist.mk $(PARTS:=-$(shell uname -m)) OUT=$(CARGO_TARGET_DIR)/package

# make check

.PHONY: check fmt lint unit rules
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
	@sleep 3; output="$$(nice -n 19 $(MAKE) -j1 --assume-old=build-all $* 2>&1)" || { echo "$$output" >&2; exit 1; }

# make test

.PHONY: test test-stages end-to-end cpu-bound integration gateway-basic lint-client doc-test simulation-short version-check
test:
	@tools/list-skipped $(MAKE) test-stages

# Tests of clusters sometimes leave the CPUs idle, so the checks that do not depend on timing run at the same time.
test-stages: setup-tests fmt build-all
	@$(MAKE) -j end-to-end background-cpu-bound

end-to-end:
	@$(MAKE) -j1 --assume-old=build-all unit integration gateway-basic

cpu-bound: lint lint-client doc-test simulation-short version-check

# The modules of the cluster tests that test other languages and tools rather than Quorate's features.
INTEROP_MODULES := compare:: conformance:: programs::
INTEGRATION = $(TEST) --no-fail-fast --test '*' -- --test-threads $$(($$(nproc) + 1))

integration: setup-tests build-all
	$(INTEGRATION) $(addprefix --skip ,$(INTEROP_MODULES))

gateway-basic: build-all
	tests/scenarios/run $(DEBUG)/quorate --basic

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

.PHONY: test-interop interop-stages interop-end-to-end interop-cpu-bound interop-modules deploy-test web gateway python go agreement compat
.PHONY: go-lint python-build audit site-check reference-check operator
test-interop:
	@tools/list-skipped $(MAKE) interop-stages

# The suites that run one test at a time come last, two at once. By then python-build has finished writing to its virtual environment.
interop-stages: setup-tests build-console
	@$(MAKE) -j interop-end-to-end background-interop-cpu-bound
	@$(MAKE) -j2 --output-sync=target --assume-old=build-all --assume-old=build-console web gateway python go
	@$(MAKE) --assume-old=build-all --assume-old=build-console agreement compat

interop-end-to-end:
	@$(MAKE) -j1 --assume-old=build-all interop-modules deploy-test

interop-cpu-bound: python-build go-lint audit operator site-check reference-check

interop-modules: setup-tests build-all
	$(INTEGRATION) $(INTEROP_MODULES)

deploy-test: build-all
	tools/deploy-test $(DEBUG)/quorate

# The page and the npm package, in Chromium.
web: setup-tests build-console
	client/web/check $(DEBUG)/quorate

# In two parts, because as one job this suite would outlast the others that run beside it. Both need the tools to be installed first.
GATEWAY_SLOW := test_second_year.py test_trail_rotations.py

.PHONY: gateway-tools gateway-main gateway-slow
gateway: gateway-main gateway-slow

gateway-tools: setup-tests build-all
	tests/scenarios/run $(DEBUG)/quorate --collect-only --quiet

gateway-main: gateway-tools
	tests/scenarios/run $(DEBUG)/quorate $(addprefix --ignore ,$(GATEWAY_SLOW))

gateway-slow: gateway-tools
	tests/scenarios/run $(DEBUG)/quorate $(GATEWAY_SLOW)

python: build-all
	client/python/check $(DEBUG)/quorate

go: build-all
	client/go/check $(DEBUG)/quorate

# Asks every interface about the same artifacts.
agreement: build-console
	client/python/check $(DEBUG)/quorate -o python_files=agreement.py -k test_every_interface_agrees

# It uses the Python package and the Helm that `make python` and `make gateway` have installed, if they are there.
COMPAT = $(addprefix PYTHON=,$(wildcard $(CARGO_TARGET_DIR)/python/venv/bin/python)) tests/compat/run.sh $(DEBUG)/quorate

compat: setup-tests build-all
	$(COMPAT)

go-lint:
	client/go/check --lint

python-build:
	client/python/check --build

audit:
	tools/audit

site-check:
	tools/build-site --self-test

reference-check: build-all
	tools/reference/run $(DEBUG)/quorate --check

operator:
	deploy/operator/check

# make test-long

LONG_TESTS := doc lint-features release-test compat-long upgrade-test fuzz-short dist-test source-test deployment-test compose-test traces-test import kubernetes completeness life rotation hostile hostile-builder \
	gateway-long second-year trail-rotations follower-model network-matrix simulation jepsen
.PHONY: test-long $(LONG_TESTS) fuzz planted-bugs planted-app-bugs lies conviction-bench drills admission-matrix
KEYS ?= 1000000
ROTATIONS ?= 12
ENTRIES ?= 100000
SEED ?= 1
SEEDS ?= 2000
RUNS ?= 12
# Seed 10 gives the same order as seed 6.
ORDERS ?= 1 2 3 4 5 6 7 8 9 11
SECONDS_EACH ?= 900
SECONDS_OF_INPUT ?= 600
IDLE_SECONDS ?= 300
JEPSEN := $(RELEASE)/quorate-jepsen --quorate $(QUORATE)

# One hour of faults and ten simulated hours. On their own, `make jepsen` and `make simulation` run longer.
test-long:
	@tools/list-skipped $(MAKE) -j1 --keep-going $(LONG_TESTS) RUNS=4 SEEDS=200

# The example and the features select the dependencies that `lint` has checked.
doc: setup
	RUSTDOCFLAGS='-D warnings -A rustdoc::private_intra_doc_links' \
		tools/dev-cargo doc --locked --workspace --lib --bins --example notarize --features otel,fuzzing --no-deps --document-private-items

# In the workspace, other crates enable features that could hide a missing one.
lint-features:
	cargo clippy --locked -p quorate-notary --no-default-features -- -D warnings

release-test: setup-tests build-tools build-examples build-all
	QUORATE_BIN=$(QUORATE) $(TEST) --test cluster -- --include-ignored

compat-long: setup-tests build-all
	$(COMPAT) --long

PREVIOUS_RELEASE := 2e073e96
PREVIOUS_BINARY := $(CARGO_TARGET_DIR)/previous/quorate-$(PREVIOUS_RELEASE)

upgrade-test: build-all
	tools/build-commit $(PREVIOUS_RELEASE) cli quorate $(PREVIOUS_BINARY)
	rm -rf $(dir $(PREVIOUS_BINARY))build
	QUORATE_PREVIOUS_BIN=$(PREVIOUS_BINARY) $(TEST) --test cluster -- --nocapture upgrade::a_rolling_upgrade

admission-matrix: setup-tests build-all
	tests/scenarios/run $(DEBUG)/quorate --capture=no test_admission_exits.py --long

gateway-long: setup-tests build-tools
	tests/scenarios/run $(QUORATE) --long

second-year: setup-tests build-all
	QUORATE_NO_SKIP=1 QUORATE_SEEDS='$(ORDERS)' tests/scenarios/run $(DEBUG)/quorate --capture=no test_second_year.py

follower-model:
	QUORATE_FOLLOWER_SEEDS=0..20000 $(TEST) --lib -- --include-ignored file::model

trail-rotations: setup-tests build-tools
	QUORATE_ROTATIONS=84 QUORATE_SEED=$(SEED) tests/scenarios/run $(QUORATE) --capture=no test_trail_rotations.py

fuzz-short: setup
	tests/fuzz/run short

fuzz: setup
	tests/fuzz/run long

DIST_TEST = QUORATE_DIST=$(DIST) tools/deploy-test $(DIST_BINARY)

dist-test: dist
	$(DIST_TEST) tarball deb rpm_package wheels npm_package release_images other_architecture signed_release debian

source-test: dist
	$(DIST_TEST) git_url reproducible

deployment-test: dist build-all
	$(DIST_TEST) deployment

compose-test: build
	tools/deploy-test $(QUORATE) compose_readme

traces-test: setup
	tools/dev-cargo build --locked --features otel
	tools/deploy-test $(DEBUG)/quorate traces

# Builds immudb the first time, which takes minutes. From then on `make test` imports a small one too.
import: build
	tests/compare/import --quorate $(QUORATE) --programs $(CARGO_TARGET_DIR)/immudb

kubernetes: build-tools operator
	tests/kubernetes/install $(CARGO_TARGET_DIR)/kubernetes
	QUORATE_NEED_KUBERNETES=1 tests/kubernetes/run
	QUORATE_OPERATOR_BIN=$(CARGO_TARGET_DIR)/operator/debug/quorate-operator tools/deploy-test $(QUORATE) operator_image

.PHONY: kubelet
kubelet: build operator
	QUORATE_OPERATOR_BIN=$(CARGO_TARGET_DIR)/operator/debug/quorate-operator tools/deploy-test $(QUORATE) kubelet

# The test of the same name, with a million keys instead of 4,000.
completeness: build
	QUORATE_BIN=$(QUORATE) QUORATE_TEST_KEYS=1000000 cargo test --locked --release --workspace --test cluster -- --nocapture completeness::

life: build-examples
	QUORATE_BIN=$(QUORATE) $(RELEASE)/examples/life --keys $(KEYS)

rotation: build-examples
	QUORATE_BIN=$(QUORATE) $(RELEASE)/examples/rotation --rotations $(ROTATIONS) --entries $(ENTRIES)

hostile-builder: setup-tests build
	QUORATE_NO_SKIP=1 QUORATE_SEEDS='1 2 3' tests/scenarios/run $(QUORATE) test_hostile_builder.py

hostile: build-examples
	QUORATE_BIN=$(QUORATE) $(RELEASE)/examples/hostile --seconds $(SECONDS_OF_INPUT) --seed $(SEED)

network-matrix: build-tools
	$(JEPSEN) matrix --idle-seconds $(IDLE_SECONDS) --out $(CARGO_TARGET_DIR)/network-matrix

# These two skip the runs that are recorded for this commit, so they can be interrupted and resumed.
COMMIT = $(shell git describe --always --dirty)

simulation: build-examples
	$(RELEASE)/examples/simulate --seed $(SEED) --runs $(SEEDS) --record $(CARGO_TARGET_DIR)/simulation-$(COMMIT).jsonl

jepsen: build-tools
	$(JEPSEN) run --seconds $(SECONDS_EACH) --seed $(SEED) --runs $(RUNS) --neighbours 12 --out $(CARGO_TARGET_DIR)/jepsen/$(COMMIT)
	$(JEPSEN) summary $(CARGO_TARGET_DIR)/jepsen/$(COMMIT)

# Compiles a copy of everything the first time.
planted-bugs: build-tools
	jepsen/planted-bugs --judge $(RELEASE)/quorate-jepsen --folder $(CARGO_TARGET_DIR)/planted-bugs
	jepsen/planted-bugs --simulation --folder $(CARGO_TARGET_DIR)/planted-bugs

planted-app-bugs: setup-tests
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/planted-bugs/target tools/prebuilt-rocksdb --install >/dev/null
	jepsen/planted-bugs --applications --folder $(CARGO_TARGET_DIR)/planted-bugs

# Tests print these tables; `make test` runs them too. One at a time, so that their lines do not mix.
lies: build-all
	$(TEST) --test lies -- --nocapture --test-threads 1 table

conviction-bench: build-all
	$(TEST) --test lies -- --nocapture --ignored time_from_evidence

# One at a time, so that no drill is slowed down by another.
drills: build build-all
	QUORATE_BIN=$(QUORATE) $(TEST) --test cluster -- --nocapture --test-threads 1 \
		runbook:: drills:: disk_full:: missing_data:: upgrade::
	QUORATE_BIN=$(QUORATE) $(TEST) --test drills -- --nocapture --test-threads 1
	QUORATE_BIN=$(QUORATE) $(DEBUG)/examples/drills

# Measuring

.PHONY: bench compare compare-rekor compare-go gate-figures event-figures curves scale audit-figures archive-figures backup-figures advisory-figures impact-figures growth-figures sick-nodes
bench: setup
	cargo bench --locked -p quorate-core -p quorate-ledger --benches

compare: build
	tests/compare/run --quorate $(QUORATE)

compare-rekor: build
	tests/compare/rekor $(QUORATE)

compare-go: build
	tests/compare/go-client --quorate $(QUORATE)

gate-figures: setup-tests build
	tests/scenarios/run $(QUORATE) --capture=no bench_gates.py bench_admission.py

event-figures: build
	tests/compare/append --quorate $(QUORATE)
	tests/compare/sql --quorate $(QUORATE)

# Takes about twenty minutes; `tests/compare/curves --help` shows how to measure less or more.
curves: build
	tests/compare/curves --quorate $(QUORATE) --out $(CARGO_TARGET_DIR)/curves

# Takes hours. ROWS selects rows and passes options, such as ROWS='--quick ledgers'. BEFORE names an older binary to compare with.
scale: build
	tests/compare/scale --quorate $(QUORATE) $(if $(BEFORE),--before $(BEFORE)) --json $(CARGO_TARGET_DIR)/scale.json $(ROWS)

# Takes under four minutes: the write rate beside an auditor, how far the auditor is behind, and its memory.
audit-figures: build
	tests/compare/auditor --quorate $(QUORATE)

archive-figures: build
	tests/compare/archive --quorate $(QUORATE)

backup-figures: build
	tests/compare/backup --quorate $(QUORATE)

# Takes about twenty minutes, most of them in osv-scanner.
advisory-figures: build
	tests/compare/advisories --quorate $(QUORATE)

impact-figures: build
	tests/compare/impact --quorate $(QUORATE)

growth-figures: setup-tests build
	tests/compare/growth --quorate $(QUORATE)

# OSV_SCALIBR and VERS_SPEC name checkouts of google/osv-scalibr and package-url/vers-spec.
.PHONY: version-references
version-references:
	QUORATE_TEST_VERSIONS=10000 cargo test --locked -p quorate-versions --test rules -- --include-ignored --nocapture --test-threads 1

sick-nodes: build-tools
	$(JEPSEN) sick
