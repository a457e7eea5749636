# `make demo` shows the product, `make test` checks everything. Both install what they need on a bare Debian 12 with Rust.
# There is one build profile (see Cargo.toml), so RocksDB, which takes many minutes to compile, is compiled once.
SHELL := /bin/bash
CARGO_TARGET_DIR ?= $(CURDIR)/target
export CARGO_TARGET_DIR
# The compilers in this folder take a fraction of the time for RocksDB and for tests, and say how.
export PATH := $(CURDIR)/tools/compilers:$(PATH)
QUORATE := $(CARGO_TARGET_DIR)/debug/quorate

.PHONY: help setup build build-all demo lies drills life hostile test fmt lint doc unit audit deploy-test python bench compare curves audit-figures completeness jepsen sick-nodes package package-test clean

help:
	@echo 'make demo            three nodes, real files, a killed leader, every answer proven'
	@echo 'make test            every check; its parts: fmt lint doc audit deploy-test python web operator fuzz-short simulation-short unit'
	@echo 'make build           the quorate binary: $(QUORATE)'
	@echo 'make package         a Debian package of it (docs/install.md); package-test runs a cluster from it, as root'
	@echo 'make archive         a tar archive for any Linux with glibc 2.28; archive-test runs it on Debian 11, as root'
	@echo 'make monitoring      deploy/monitoring anew, after a change of metrics or of tools/monitoring'
	@echo 'make traces-test     nodes with the feature otel send to a real receiver (docs/operations/traces.md)'
	@echo 'make page            the page for browsers, which the next build contains, and the npm package (docs/web.md)'
	@echo 'make life            the whole life of a cluster with a million keys (KEYS=20000: fewer)'
	@echo 'make hostile         ten minutes of hostile input while an honest client writes (SECONDS_OF_INPUT=60: less)'
	@echo 'make drills          each fault of the runbook and each task of an operator; is all true that the nodes say?'
	@echo 'make lies            each lie of docs/trust.md is told; a table of how it is caught'
	@echo 'make jepsen          faults on five real nodes, for three hours and more; needs root (docs/reliability.md)'
	@echo 'make network-matrix  idle clusters and the largest transaction at 2 to 250 ms and 10 to 100 Mbit/s; needs root'
	@echo 'make simulation      a hundred simulated hours of faults, from 2,000 seeds (SEEDS=100: fewer)'
	@echo 'make planted-bugs    bugs are planted in a copy; a table of what finds each; needs root'
	@echo 'make fuzz            ten million inputs for each decoder and verifier; half an hour where each input takes long'
	@echo 'make kubernetes      the operator under a real control plane, as a table of scenarios; needs root and micromamba'
	@echo 'make completeness    scans and histories of a million keys'
	@echo 'make import          a real immudb is imported and compared; how fast imports are (docs/import.md)'
	@echo 'measuring (docs/performance.md):'
	@echo 'make bench           parts that need no cluster'
	@echo 'make compare         whole clusters, compared with etcd'
	@echo 'make curves          how cost grows with clients, values, keys, ledgers and nodes'
	@echo 'make audit-figures   what an auditor costs'
	@echo 'make sick-nodes      what one sick node costs everybody; needs root (docs/reliability.md)'

setup:
	@tools/setup

# Always the whole workspace: cargo chooses features by the packages it is given, and other features would compile the
# dependencies again.
build: setup page
	cargo build --locked --workspace

# Not the benchmarks: only `make bench` runs them, and the lints check them.
build-all: setup page
	cargo build --locked --workspace --bins --tests --examples

# Only what it shows: without the page and the other programs.
demo: setup
	cargo build --locked --workspace --bin quorate --bin quorate-liar
	tools/demo $(QUORATE) $(CARGO_TARGET_DIR)/debug/quorate-liar

# Tests print these tables; `make test` runs them too. One at a time, so that their lines do not mix.
lies: build-all
	QUORATE_BIN=$(QUORATE) cargo test --locked --workspace --test lies -- --nocapture --test-threads 1 table

# One at a time, so that no drill is slowed down by another.
drills: build-all
	QUORATE_BIN=$(QUORATE) cargo test --locked --workspace --test cluster -- --nocapture --test-threads 1 \
		runbook:: drills:: disk_full:: missing_data:: upgrade::
	QUORATE_BIN=$(QUORATE) cargo test --locked --workspace --test drills -- --nocapture --test-threads 1
	QUORATE_BIN=$(QUORATE) $(CARGO_TARGET_DIR)/debug/examples/drills

KEYS ?= 1000000

life: setup
	cargo build --locked --workspace --bins --examples
	QUORATE_BIN=$(QUORATE) $(CARGO_TARGET_DIR)/debug/examples/life --keys $(KEYS)

SECONDS_OF_INPUT ?= 600
SEED ?= 1

hostile: setup
	cargo build --locked --workspace --bins --examples
	QUORATE_BIN=$(QUORATE) $(CARGO_TARGET_DIR)/debug/examples/hostile --seconds $(SECONDS_OF_INPUT) --seed $(SEED)

# The tests leave the processors idle half of the time, so what only compiles is done meanwhile. That and the fuzzer say nothing
# unless they fail, so that the output ends with the tests' summary.
test: setup page fmt lint audit deploy-test python web operator simulation-short
	@$(MAKE) --no-print-directory -j --assume-old=build-all unit meanwhile
	@$(MAKE) fuzz-short >/dev/null

.PHONY: meanwhile
meanwhile:
	@said="$$(nice $(MAKE) -j1 doc fuzz-build 2>&1)" || { echo "$$said" >&2; exit 1; }

fmt:
	cargo fmt --all --check

lint: setup
	cargo clippy --locked --workspace --all-targets --features otel,fuzzing -- -D warnings

