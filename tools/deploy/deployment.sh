# Runs the commands of docs/operations/deployment.md and deploy/systemd/README.md as they are written, on the booted machines of
# debian.sh. Sourced by tools/deploy-test.
#
# One more network namespace holds the company's identity providers and object store (tests/oidc/company.js). The network has no route
# to anything else.

deployment() {
  say "from three machines to a complete deployment: docs/operations/deployment.md"
  if [ "$(id -u)" != 0 ]; then skip "deployment: needs root"; return; fi
  have debootstrap debootstrap && have ip iproute2 && have systemd-nspawn systemd-container &&
    have openssl openssl && have npm npm ||
    { skip "deployment: debootstrap, systemd-container, openssl or npm is missing and cannot be installed"; return; }
  local booted=(ledger-{1..4} admin job laptop) work="$work/deployment" ns="$ns-deploy" machine_mode=booted tar
  local MACHINES=("${booted[@]}" sso)
  mkdir -p "$work/blocks"
  tar="$(base_system "" systemd,curl)" && machines_network || { skip "deployment: no base system or no network namespaces"; return; }
  tools/package deb "$quorate" "$work/home" >/dev/null
  deployment_follow docs/operations/deployment.md "$tar" "${booted[@]}"
  deployment_results
  deployment_services
  echo "every command of both pages worked, under systemd"
}

