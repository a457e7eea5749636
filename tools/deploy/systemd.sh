# Checks that systemd accepts the units, and that the services are allowed to do little. Sourced by tools/deploy-test.

# The highest accepted exposure level, in tenths: 0 is a service that can do nothing, 100 an unprotected one.
MAX_EXPOSURE=15

systemd() {
  say "systemd: deploy/systemd"
  have systemd-analyze systemd || { skip "systemd: systemd-analyze is missing and cannot be installed"; return; }
  systemd_unit quorate.service
  systemd_unit quorate-gateway.service
  systemd_unit quorate-backup.service
  systemd_unit quorate-capture.service
  systemd_accounts
}

systemd_unit() {
  local unit="$work/$1" out level
  # Only the path of the binary is changed.
  sed "s|/usr/bin/quorate|$quorate|" deploy/systemd/"$1" >"$unit"
  out="$(systemd-analyze verify "$unit" 2>&1)" || fail "systemd-analyze verify: $out"
  out="$(grep -F "$1" <<<"$out" || true)"
  [ -z "$out" ] || fail "systemd-analyze verify: $out"
  level="$(systemd-analyze security --offline=true --no-pager "$unit" | sed -n 's/.*Overall exposure level[^:]*: \([0-9]*\)\.\([0-9]\).*/\1\2/p')"
  [ -n "$level" ] || fail "systemd-analyze security gives no level"
  [ "$level" -le "$MAX_EXPOSURE" ] || fail "exposure level $level tenths, at most $MAX_EXPOSURE"
  echo "$1: verified; exposure level $((10#$level)) of 100"
}

# Makes the account and sets the owner of the configuration, in a separate root directory.
systemd_accounts() {
  if [ "$(id -u)" != 0 ] || ! command -v systemd-sysusers >/dev/null; then
    skip "systemd: sysusers and tmpfiles need root and systemd"
    return
  fi
  local fake="$work/root" owner
  mkdir -p "$fake/etc/quorate/keys" "$fake/usr/lib/sysusers.d" "$fake/usr/lib/tmpfiles.d"
  printf 'root:x:0:0:root:/root:/bin/sh\n' >"$fake/etc/passwd"
  printf 'root:x:0:\n' >"$fake/etc/group"
  install -m 0600 /dev/null "$fake/etc/quorate/keys/block.key"
  install -D -m 0600 /dev/null "$fake/etc/quorate-gateway/log.key"
  cp deploy/systemd/quorate.sysusers.conf "$fake/usr/lib/sysusers.d/quorate.conf"
  cp deploy/systemd/quorate.tmpfiles.conf "$fake/usr/lib/tmpfiles.d/quorate.conf"
  systemd-sysusers --root="$fake" quorate.conf 2>&1 | grep -v '^Creating' || true
  systemd-tmpfiles --root="$fake" --create quorate.conf
  owner="$(sed -n 's/^quorate:[^:]*:\([0-9]*\):\([0-9]*\):.*/\1:\2/p' "$fake/etc/passwd")"
  [ -n "$owner" ] || fail "systemd-sysusers made no account"
  [ "$(stat -c %a:%u:%g "$fake/etc/quorate")" = "700:$owner" ] || fail "the account does not own /etc/quorate"
  [ "$(stat -c %a:%u:%g "$fake/etc/quorate/keys/block.key")" = "600:$owner" ] || fail "the account does not own the keys"
  owner="$(grep ^quorate-gateway: "$fake/etc/passwd" | cut -d : -f 3,4)"
  [ "$(stat -c %a:%u:%g "$fake"/etc/quorate-gateway{,/log.key} | xargs)" = "700:$owner 600:$owner" ] ||
    fail "the gateway's account does not own /etc/quorate-gateway"
  for owner in $(sed -n 's/^User=//p' deploy/systemd/*.service); do
    grep -q "^$owner:" "$fake/etc/passwd" || fail "systemd-sysusers made no account $owner"
  done
  echo "account and ownership are made"
}