doc: setup
	RUSTDOCFLAGS='-D warnings -A rustdoc::private_intra_doc_links' cargo doc --locked --workspace --features otel --no-deps --document-private-items

unit: build-all
	@tools/setup --tests
	QUORATE_BIN=$(QUORATE) cargo test --locked --workspace

audit: setup
	tools/audit

deploy-test: build-all
	tools/deploy-test $(QUORATE)

package: build
	rm -f $(CARGO_TARGET_DIR)/package/{*.deb*,SHA256SUMS*}
	tools/package $(QUORATE) $(CARGO_TARGET_DIR)/package

package-test: build
	tools/deploy-test $(QUORATE) package debian

.PHONY: portable archive archive-test monitoring traces-test
PORTABLE := $(CARGO_TARGET_DIR)/portable/bin/quorate

# Of the last commit, by the command that docs/install.md gives to those without a clone.
portable: setup page
	@git diff --quiet HEAD || { echo 'the archive is built from the last commit: commit or stash your changes' >&2; exit 1; }
	QUORATE_PAGE=$(CURDIR)/client/web/embedded tools/portable cargo install --locked --profile dev --git file://$(CURDIR) --rev $$(git rev-parse HEAD) \
		--config .cargo/config.toml --root $(CARGO_TARGET_DIR)/portable quorate-cli

archive: portable
	tools/archive $(PORTABLE) $(CARGO_TARGET_DIR)/package

archive-test: portable
	tools/deploy-test $(PORTABLE) archive

monitoring: build
	tools/monitoring/generate.py $(QUORATE) deploy/monitoring

traces-test: setup
	cargo build --locked --workspace --features otel
	tools/deploy-test $(QUORATE) traces

# The Python package, in a virtual environment of its own.
python: build-all
	client/python/check $(QUORATE)

# Before cargo, which puts the page into the program: afterwards, the command line would be compiled twice.
.PHONY: page web
page: setup
	client/web/build

# The page and the npm package, in Chromium.
web: build-all
	@tools/setup --tests
	client/web/check $(QUORATE)

# The scenarios are skipped until `make kubernetes` has installed their programs.
.PHONY: operator kubernetes
operator: build-all
	deploy/operator/check
	tests/kubernetes/run manifests newcomer

kubernetes: build
	tests/kubernetes/install $(CARGO_TARGET_DIR)/kubernetes
	deploy/operator/check
	QUORATE_NEED_KUBERNETES=1 tests/kubernetes/run
	QUORATE_OPERATOR_BIN=$(CARGO_TARGET_DIR)/operator/debug/quorate-operator tools/deploy-test $(QUORATE) operator_image

# With the profile of the shipped binary, so that its dependencies are not compiled again.
bench: setup
	cargo bench --locked --profile dev -p quorate-core -p quorate-ledger --benches

compare: build-all
	tests/compare/run --quorate $(QUORATE)

# Takes about twenty minutes; `tests/compare/curves --help` shows how to measure less or more.
curves: build
	tests/compare/curves --quorate $(QUORATE) --out $(CARGO_TARGET_DIR)/curves

# Takes under four minutes: the write rate beside an auditor, how far the auditor is behind, and its memory.
audit-figures: build
	tests/compare/auditor --quorate $(QUORATE)

# Builds immudb the first time, which takes minutes. From then on `make test` imports a small one too.
.PHONY: import
import: build
	tests/compare/import --quorate $(QUORATE) --programs $(CARGO_TARGET_DIR)/immudb

# The test of the same name, with a million keys instead of 4,000.
completeness: build
	QUORATE_BIN=$(QUORATE) QUORATE_TEST_KEYS=1000000 cargo test --locked --workspace --test cluster -- --nocapture completeness::

JEPSEN := $(CARGO_TARGET_DIR)/debug/quorate-jepsen --quorate $(QUORATE)
SECONDS_EACH ?= 900
RUNS ?= 12

# Runs that are recorded already are left out, so it can be interrupted and goes on where it was.
jepsen: build
	$(JEPSEN) run --seconds $(SECONDS_EACH) --seed $(SEED) --runs $(RUNS) --out $(CARGO_TARGET_DIR)/jepsen
	$(JEPSEN) summary $(CARGO_TARGET_DIR)/jepsen

.PHONY: network-matrix
IDLE_SECONDS ?= 300

network-matrix: build
	$(JEPSEN) matrix --idle-seconds $(IDLE_SECONDS) --out $(CARGO_TARGET_DIR)/network-matrix

.PHONY: simulation simulation-short
SIMULATE := $(CARGO_TARGET_DIR)/debug/examples/simulate
SEEDS ?= 2000

# Goes on where it was, as long as the commit is the same.
simulation: build-all
	$(SIMULATE) --seed $(SEED) --runs $(SEEDS) --record $(CARGO_TARGET_DIR)/simulation-$$(git describe --always --dirty).jsonl

# Only short runs are compared: long ones might part (docs/reliability.md).
simulation-short: build-all
	$(SIMULATE) --runs 4 --seconds 150
	$(SIMULATE) --runs 4 --seconds 30 --twice

# Compiles a copy of everything the first time.
.PHONY: planted-bugs fuzz fuzz-build fuzz-short
planted-bugs: build
	jepsen/planted-bugs --judge $(CARGO_TARGET_DIR)/debug/quorate-jepsen --folder $(CARGO_TARGET_DIR)/planted-bugs
	jepsen/planted-bugs --simulation --folder $(CARGO_TARGET_DIR)/planted-bugs

fuzz: setup
	tests/fuzz/run long

fuzz-build: setup
	tests/fuzz/run build

fuzz-short: setup
	tests/fuzz/run short

sick-nodes: build
	$(JEPSEN) sick

clean:
	cargo clean
