# Installs the files of a release where there is no compiler and no checkout, and uses them. Sourced by tools/deploy-test.
# QUORATE_DIST names the directory that `make dist` has written.

# The one file of the release that matches a pattern.
dist_file() {
  local found
  found="$(compgen -G "${QUORATE_DIST:?run this with \`make long NAME=dist\`}/$1")" && [ -f "$found" ] || fail "the release has not exactly one $1"
  echo "$found"
}

# new_system NAME RELEASE [PACKAGES]: unpacks a minimal Debian into $tree, with the release in /release.
new_system() {
  local tar
  if [ "$(id -u)" != 0 ]; then skip "$1: needs root"; return 1; fi
  have debootstrap debootstrap && have ip iproute2 && tar="$(base_system "$2" "${3:-}")" && add_namespace "$ns-$1" ||
    { skip "$1: no base system or no network namespace"; return 1; }
  tree="$work/$1"
  mkdir -p "$tree/release"
  tar -C "$tree" -xf "$tar"
  [ ! -e "$tree/usr/bin/cc" ] || fail "the base system has a compiler"
}

# inside NAME FUNCTION [ARGUMENT...]: runs the function in that system, with its own processes and without a network.
inside() {
  ip netns exec "$ns-$1" unshare --mount --pid --fork --kill-child --mount-proc="$work/$1/proc" \
    chroot "$work/$1" env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin COMMIT="$(cat "$QUORATE_DIST/COMMIT")" \
    bash -euxo pipefail -c "$(declare -f refuses_after_untrust service_life "$2"); \"\$@\"" - "${@:2}" >"$work/$1.log" 2>&1 ||
    { tail -n 30 "$work/$1.log"; fail "$1"; }
}

# refuses_after_untrust PROGRAM: the cycle for which people install Quorate, against a running cluster.
refuses_after_untrust() {
  local artifact status=0
  [[ "$("$1" --version)" == *"(${COMMIT::10})" ]]
  artifact="$(mktemp)"
  echo "$artifact" >"$artifact"
  "$1" notarize "$artifact" --receipt-dir "$artifact.receipts"
  "$1" authenticate "$artifact"
  "$1" verify "$artifact" --receipt "$artifact.receipts"/*.tlog-proof
  echo "verified after $SECONDS s"
  "$1" untrust "$artifact" --reason vulnerable
  "$1" authenticate "$artifact" >"$artifact.verdict" || status=$?
  test "$status" = 4
  grep -q '^untrusted ' "$artifact.verdict"
}

tarball() {
  say "tarball: three nodes on Debian 11"
  local tree
  new_system tarball bullseye || return 0
  cp "$(dist_file "quorate-[0-9]*-linux-$(uname -m).tar.gz")" "$(dist_file "quorate-client-*-linux-$(uname -m).tar.gz")" "$tree/release"
  inside tarball tarball_inside
  echo "from the tarball to an artifact that is $(grep -m 1 '^verified after' "$work/tarball.log")"
}

tarball_inside() {
  tar -C /usr/local --strip-components 1 -xf /release/quorate-[0-9]*.tar.gz
  test -s /usr/local/share/quorate/systemd/quorate-gateway.service
  for program in quorate /client/bin/quorate; do
    quorate dev &
    timeout 300 sh -c 'until quorate status; do sleep 0.2; done'
    refuses_after_untrust "$program"
    quorate audit --dir /audit --once
    kill $!
    wait $!
    mkdir -p /client
    tar -C /client --strip-components 1 -xf /release/quorate-client-*.tar.gz
  done
}

deb() {
  say "deb: install, upgrade, remove and purge"
  local tree package
  new_system deb "" || return 0
  package="$(dist_file "quorate_*_$(dpkg --print-architecture).deb")"
  have lintian lintian || fail "lintian cannot be installed"
  # The binary and the scripts are those of the RPM too, and the manual links to the changelog by its name in the source.
  lintian --allow-root --fail-on error,warning "$package" \
    --suppress-tags embedded-library,maintainer-script-calls-systemctl,wrong-name-for-upstream-changelog || fail "lintian"
  cp "$package" "$tree/release/new.deb"
  mv "$(RELEASE=0 tools/package deb "$quorate" "$tree/release")" "$tree/release/old.deb"
  (cd "$tree/release" && apt-get download -qq systemd-standalone-sysusers systemd-standalone-tmpfiles 2>/dev/null)
  inside deb service_life /lib 'dpkg -i /release/systemd-*.deb /release/old.deb' 'dpkg -i /release/new.deb' 'dpkg --purge quorate'
}

# The tests can reach only Debian's packages, so rpm runs on Debian, where it cannot check the dependencies.
rpm_package() {
  say "rpm: install, upgrade and erase"
  local tree
  new_system rpm "" rpm || return 0
  cp "$(dist_file "quorate-[0-9]*.$(uname -m).rpm")" "$tree/release/new.rpm"
  mv "$(RELEASE=0 tools/package rpm "$quorate" "$tree/release")" "$tree/release/old.rpm"
  (cd "$tree/release" && apt-get download -qq systemd-standalone-sysusers systemd-standalone-tmpfiles 2>/dev/null)
  inside rpm service_life /usr/lib 'dpkg -i /release/systemd-*.deb && rpm --force-debian --nodeps -i /release/old.rpm' \
    'rpm --force-debian --nodeps -U /release/new.rpm' 'rpm --force-debian -e quorate'
}

# service_life LIBRARY_DIRECTORY INSTALL UPGRADE REMOVE: no systemd runs here, so the node is started as its unit would start it.
service_life() {
  local units="$1/systemd/system" enabled=/etc/systemd/system/multi-user.target.wants
  start() {
    # shellcheck disable=SC2046  # a command line
    chroot --userspec=quorate:quorate / $(sed -n 's/^ExecStart=//p' "$units/quorate.service") &
    timeout 60 sh -c 'until quorate health; do sleep 0.2; done'
  }
  eval "$2"
  test -s /usr/share/man/man1/quorate-access-add.1.gz -a -s /usr/share/bash-completion/completions/quorate
  for unit in quorate quorate-gateway quorate-backup quorate-capture; do
    test -s "$units/$unit.service" -a ! -L "$enabled/$unit.service"
    test -e "$(sed -n 's|^Documentation=https:.*|/|p; s|^Documentation=file://||p' "$units/$unit.service")"
  done

  quorate init --name package.example/test --node 1=127.0.0.1 --data-dir /var/lib/quorate/data --out /cluster
  quorate context add test --endpoints https://127.0.0.1:7400 --cacert /cluster/client/authority.crt \
    --policy /cluster/client/default.policy,/cluster/client/_system.policy
  cp -rpT /cluster/node-1 /etc/quorate
  systemd-tmpfiles --create quorate.conf
  # What the unit's StateDirectory and `systemctl enable` do.
  install -d -m 0700 -o quorate -g quorate /var/lib/quorate
  mkdir -p $enabled && ln -s "$units/quorate.service" $enabled
  start
  quorate put greeting hello

  echo '# mine' >>/etc/default/quorate
  eval "$3"
  grep -q '# mine' /etc/default/quorate
  test -L $enabled/quorate.service
  kill $!
  wait $!
  start
  test "$(quorate get greeting)" = hello
  refuses_after_untrust quorate
  kill $!
  wait $!

  eval "$4"
  test ! -e /usr/bin/quorate -a ! -e /etc/default/quorate -a ! -L $enabled/quorate.service
  test -s /etc/quorate/quorate.toml -a -d /var/lib/quorate/data/log
}

wheels() {
  say "wheels: the client-only program and the Python library"
  local tree python
  new_system wheels "" python3-venv || return 0
  # The library needs a newer Python than Debian's, which is installed only for the shared libraries that this one uses.
  python="$(realpath "$(python3 -c 'import sys; print(sys.base_prefix)')")"
  [ "$python" = /usr ] || tar -C / -cf - "${python#/}" | tar -C "$tree" -xf -
  cp "$(dist_file "quorate_cli-*_$(uname -m).whl")" "$(dist_file "quorate-*_$(uname -m).whl")" "$tree/release"
  cp "$quorate" "$tree/release/server"
  inside wheels wheels_inside "$python"
}

wheels_inside() {
  local command status
  "$1/bin/python3" -m venv /venv
  /venv/bin/pip install --no-index /release/*.whl
  for command in 'server --config quorate.toml' dev join recover 'backup restore' 'doctor --config quorate.toml'; do
    status=0
    # shellcheck disable=SC2086  # several words
    /venv/bin/quorate $command 2>/error || status=$?
    test "$status" = 2
    grep -q 'client-only build' /error
  done
  /venv/bin/quorate server --config quorate.toml -o json 2>/error || python3 -m json.tool /error | grep -q 'client-only build'

  /release/server dev --dir /cluster &
  timeout 300 sh -c 'until /venv/bin/quorate status; do sleep 0.2; done'
  refuses_after_untrust /venv/bin/quorate
  /venv/bin/quorate doctor
  /venv/bin/quorate member invite --authority /cluster/authority --host 127.0.0.1 --out /invitation
  /venv/bin/quorate backup create --out /backup
  /venv/bin/quorate backup verify /backup
  /venv/bin/python -c 'import quorate; quorate.Client().ledger().put("greeting", "from Python")'
  test "$(/venv/bin/quorate get greeting)" = 'from Python'
  kill $!
  wait $!
}

npm_package() {
  say "npm: the package imports, and has the verifier"
  mkdir "$work/npm"
  npm --prefix "$work/npm" install --offline --no-audit --no-fund "$(dist_file 'quorate-web-*.tgz')" >/dev/null &&
    (cd "$work/npm" && node --input-type=module -e 'import "quorate-web"') || fail "npm"
  cmp "$work/npm/node_modules/quorate-web/dist/quorate.wasm" client/web/embedded/quorate.wasm || fail "the console has another verifier"
}

signed_release() {
  say "signed release: tools/release"
  have ssh-keygen openssh-client || { skip "signed release: ssh-keygen is missing"; return; }
  cp -r "$QUORATE_DIST" "$work/release"
  python3 -B tools/deploy/release.py "$quorate" "$work/release" "$work/notary" || fail "the signed release"
}

other_architecture() {
  local other
  other="$([ "$(uname -m)" = x86_64 ] && echo aarch64 || echo x86_64)"
  say "other architecture: an $other node under qemu-user, beside two $(uname -m) nodes"
  have "qemu-$other" qemu-user && have skopeo skopeo && have jq jq ||
    { skip "other architecture: qemu-user, skopeo or jq is missing"; return; }
  # The image has the C library of that architecture.
  unpack_image quorate "$other" "$work/$other/root"
  tar -C "$work/$other" --strip-components 1 -xf "$(dist_file "quorate-[0-9]*-linux-$other.tar.gz")"
  printf '#!/bin/sh\nexec qemu-%s -L %q %q "$@"\n' "$other" "$work/$other/root" "$work/$other/bin/quorate" | install /dev/stdin "$work/$other/run"
  python3 -B tools/deploy/architectures.py "$quorate" "$work/$other/run" "$work/$other/cluster" || fail "the $other binary"
  unpack_image quorate-operator "$other" "$work/$other/operator"
  "qemu-$other" -L "$work/$other/operator" "$work/$other/operator/usr/bin/quorate-operator" --version || fail "the $other operator"
}

# unpack_image PROGRAM ARCHITECTURE DIRECTORY
unpack_image() {
  local copy layer
  copy="$(mktemp -d -p "$work")"
  skopeo --override-arch "$(sed 's/x86_64/amd64/; s/aarch64/arm64/' <<<"$2")" copy --quiet "oci-archive:$(dist_file "$1-[0-9]*.oci.tar")" "dir:$copy"
  mkdir -p "$3"
  for layer in $(jq -r '.layers[].digest' "$copy/manifest.json"); do tar -C "$3" -xf "$copy/${layer#sha256:}"; done
}