# deployment_follow GUIDE BASE_SYSTEM MACHINE...: boots the machines, installs the package in $work/home, and runs the guide.
deployment_follow() {
  local name block
  sed -i 's/sso.example$/& ci.example s3.example/' "/etc/netns/$ns"-*/hosts
  machines_blocks "$1"
  deployment_company
  for name in "${@:3}"; do
    debian_boot "$name" "$2"
    cat "$work/company/ca.crt" >>"$work/roots/$name/etc/ssl/certs/ca-certificates.crt"
    deployment_check "$name" 'apt-get install -y ./quorate_*.deb'
    debian_preload_rocksdb "$name"
  done
  cp "$work"/company/{tls.crt,tls.key,cosign.pub} "$work/machines/admin"

  for block in "$work"/blocks/*; do
    for name in $(machines_of "$block"); do
      case "$block:$name" in
        *.expect:*) continue ;;
        *.file.*) install -m 0600 "$block" "$work/machines/$name/${block##*.file.}"; continue ;;
        *:job | *:laptop)
          cp "$work"/machines/admin/cluster/client/{*.policy,authority.crt} "$work/company/app.tar.gz" "$work/machines/$name" ;;
      esac
      deployment_run "$name" "$block"
    done
  done
}

# deployment_run MACHINE BLOCK. Only the job has a token of the CI system.
deployment_run() {
  local machine_variables=()
  [ "$1" != job ] ||
    machine_variables=(ACTIONS_ID_TOKEN_REQUEST_URL='https://ci.example/actions?version=2' ACTIONS_ID_TOKEN_REQUEST_TOKEN=job)
  machines_run "$2" "$1"
}

# Starts the providers and the object store, and puts the store's bucket and credentials in place of the page's examples.
deployment_company() {
  local company="$work/company" key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2) bucket id secret
  cp -r tests/oidc "$company"
  (
    cd "$company"
    npm ci --no-audit --no-fund --prefer-offline
    openssl req -x509 "${key[@]}" -subj /CN=Company -keyout ca.key -out ca.crt
    openssl req -x509 "${key[@]}" -subj /CN=services -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
      -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:sso.example,DNS:ci.example,DNS:s3.example,DNS:ledger-1.example
    openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 | tee cosign.key | openssl pkey -pubout -out cosign.pub
    echo release >app.tar.gz
  ) >"$work/company.log" 2>&1 || { cat "$work/company.log"; fail "the company's services cannot be set up"; }
  read -r -t 60 bucket id secret < <(cd "$company" &&
    ip netns exec "$ns-sso" node company.js tls.crt tls.key "$cache/../debug/examples/object_store" 2>>"$work/company.log") ||
    { cat "$work/company.log"; fail "the company's services do not start; \`make build-debug-examples\` builds the object store"; }
  sed -i "s|//ledger-backups/|//$bucket/|; s/=KEY_ID$/=$id/; s/=SECRET$/=$secret/" "$work"/blocks/*.file.quorate-backup
}

# deployment_check MACHINE COMMAND [OUTPUT]
deployment_check() {
  echo "$2" >"$work/check.sh"
  echo "${3:-}" | sed '/^$/d' >"$work/check.expect"
  machines_run "$work/check.sh" "$1"
}

# What the page promises, but does not show.
deployment_results() {
  deployment_check admin 'quorate apply deployment.toml --dry-run' 'the cluster matches the file'
  deployment_check admin 'quorate hardening show' 'recovery'
  deployment_check job 'curl -fsS --retry 20 --retry-all-errors --retry-delay 1 https://ledger-1.example:7480/api/v2/checkpoint' 'ledger-1.example'
  deployment_check job 'echo other >other; quorate notarize other -l builds; quorate authenticate other --gate gate.toml || echo "exit $?"' 'exit 4'
  deployment_provenance >"$work/machines/job/provenance.json"
  deployment_check job 'quorate attest provenance.json --ledger builds' release
  deployment_check laptop 'quorate untrust app.tar.gz --ledger builds'
  deployment_check job 'quorate authenticate app.tar.gz --gate gate.toml || echo "exit $?"' 'exit 4'
  deployment_check ledger-2 'until quorate health --http 127.0.0.1:7470; do sleep 1; done; systemctl stop quorate-backup'
  deployment_check admin 'export $(grep ^AWS quorate-backup); quorate backup verify $(grep -o "s3://[^ ]*" quorate-backup)' 'builds'
}

# Prints provenance of the artifact as a DSSE envelope that the release key has signed.
deployment_provenance() {
  local type=application/vnd.in-toto+json digest statement signature
  digest="$(sha256sum <"$work/company/app.tar.gz" | cut -d ' ' -f 1)"
  statement='{"_type": "https://in-toto.io/Statement/v1", "predicateType": "https://slsa.dev/provenance/v1", "predicate": {},
    "subject": [{"name": "app.tar.gz", "digest": {"sha256": "'"$digest"'"}}]}'
  signature="$(printf 'DSSEv1 %s %s %s %s' ${#type} $type ${#statement} "$statement" |
    openssl dgst -sha256 -sign "$work/company/cosign.key" | base64 -w 0)"
  printf '{"payloadType": "%s", "payload": "%s", "signatures": [{"sig": "%s"}]}\n' \
    $type "$(printf %s "$statement" | base64 -w 0)" "$signature"
}

# Runs the three blocks of deploy/systemd/README.md: a node joins, a gateway serves the API, and a backup is restored.
deployment_services() {
  local blocks name
  rm "$work"/blocks/*
  machines_blocks deploy/systemd/README.md
  # The text blocks of this page are not output.
  rm -f "$work"/blocks/*.expect
  blocks=("$work"/blocks/*.sh)
  [ ${#blocks[@]} = 3 ] || fail "deploy/systemd/README.md has a block that this test does not know"

  deployment_check admin 'quorate member invite --authority cluster/authority --host ledger-4.example --out invitation
    quorate access add app --role reader --ledger default --out app.key
    scp -rp invitation app.key cluster/client/{authority.crt,*.policy} ledger-4.example:'
  machines_run "${blocks[0]}"
  deployment_check admin 'quorate member add 4 --promote; quorate status' '4 of 4 replicas are healthy'

  machines_run "${blocks[1]}"
  deployment_check ledger-4 'until quorate health --http 127.0.0.1:7480; do sleep 1; done
    curl -sS -H "Authorization: Bearer $(cat app.key)" http://127.0.0.1:7480/v1/ledgers/default/keys/greeting' 'hello again'

  deployment_check admin 'quorate backup create --out backup; quorate backup verify backup'
  # Removing the package stops its services, and keeps their keys and data.
  deployment_check ledger-4 'dpkg --remove quorate; test -s /etc/quorate/quorate.toml -a -d /var/lib/quorate/data
    systemctl show quorate quorate-gateway --property ActiveState | xargs' 'ActiveState=inactive ActiveState=inactive'
  for name in $(machines_of "${blocks[2]}"); do deployment_check "$name" 'systemctl disable --now quorate'; done
  deployment_check admin 'quorate backup restore backup --out restored \
      --node 1=ledger-1.example --node 2=ledger-2.example --node 3=ledger-3.example
    for n in 1 2 3; do scp -rp restored/node-$n ledger-$n.example:; done
    quorate context add restored --policy restored/client/default.policy,restored/client/_system.policy \
      --cacert restored/client/authority.crt --cert restored/operator/operator.crt --cert-key restored/operator/operator.key \
      --endpoints https://ledger-1.example:7400,https://ledger-2.example:7400,https://ledger-3.example:7400
    quorate context use restored'
  for name in $(machines_of "${blocks[2]}"); do machines_run "${blocks[2]}" "$name"; done
  deployment_check admin 'for n in 1 2 3; do until quorate health --http ledger-$n.example:7402; do sleep 1; done; done
    quorate backup accept --reason "nothing was written after the backup"
    quorate get greeting
    quorate verify --receipt hello.tlog-proof --old-policy cluster/client/default.policy' 'hello again'
}
