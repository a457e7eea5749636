# The gate for apt (docs/gates.md), for nFPM. tools/package prepares usr/, and sets the variables.
name: quorate-apt
arch: ${ARCHITECTURE}
version: ${VERSION}
release: ${RELEASE}
homepage: ${PROJECT_URL}
maintainer: Quorate maintainers <maintainers@quorate.example>
license: Apache-2.0
section: admin
description: |
  stops apt from installing packages that a Quorate ledger does not trust
  A hook that checks every package file against a gate policy before dpkg runs.
contents:
  - {src: usr/bin/quorate, dst: /usr/libexec/quorate-gate/quorate}
  - {src: deploy/package-gates/quorate-gate, dst: /usr/bin/quorate-gate, file_info: {mode: 0755}}
  - {src: deploy/package-gates/repositories.toml, dst: /etc/quorate-gate/repositories.toml, type: config}
  # Not a conffile: it has to be removed with the package, or apt would fail once the command is gone.
  - {src: deploy/package-gates/apt.conf, dst: /etc/apt/apt.conf.d/10quorate}
deb:
  fields:
    Enhances: apt
