# The Debian package and the RPM, for nFPM. tools/package prepares usr/, and sets the variables.
name: quorate
arch: ${ARCHITECTURE}
version: ${VERSION}
release: ${RELEASE}
homepage: ${PROJECT_URL}
maintainer: Quorate maintainers <maintainers@quorate.example>
license: Apache-2.0
section: database
description: |
  replicated ledger database whose responses carry proofs
  The nodes of a Quorate cluster agree on one log, and each signs the Merkle
  roots of its history and of the current state. Clients accept a response only
  if enough nodes have signed the root that proves it.

  This package has the node, the gateway, the command line and the auditor.
recommends: [ca-certificates]
contents:
  - {src: usr/bin/quorate, dst: /usr/bin/quorate}
  - {src: usr/share/man/man1/*, dst: /usr/share/man/man1/}
  - {src: usr/share/bash-completion/completions/quorate, dst: /usr/share/bash-completion/completions/quorate}
  - {src: usr/share/fish/vendor_completions.d/quorate.fish, dst: /usr/share/fish/vendor_completions.d/quorate.fish}
  - {src: usr/share/doc/quorate, dst: /usr/share/doc/quorate, type: tree}
  - {src: deploy/quorate.toml, dst: /usr/share/doc/quorate/examples/quorate.toml}
  - {dst: /usr/share/quorate, type: dir}
  - {src: deploy/monitoring, dst: /usr/share/quorate/monitoring, type: tree}
  - {src: deploy/packages/quorate.default, dst: /etc/default/quorate, type: config|noreplace}
  - {src: deploy/systemd/quorate.sysusers.conf, dst: /usr/lib/sysusers.d/quorate.conf}
  - {src: deploy/systemd/quorate.tmpfiles.conf, dst: /usr/lib/tmpfiles.d/quorate.conf}

  - {packager: deb, src: deploy/systemd/*.service, dst: /lib/systemd/system/}
  - {packager: deb, src: usr/share/zsh/site-functions/_quorate, dst: /usr/share/zsh/vendor-completions/_quorate}
  - {packager: deb, src: deploy/packages/copyright, dst: /usr/share/doc/quorate/copyright}
  - {packager: deb, src: changelog.gz, dst: /usr/share/doc/quorate/changelog.Debian.gz}

  - {packager: rpm, src: deploy/systemd/*.service, dst: /usr/lib/systemd/system/}
  - {packager: rpm, src: usr/share/zsh/site-functions/_quorate, dst: /usr/share/zsh/site-functions/_quorate}
scripts:
  postinstall: deploy/packages/postinstall
  preremove: deploy/packages/preremove
  postremove: deploy/packages/postremove
overrides:
  deb:
    depends: [libc6 (>= 2.28), systemd | systemd-standalone-sysusers, systemd | systemd-standalone-tmpfiles]
    suggests: [git, gpgv]
  rpm:
    depends: [/bin/sh, glibc >= 2.28]
    recommends: [ca-certificates, systemd]
    suggests: [git-core, gnupg2]
rpm:
  # By default, the package would name the machine that built it.
  buildhost: localhost
