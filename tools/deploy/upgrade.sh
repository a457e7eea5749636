# Sets up the previous release by its own deployment guide, and runs the commands of docs/operations/upgrade.md as they are written, under
# load. Sourced by tools/deploy-test. QUORATE_PREVIOUS_BIN names the binary of PREVIOUS_COMMIT.
#
# The machines are those of deployment.sh and two more. `auditor` runs an auditor. `outside` is never upgraded: it has the binaries of both
# releases, and runs a gate and a writer of each.

PREVIOUS_COMMIT=2e073e96
REFUSED_ARTIFACTS=(untrust.tar component.tar range.tar advisory.tar)
PASSING_ARTIFACTS=(app.tar.gz clean.tar exempt.tar)

upgrade() {
  say "from the previous release, under load: docs/operations/upgrade.md"
  if [ "$(id -u)" != 0 ]; then skip "upgrade: needs root"; return; fi
  if [ -z "${QUORATE_PREVIOUS_BIN:-}" ]; then skip "upgrade: QUORATE_PREVIOUS_BIN is not set"; return; fi
  have debootstrap debootstrap && have ip iproute2 && have systemd-nspawn systemd-container &&
    have openssl openssl && have npm npm && have jq jq ||
    { skip "upgrade: debootstrap, systemd-container, openssl, npm or jq is missing and cannot be installed"; return; }
  local booted=(ledger-{1..3} admin job laptop auditor outside) work="$work/upgrade" ns="$ns-upgrade" machine_mode=booted tar node name
  local MACHINES=("${booted[@]}" sso) stages=0
  mkdir -p "$work"/{blocks,page,previous}
  tar="$(base_system "" systemd,curl)" && machines_network || { skip "upgrade: no base system or no network namespaces"; return; }
  upgrade_deploy_previous
  upgrade_add_users
  upgrade_record_artifacts
  upgrade_check "before the upgrade"

  upgrade_step before admin
  upgrade_step workstation admin
  # The command lists the artifacts that are refused for a component, which the first one is not.
  for name in "${REFUSED_ARTIFACTS[@]:1}"; do grep -qF "$name" "$work/page/workstation.sh.out" || fail "impact does not list $name"; done
  upgrade_step roles admin
  for node in $(upgrade_order); do
    upgrade_step drain admin "s/drain 2/drain $node/"
    upgrade_step node "ledger-$node"
    upgrade_wait "three healthy replicas" upgrade_is_healthy
    upgrade_check "node $node is upgraded"
  done
  for name in ledger-1 ledger-2 auditor job laptop; do upgrade_step services "$name"; done
  upgrade_step migrate admin
  upgrade_check "the services and clients are upgraded"
  upgrade_step hardened admin 's/$/ --yes/'
  for name in job laptop; do upgrade_step login "$name"; done
  upgrade_check "writes are signed"
  upgrade_results
  echo "the page led to $("$quorate" --version), with nothing lost and no refusal lifted"
}

# upgrade_on MACHINE COMMANDS. Their output is in $work/own.sh.out.
upgrade_on() {
  echo "$2" >"$work/own.sh"
  deployment_run "$1" "$work/own.sh"
}

# upgrade_step LABEL MACHINE [SED_SCRIPT] runs the page's block `sh @LABEL`.
upgrade_step() {
  local block="$work/page/$1.sh"
  sed -n "/^\`\`\`sh @$1\$/,/^\`\`\`\$/p" docs/operations/upgrade.md | sed "/^\`\`\`/d; ${3:-}" >"$block"
  [ -s "$block" ] || fail "the page has no block @$1"
  deployment_run "$2" "$block"
}

