# Makes the tar archive of a portable binary, runs a cluster from it on Debian 11, and signs, notarizes and checks it as
# docs/install.md says. Sourced by tools/deploy-test.

archive() {
  say "archive: tools/archive, tools/release"
  if [ "$(id -u)" != 0 ]; then skip "archive: needs root"; return; fi
  have debootstrap debootstrap && have ssh-keygen openssh-client && have ip iproute2 ||
    { skip "archive: debootstrap or ssh-keygen is missing and cannot be installed"; return; }
  local tree="$work/bullseye" tar packed said
  said="$(tools/archive /bin/bash "$work/release" 2>&1)" || true
  [[ $said == *GLIBC_2.3*libtinfo* ]] || fail "a program that needs this system's libraries is not refused: $said"
  packed="$(tools/archive "$quorate" "$work/release")"
  python3 -B tools/deploy/release.py "$quorate" "$packed" "$work/notary" || fail "the release"

  tar="$(base_system bullseye)" && add_namespace "$ns-archive" || { skip "archive: no Debian 11 or no network namespace"; return; }
  mkdir "$tree"
  tar -C "$tree" -xf "$tar"
  tar -C "$tree/usr/local" --strip-components 1 -xf "$packed"
  ip netns exec "$ns-archive" unshare --mount --pid --fork --kill-child --mount-proc="$tree/proc" \
    chroot "$tree" env -i HOME=/root PATH=/usr/local/bin:/usr/bin:/bin bash -euxo pipefail -c "$(declare -f archive_inside); archive_inside" \
    >"$work/archive.log" 2>&1 || { tail -n 30 "$work/archive.log"; fail "the archive on Debian 11"; }
  echo "three nodes wrote, restarted and were audited on Debian $(cat "$tree/etc/debian_version")"
}

# Runs in the root, with processes and a network of its own.
archive_inside() {
  test -s /usr/local/share/quorate/systemd/quorate-gateway.service
  for value in first second; do
    quorate dev &
    timeout 300 sh -c 'until quorate status; do sleep 1; done'
    quorate put "$value" "$value"
    test "$(quorate get first)" = first
    quorate audit --dir /audit --once
    kill $!
    wait $!
  done
}
