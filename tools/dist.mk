# Builds the files of a release (docs/install.md). The main Makefile calls this with the target `dist`, or with one of its parts.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.NOTPARALLEL:
.DELETE_ON_ERROR:
# tools/package reads these, and build environments use the same names for other things.
unexport DISTRIBUTION RELEASE

HOST := $(shell uname -m)
ARCHITECTURES ?= x86_64 aarch64
VERSION := $(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
COMMIT := $(shell git rev-parse HEAD)
ifneq ($(shell git status --porcelain),)
$(error packages name the commit that they are built from: commit or stash your changes)
endif

PORTABLE := $(CARGO_TARGET_DIR)/portable
# Kept until the next commit is built, so that an interrupted run continues where it stopped.
BINARIES := $(PORTABLE)/commits/$(COMMIT)
PGO_SETTING := $(BINARIES)/pgo-$(or $(QUORATE_PGO),1)
OUT ?= $(CARGO_TARGET_DIR)/dist
TARGET = $*-unknown-linux-gnu
OUTPUT = $(PORTABLE)/$(TARGET)/release

each = $(addprefix $(1)-,$(ARCHITECTURES))

.PHONY: dist start page npm chart image-quorate image-quorate-operator
SETTINGS := $(COMMIT) $(ARCHITECTURES) $(notdir $(PGO_SETTING))
ifeq ($(shell cat $(OUT)/.settings 2>/dev/null),$(SETTINGS))
dist:
	@echo '$(OUT) has the release of this commit already. Remove it to pack the release again.'
else
dist: start $(foreach part,tar deb rpm client wheel python gates,$(call each,$(part))) npm chart image-quorate image-quorate-operator
	cd $(OUT) && echo $(COMMIT) >COMMIT && sha256sum -- * >.checksums && mv .checksums SHA256SUMS && echo $(SETTINGS) >.settings
	@echo 'The release is in $(OUT).'
endif

start:
	rm -rf $(OUT)

$(BINARIES):
	rm -rf $(@D) && mkdir -p $@

# Changing the setting builds the binaries again.
$(PGO_SETTING): | $(BINARIES)
	rm -f $(BINARIES)/pgo-* && touch $@

$(OUT):
	mkdir -p $@

# Binaries

.PRECIOUS: $(addprefix $(BINARIES)/%/,quorate quorate-operator quorate-client python-library)

# Before cargo, which embeds the page. Without the variable, a machine that lacks Node.js would release a program without it.
page:
	QUORATE_NEED_NODE=1 client/web/build

# A profile has to be recorded by running the program, so only this machine's architecture gets one.
$(BINARIES)/%/quorate: $(PGO_SETTING) | page
	tools/portable $* $(if $(filter $(HOST),$*),tools/with-pgo $(OUTPUT)/quorate) cargo build --locked --release
	install -D $(OUTPUT)/quorate $@

$(BINARIES)/%/quorate-operator: | $(BINARIES)
	tools/portable $* cargo build --locked --release --manifest-path deploy/operator/Cargo.toml
	install -D $(OUTPUT)/quorate-operator $@

# maturin also checks that a binary needs no library or symbol that glibc 2.28 lacks.
MATURIN = SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct) tools/portable $* maturin build --release --target $(TARGET) \
	--compatibility manylinux_2_28 --auditwheel check

$(BINARIES)/%/quorate-client: | $(BINARIES) page
	$(MATURIN) --manifest-path cli/Cargo.toml --out $(@D)
	python3 -m zipfile -e $(@D)/quorate_cli-*.whl $(@D)/unpacked
	install $(@D)/unpacked/*.data/scripts/quorate $@

$(BINARIES)/%/python-library: | $(BINARIES)
	$(MATURIN) --strip --manifest-path client/python/Cargo.toml --out $(@D)
	touch $@

# Packages. Each one that contains a program has its SBOM beside it, in a file with the same name and the suffix .cdx.json.

# $(call pack,FORMAT,BINARY)
pack = ARCHITECTURE=$* QUORATE=$(BINARIES)/$(HOST)/$(2) tools/package $(1) $(BINARIES)/$*/$(2) $(OUT)
# $(call with-sbom,COMMAND_THAT_PRINTS_THE_FILE,OPTIONS)
with-sbom = file="$$($(1))"; tools/sbom $(2) >"$$file.cdx.json"; echo "$$file"
FULL = --target $(TARGET)
CLIENT = --target $(TARGET) --no-default-features
copy = cp $(1) $(OUT) && echo $(OUT)/$$(basename $(1))

tar-%: $(BINARIES)/%/quorate $(BINARIES)/$(HOST)/quorate
	@$(call with-sbom,$(call pack,tar,quorate),$(FULL))
	@$(call pack,symbols,quorate)

deb-%: $(BINARIES)/%/quorate $(BINARIES)/$(HOST)/quorate
	@$(call with-sbom,$(call pack,deb,quorate),$(FULL))

rpm-%: $(BINARIES)/%/quorate $(BINARIES)/$(HOST)/quorate
	@$(call with-sbom,$(call pack,rpm,quorate),$(FULL))

client-%: $(BINARIES)/%/quorate-client $(BINARIES)/$(HOST)/quorate-client
	@$(call with-sbom,$(call pack,client,quorate-client),$(CLIENT))

wheel-%: $(BINARIES)/%/quorate-client | $(OUT)
	@$(call with-sbom,$(call copy,$(BINARIES)/$*/quorate_cli-*.whl),$(CLIENT))

python-%: $(BINARIES)/%/python-library | $(OUT)
	@$(call with-sbom,$(call copy,$(BINARIES)/$*/quorate-*.whl),$(FULL) --of client/python)

# The plugin must lie where dnf's Python looks for it, so each release of Enterprise Linux has its own RPM. DNF_SITE
# asks for another place instead.
dnf-gate = DISTRIBUTION=$(1) DNF_SITE=/usr/lib/python$(2)/site-packages $(call pack,dnf,quorate-client)

gates-%: $(BINARIES)/%/quorate-client $(BINARIES)/$(HOST)/quorate-client
	@$(call with-sbom,$(call pack,apt,quorate-client),$(CLIENT))
ifdef DNF_SITE
	@$(call with-sbom,$(call pack,dnf,quorate-client),$(CLIENT))
else
	@$(call with-sbom,$(call dnf-gate,el8,3.6),$(CLIENT))
	@$(call with-sbom,$(call dnf-gate,el9,3.9),$(CLIENT))
	@$(call with-sbom,$(call dnf-gate,el10,3.12),$(CLIENT))
endif

npm: page | $(OUT)
	@$(call with-sbom,echo $(OUT)/$$(npm pack --silent --pack-destination $(OUT) ./client/web),--target wasm32-unknown-unknown --of client/web/wasm)

HELM := $(or $(shell command -v helm),$(PORTABLE)/helm/bin/helm)

$(PORTABLE)/helm/bin/helm:
	micromamba create --quiet --yes --prefix $(PORTABLE)/helm --override-channels --channel conda-forge kubernetes-helm=4.2.0

chart: | $(HELM) $(OUT)
	$(HELM) package deploy/kubernetes/chart --destination $(OUT)

image-quorate: $(ARCHITECTURES:%=$(BINARIES)/%/quorate)
image-quorate-operator: $(ARCHITECTURES:%=$(BINARIES)/%/quorate-operator)
image-quorate image-quorate-operator: image-%: | $(OUT)
	tools/image-archive $* $(VERSION) $(BINARIES) $(OUT)/$*-$(VERSION).oci.tar $(ARCHITECTURES)
