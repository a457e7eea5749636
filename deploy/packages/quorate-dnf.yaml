# The gate for dnf (docs/gates.md), for nFPM. tools/package prepares usr/, and sets the variables.
name: quorate-dnf
arch: ${ARCHITECTURE}
version: ${VERSION}
release: ${RELEASE}
homepage: ${PROJECT_URL}
maintainer: Quorate maintainers <maintainers@quorate.example>
license: Apache-2.0
description: |
  Stops dnf from installing packages that a Quorate ledger does not trust
  A plugin for dnf 4 that checks every package file against a gate policy before anything is installed.
depends: [python3-dnf]
contents:
  - {dst: /usr/libexec/quorate-gate, type: dir}
  - {src: usr/bin/quorate, dst: /usr/libexec/quorate-gate/quorate}
  - {src: deploy/package-gates/quorate-gate, dst: /usr/bin/quorate-gate, file_info: {mode: 0755}}
  - {src: deploy/package-gates/dnf_plugin.py, dst: "${DNF_SITE}/dnf-plugins/quorate.py", expand: true}
  - {src: deploy/package-gates/quorate_dnf.py, dst: "${DNF_SITE}/quorate_dnf.py", expand: true}
  - {dst: /etc/quorate-gate, type: dir}
  - {src: deploy/package-gates/repositories.toml, dst: /etc/quorate-gate/repositories.toml, type: config|noreplace}
  - {src: deploy/package-gates/dnf.conf, dst: /etc/dnf/plugins/quorate.conf, type: config|noreplace}
rpm:
  buildhost: localhost
