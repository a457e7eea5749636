#!/bin/bash
# What the applications of 756c345 store: a Sigstore log, an attestation, aliases of an untrust, a gate policy, events with a file position,
# a SQL copy, an exported range, a dropped ledger and an encrypted backup. It also calls the routes of routes.txt.
# Usage: apps.sh QUORATE FILE.tar.zst
# The keys in the file are for this test only. It listens on 127.0.0.1, ports 19500 to 19580.
set -u
ROUTES=$(dirname "$(readlink -f "$0")")/routes.txt
Q=$(readlink -f "$1"); T=$(readlink -f "$2"); W=$(mktemp -d); cd "$W" || exit 2
unset "${!QUORATE_@}" "${!XDG_@}"; export HOME=$W/home; mkdir home; STARTED=()
trap 'kill "${STARTED[@]}" 2>/dev/null; wait 2>/dev/null; rm -rf "$W"' EXIT
bad() { echo "BROKEN: $*"; exit 1; }
GATEWAY=http://127.0.0.1:19580
connect() {
  export QUORATE_ENDPOINTS=https://127.0.0.1:19500,https://127.0.0.1:19510,https://127.0.0.1:19520 QUORATE_CACERT=c/client/authority.crt \
    QUORATE_POLICY=c/client/default.policy,c/client/_system.policy QUORATE_TRUST_DIR=trust
}
admin() { "$Q" --cert c/operator/operator.crt --cert-key c/operator/operator.key -q "$@"; }
ci() { "$Q" --api-key-file ci.key -q "$@"; }
ready() { for _ in $(seq 600); do curl -fs "$1/readyz" > /dev/null && return; sleep 0.1; done; bad "does not start: $(tail -n 2 log-*)"; }
nodes() {
  for n in 1 2 3; do "$Q" server --config c/node-$n/quorate.toml 2> log-$n < /dev/null & STARTED+=($!); done
  for port in 19502 19512 19522; do ready http://127.0.0.1:$port; done; connect
}
gateway() {
  "$Q" gateway --api --sigstore-key sigstore/log.key --api-key-file gateway.key --listen 127.0.0.1:19580 > log-gateway 2>&1 < /dev/null & STARTED+=($!)
  ready $GATEWAY
}
api() { local path=$1; shift; curl -fsS -H "Authorization: Bearer $(cat ci.key)" -H 'Content-Type: application/json' "$GATEWAY/v1/ledgers/default/$path" "$@"; }

zstd -dc "$T" | tar x; nodes; gateway
ci authenticate good --bundle good.sigstore.json --bundle-signer release > /dev/null || bad "the cosign bundle"
[ "$(curl -fs $GATEWAY/api/v2/checkpoint | sed -n 2p)" = 2 ] || bad "the Sigstore log's checkpoint"
ci authenticate good --gate strict.toml > /dev/null || bad "approvals and the attestation"
ci authenticate bad --gate plain.toml > /dev/null 2>&1; [ $? = 4 ] || bad "an untrusted component"
echo '{"n":51}' >> app.log; ci append --stream app --file app.log --source app > /dev/null || bad "the file position"
[ "$(ci events --stream app --raw)" = "$(cat app.log)" ] || bad "the events"
[ "$(ci sql "SELECT sum(json ->> 'n') AS s FROM events WHERE stream = 'app'" -o jsonl | jq .s)" = 1326 ] || bad "the SQL copy"
ci sql "SELECT name FROM sqlite_master" | grep -q by_n || bad "the user's index in the SQL copy"
ci sql --verify > /dev/null || bad "verifying the SQL copy"
"$Q" verify --range range.csv --policy c/client/default.policy -q > /dev/null || bad "the exported range"
[ "$(admin get order/1 -l old --archive archive --raw)" = archived ] || bad "the dropped ledger"
admin backup verify backup --identity age.key > /dev/null || bad "the encrypted backup"
admin backup create --out backup --recipients-file recipients > /dev/null || bad "the encrypted backup is not continued"
api keys/orders/17 -X PUT -d '{"value":"paid"}' > /dev/null && [ "$(api keys/orders/17 | jq -r .value.utf8)" = paid ] || bad "put and get over HTTP"
[ "$(api authenticate -d "{\"artifacts\":[{\"id\":\"sha256:$(sha256sum < good | cut -c-64)\"}]}" | jq .passed)" = true ] || bad "authenticate over HTTP"
admin access grant anonymous --role verifier --ledger default > /dev/null || bad "making a ledger public"
while read -r server method path expected body; do
  if [ "$server" = node ]; then base=http://127.0.0.1:19502; else base=$GATEWAY; fi
  status=$(curl -s -o response -w '%{http_code}' -X "$method" -H "Authorization: Bearer $(cat ci.key)" \
    ${body:+-H 'Content-Type: application/json' -d "$body"} "$base$path")
  [ "$status" = "$expected" ] || bad "$method $path on the $server returns $status, not $expected: $(head -c 300 response)"
done < <(grep -v '^#' "$ROUTES")
admin audit --dir audit --once --sigstore-log sigstore --sigstore-url $GATEWAY --read-archives -l sigstore > /dev/null || bad "the auditor"
echo "ok: opened, read, continued"
