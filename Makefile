# `make demo` shows the product, `make test` checks everything. Both install what they need on a bare Debian 12 with Rust.
# There is one build profile (see Cargo.toml), so RocksDB, which takes many minutes to compile, is compiled once.
SHELL := /bin/bash
CARGO_TARGET_DIR ?= $(CURDIR)/target
export CARGO_TARGET_DIR
# The c++ in this folder compiles RocksDB in a quarter of the time, and says how.
export PATH := $(CURDIR)/tools/rocksdb:$(PATH)
QUORATE := $(CARGO_TARGET_DIR)/debug/quorate

.PHONY: help setup build build-all demo lies drills life hostile test fmt lint doc unit audit deploy-test python bench compare curves audit-figures completeness jepsen sick-nodes package package-test clean

help:
	@echo 'make demo            three nodes, real files, a killed leader, every answer proven'
	@echo 'make test            every check; its parts: fmt lint doc audit deploy-test python operator unit'
	@echo 'make build           the quorate binary: $(QUORATE)'
	@echo 'make package         a Debian package of it (docs/install.md); package-test installs and removes it, as root'
	@echo 'make life            the whole life of a cluster with a million keys (KEYS=20000: fewer)'
	@echo 'make hostile         ten minutes of hostile input while an honest client writes (SECONDS_OF_INPUT=60: less)'
	@echo 'make drills          each fault of the runbook and each task of an operator; is all true that the nodes say?'
	@echo 'make lies            each lie of docs/trust.md is told; a table of how it is caught'
	@echo 'make jepsen          faults on five real nodes, for three hours; needs root (docs/reliability.md)'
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
build: setup
	cargo build --locked --workspace

build-all: setup
	cargo build --locked --workspace --all-targets

demo: build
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

# The tests come last, so that the output ends with their summary.
test: setup fmt lint doc audit deploy-test python operator unit

fmt:
	cargo fmt --all --check

lint: setup
	cargo clippy --locked --workspace --all-targets -- -D warnings

doc: setup
	RUSTDOCFLAGS='-D warnings -A rustdoc::private_intra_doc_links' cargo doc --locked --workspace --no-deps --document-private-items

unit: build-all
	@tools/setup --tests
	QUORATE_BIN=$(QUORATE) cargo test --locked --workspace

audit: setup
	tools/audit

deploy-test: build-all
	tools/deploy-test $(QUORATE)

package: build
	rm -rf $(CARGO_TARGET_DIR)/package
	tools/package $(QUORATE) $(CARGO_TARGET_DIR)/package

package-test: build
	tools/deploy-test $(QUORATE) package

# The Python package, in a virtual environment of its own.
python: build-all
	client/python/check $(QUORATE)

# The scenarios are skipped until `make kubernetes` has installed their programs.
.PHONY: operator kubernetes
operator: build-all
	deploy/operator/check
	tests/kubernetes/run manifests newcomer

kubernetes: build
	tests/kubernetes/install $(CARGO_TARGET_DIR)/kubernetes
	deploy/operator/check
	QUORATE_NEED_KUBERNETES=1 tests/kubernetes/run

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
SECONDS_EACH ?= 1800
SEED ?= 1
RUNS ?= 6

# Runs that are recorded already are left out, so it can be interrupted and goes on where it was.
jepsen: build
	$(JEPSEN) run --seconds $(SECONDS_EACH) --seed $(SEED) --runs $(RUNS) --out $(CARGO_TARGET_DIR)/jepsen
	$(JEPSEN) summary $(CARGO_TARGET_DIR)/jepsen

sick-nodes: build
	$(JEPSEN) sick

clean:
	cargo clean
