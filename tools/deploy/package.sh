# Makes the Debian package, and installs, upgrades, removes and purges it in a debootstrap root, with a node that has written.
# Sourced by tools/deploy-test.

package() {
  say "package: deploy/debian"
  if [ "$(id -u)" != 0 ]; then skip "package: needs root"; return; fi
  have dh debhelper && have lintian lintian && have debootstrap debootstrap && have ip iproute2 ||
    { skip "package: debhelper, lintian or debootstrap is missing and cannot be installed"; return; }
  local tree="$work/debian" tar
  tar="$(base_system)" && add_namespace "$ns-package" || { skip "package: no base system or no network namespace"; return; }
  mkdir "$tree"
  tar -C "$tree" -xf "$tar"
  tools/package "$quorate" "$tree/new"
  DEB_BUILD_OPTIONS=noautodbgsym tools/package "$quorate" "$tree/old" 0.0.1 >/dev/null
  lintian --allow-root --fail-on error,warning "$tree"/new/quorate_*.deb || fail "lintian"
  (cd "$tree/old" && apt-get download -qq systemd-standalone-sysusers systemd-standalone-tmpfiles 2>/dev/null)
  ip netns exec "$ns-package" unshare --mount --pid --fork --kill-child --mount-proc="$tree/proc" \
    chroot "$tree" bash -euxo pipefail -c package_inside >"$work/package.log" 2>&1 ||
    { tail -n 30 "$work/package.log"; fail "the life of the package"; }
  echo "installed, upgraded, removed and purged; the node's keys and data were kept"
}

# Runs in the root, with processes and a network of its own.
package_inside() {
  start() {
    chroot --userspec=quorate:quorate / $(sed -n 's/^ExecStart=//p' /lib/systemd/system/quorate.service) &
    timeout 60 sh -c 'until quorate health; do sleep 0.2; done'
  }
  export QUORATE_ENDPOINTS=https://127.0.0.1:7400 QUORATE_POLICY=/cluster/client/default.policy
  export QUORATE_CACERT=/cluster/client/authority.crt
  dpkg -i /old/systemd-*.deb
  dpkg -i /old/quorate_*.deb
  test -s /usr/share/man/man1/quorate-access-add.1.gz -a -s /usr/share/bash-completion/completions/quorate
  test ! -L /etc/systemd/system/multi-user.target.wants/quorate.service
  test -s /lib/systemd/system/quorate-gateway.service -a ! -L /etc/systemd/system/multi-user.target.wants/quorate-gateway.service
  test -s /lib/systemd/system/quorate-backup.service -a ! -L /etc/systemd/system/multi-user.target.wants/quorate-backup.service
  # No systemd runs here, so what the scripts would ask of it is read: to stop on removal, and never to restart.
  test "$(grep -l deb-systemd-invoke /var/lib/dpkg/info/quorate.p*)" = /var/lib/dpkg/info/quorate.prerm

  quorate init --name package.example/test --node 1=127.0.0.1 --data-dir /var/lib/quorate/data --out /cluster
  cp -rpT /cluster/node-1 /etc/quorate
  systemd-tmpfiles --create quorate.conf
  # What StateDirectory of the unit does.
  install -d -m 0700 -o quorate -g quorate /var/lib/quorate
  start
  quorate put greeting hello

  echo '# mine' >>/etc/default/quorate
  (cd /new && sha256sum --check SHA256SUMS && dpkg -i ./*deb)
  grep -q '# mine' /etc/default/quorate
  kill $!
  wait $!
  start
  test "$(quorate get greeting)" = hello
  kill $!
  wait $!

  dpkg --remove quorate quorate-dbgsym
  test ! -e /usr/bin/quorate -a -s /etc/default/quorate
  dpkg --purge quorate
  test ! -e /etc/default/quorate -a -s /etc/quorate/quorate.toml -a -d /var/lib/quorate/data/log
}
export -f package_inside