# upgrade_wait WHAT COMMAND...
upgrade_wait() {
  local deadline=$((SECONDS + 180))
  until "${@:2}"; do
    [ $SECONDS -lt $deadline ] || { tail -n 5 "$work"/machines/*/load/*.log; fail "waited in vain for $1"; }
    sleep 1
  done
}

upgrade_is_healthy() {
  upgrade_step status admin
  grep -qF '3 of 3 replicas are healthy' "$work/page/status.sh.out"
}

# Prints the followers, and then the leader.
upgrade_order() {
  upgrade_on admin 'quorate status -o json >status.json' >&2
  jq -r '.replicas | sort_by(.role == "leader")[].node' "$work/machines/admin/status.json"
}

upgrade_deploy_previous() {
  git archive "$PREVIOUS_COMMIT" | tar -x -C "$work/previous"
  # That release's script does not tell rust-objcopy where LLVM is.
  LD_LIBRARY_PATH="$(rustc --print sysroot)/lib" CARGO_TARGET_DIR="$cache/.." \
    "$work/previous/tools/package" deb "$QUORATE_PREVIOUS_BIN" "$work/home" >/dev/null
  tools/package deb "$quorate" "$work/home/new" >/dev/null
  deployment_follow "$work/previous/docs/operations/deployment.md" "$tar" "${booted[@]}"
}

# Starts the auditor and the writers. `packager` notarizes with the role writer alone, so it depends on the page's grant.
upgrade_add_users() {
  local name outside="$work/machines/outside"
  upgrade_on admin "quorate ledger create orders
quorate access add shop --role writer --ledger orders --out shop.key
quorate access add packager --role writer --ledger builds --out packager.key
quorate access grant packager --role reader --ledger builds
quorate access add gate --role reader --ledger builds --out gate.key
quorate access add auditor --role auditor --ledger '*' --out auditor.key
quorate policy export --ledger orders --out orders.policy"
  for name in auditor outside; do
    cp -p "$work"/machines/admin/{*.key,*.policy,cluster/client/{*.policy,authority.crt}} "$work/machines/$name"
    printf '%s\n' "$(grep ^QUORATE_ENDPOINTS "$work/machines/admin/quorate-backup")" QUORATE_CACERT=/root/authority.crt \
      QUORATE_POLICY=/root/default.policy,/root/_system.policy >"$work/machines/$name/settings"
  done
  upgrade_on auditor 'systemd-run --unit quorate-audit -p EnvironmentFile=/root/settings \
  quorate audit --dir /var/lib/quorate-audit --all-ledgers --listen 127.0.0.1:7490 --api-key-file /root/auditor.key'

  # Each release has its own home directory, and so its own trust store.
  mkdir "$outside"/{load,old,current}
  cp "$work/machines/job/gate.toml" "$outside"
  cat >"$outside/as" <<'END'
#!/bin/bash
# as RELEASE PRINCIPAL ARGUMENT...
set -a; . /root/settings
HOME=/root/$1 QUORATE_API_KEY_FILE=/root/$2.key exec "/root/$1/usr/bin/quorate" "${@:3}"
END
  cat >"$outside/write" <<'END'
#!/bin/bash
# write NAME ARGUMENT... runs `as` until the file `stop` appears, with a new number for each @@. Only an outage (3) may fail a write.
cd /root/load
for ((number = 1; ; number++)); do
  [ ! -e stop ] || exit 0
  arguments=("${@:2}")
  /root/as "${arguments[@]//@@/$number}" >>"$1.log" 2>&1
  case $? in 0) echo $number >>"$1.acknowledged" ;; 3) ;; *) echo "write $number of $1" >>failed ;; esac
  sleep 0.3
done
END
  chmod +x "$outside"/{as,write}
  touch "$outside"/load/{old,current,packager}.acknowledged
  upgrade_on outside 'dpkg -x quorate_*.deb old; dpkg -x new/quorate_*.deb current
for name in old current; do systemd-run --unit load-$name /root/write $name $name shop put -l orders $name/@@ value-@@; done
systemd-run --unit load-packager /root/write packager old packager notarize -l builds pkg:generic/load@1.@@'
}

# Every artifact first passes the gate, so that only its refusal stops it afterwards.
upgrade_record_artifacts() {
  local files="$work/artifacts" pair name
  mkdir "$files"
  for pair in untrust:fine@1.0.0 clean:tracelog@2.15.0 component:left-pad@1.3.0 range:tracelog@2.14.1 advisory:widget@1.0.3 \
    exempt:tracelog@2.14.0; do
    name="${pair%:*}"
    echo "$name" >"$files/$name.tar"
    jq -n --arg purl "pkg:npm/${pair#*:}" \
      '{bomFormat: "CycloneDX", specVersion: "1.6", components: [{type: "library", name: "part", $purl}]}' >"$files/$name.cdx.json"
  done
  jq -n '{id: "MAL-0000-1", modified: "2026-01-05T00:00:00Z",
    affected: [{package: {ecosystem: "npm", name: "widget"}, ranges: [{type: "SEMVER", events: [{introduced: "0"}]}]}]}' >"$files/feed.json"
  for name in admin job laptop outside; do cp "$files"/* "$work/company/app.tar.gz" "$work/machines/$name"; done
  upgrade_on job 'for file in *.tar; do quorate notarize -l builds $file --sbom ${file%.tar}.cdx.json; done'
  upgrade_on laptop 'sleep 1; quorate login; quorate notarize -l builds *.tar'
  upgrade_on job 'quorate authenticate *.tar --gate gate.toml'
  # The provider's tokens last eight seconds, and the previous release loses its refresh token if it exits during a renewal.
  # Two logins within one second would get the same token, which is good for only one key.
  upgrade_on laptop "export QUORATE_LEDGER=builds
quorate() { sleep 1; command quorate login && command quorate \"\$@\"; }
quorate untrust untrust.tar
quorate untrust pkg:npm/left-pad@1.3.0
quorate untrust 'pkg:npm/tracelog@>=2.0.0,<2.15.0' --advisory DEMO-1
quorate advisory import feed.json"
  # In the previous release, a login cannot grant an exception.
  upgrade_on admin "quorate advisory exempt -l builds DEMO-1 exempt.tar --expires-in 1d --reason 'lookups are disabled'"
}

# upgrade_gate MACHINE COMMAND: exactly the expected artifacts pass, and the others are refused as untrusted, not for want of an approval.
upgrade_gate() {
  local found expected
  upgrade_on "$1" "$2 authenticate ${PASSING_ARTIFACTS[*]} ${REFUSED_ARTIFACTS[*]} --gate gate.toml -o json >gate.json || [ \$? = 4 ]"
  found="$(jq -r '.artifacts[] | "\(.name) \(if .allowed and (.reused | not) then "passes"
    elif any(.refusals[]; .verdict == "untrusted") then "untrusted" else .refusals end)"' "$work/machines/$1/gate.json")"
  expected="$(printf '%s passes\n' "${PASSING_ARTIFACTS[@]}"; printf '%s untrusted\n' "${REFUSED_ARTIFACTS[@]}")"
  diff <(sort <<<"$expected") <(sort <<<"$found") || fail "the gate \`$2\` on $1 has changed a verdict"
}

# The gateway accepts a signature, and its log still has those of the earlier stages.
upgrade_sign() {
  local url=https://ledger-1.example:7480/api/v2
  jq -n --arg digest "$(openssl dgst -sha256 -binary <<<"$stages" | base64)" \
    --arg content "$(openssl dgst -sha256 -sign "$work/company/cosign.key" <<<"$stages" | base64 -w 0)" \
    --arg rawBytes "$(openssl pkey -in "$work/company/cosign.key" -pubout -outform DER | base64 -w 0)" \
    '{hashedRekordRequestV002: {$digest, signature: {$content,
      verifier: {keyDetails: "PKIX_ECDSA_P256_SHA_256", publicKey: {$rawBytes}}}}}' >"$work/machines/outside/entry.json"
  upgrade_on outside "curl -fsS --retry 30 --retry-all-errors --retry-delay 1 $url/checkpoint
curl -sS --fail-with-body --json @entry.json $url/log/entries | tee logged.json"
  [ "$(jq -r .logIndex "$work/machines/outside/logged.json")" = $((stages - 1)) ] || fail "the Sigstore log has lost an entry"
}

upgrade_has_written() { [ "$(wc -l <"$work/machines/outside/load/$1.acknowledged")" -ge "$2" ]; }

# What must hold at every stage.
upgrade_check() {
  local load="$work/machines/outside/load" name
  say "upgrade: $1"
  stages=$((stages + 1))
  for name in old current packager; do
    upgrade_wait "writes of $name" upgrade_has_written "$name" $(($(wc -l <"$load/$name.acknowledged") + 2))
  done
  [ ! -e "$load/failed" ] || { cat "$load/failed"; grep -A 2 -i error "$load"/*.log; fail "a write was rejected"; }
  upgrade_gate job quorate
  upgrade_gate outside './as old gate'
  upgrade_gate outside './as current gate'
  upgrade_sign
  upgrade_on outside "./as old shop put -l orders stage/$stages reached --receipt $stages.tlog-proof
for receipt in *.tlog-proof; do
  for name in old current; do \$name/usr/bin/quorate verify --receipt \$receipt --policy orders.policy; done
done"
  upgrade_on auditor 'until quorate health --http 127.0.0.1:7490; do systemctl is-active quorate-audit; sleep 1; done'
  upgrade_on ledger-2 'until quorate health --http 127.0.0.1:7470; do systemctl is-active quorate-backup; sleep 1; done'
}

upgrade_results() {
  local load="$work/machines/outside/load" admin="$work/machines/admin" pair name missing
  say "upgrade: results"
  for pair in ledger-{1..3}:quorate ledger-1:quorate-gateway ledger-2:quorate-backup auditor:quorate-audit; do
    upgrade_on "${pair%:*}" "/proc/\$(systemctl show -P MainPID ${pair#*:})/exe --version"
    [ "$(cat "$work/own.sh.out")" = "$("$quorate" --version)" ] || fail "$pair still runs the previous release"
  done
  upgrade_on outside 'touch load/stop; while systemctl is-active "load-*"; do sleep 1; done'
  [ ! -e "$load/failed" ] || fail "a write was rejected"
  upgrade_on ledger-2 'until quorate health --http 127.0.0.1:7470; do sleep 1; done; systemctl stop quorate-backup'
  upgrade_on admin 'quorate hardening show -o json >hardening.json
quorate scan -l orders -o json >orders.json
quorate checkpoint -l orders -o json >checkpoint.json
quorate backup verify before-upgrade
export $(grep ^AWS quorate-backup)
quorate backup verify $(grep -o "s3://[^ ]*" quorate-backup) -o json >backup.json'
  jq -e .signed_writes "$admin/hardening.json" >/dev/null || fail "the cluster does not require signed writes"
  for name in old current; do
    missing="$(comm -23 <(sed "s|.*|$name/& value-&|" "$load/$name.acknowledged" | sort) \
      <(jq -r '.items[] | "\(.key.utf8) \(.value.utf8)"' "$admin/orders.json" | sort))"
    [ -z "$missing" ] || fail "acknowledged writes are lost: $missing"
  done
  upgrade_on outside "./as current gate authenticate -l builds \$(sed 's|^|pkg:generic/load@1.|' load/packager.acknowledged)"
  jq -e --slurpfile now "$admin/checkpoint.json" \
    'any(.ledgers[]; .ledger == "orders" and (.size | tonumber) >= ($now[0].size | tonumber))' \
    "$admin/backup.json" >/dev/null || fail "the backup lacks the latest writes"
  echo "$(cat "$load"/*.acknowledged | wc -l) acknowledged writes, $stages stages"
}
