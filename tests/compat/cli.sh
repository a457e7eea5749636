#!/usr/bin/env bash
# The command line as scripts use it: the exit codes and JSON fields that the manual of 0.3.0 documents.
# Usage: QUORATE=BINARY cli.sh
# Starts a `quorate dev` cluster of its own in a temporary folder, ends at the first difference (ALL=1: shows all of them).
# Needs jq and curl.
set -u -o pipefail
Q=$(realpath "${QUORATE:?set QUORATE to the binary}")
unset "${!QUORATE_@}"
W=$(mktemp -d "${TMPDIR:-/tmp}/compat-cli.XXXXXX"); export HOME=$W/home; unset XDG_CONFIG_HOME XDG_DATA_HOME XDG_STATE_HOME
mkdir -p "$HOME"; cd "$W" || exit 1
N=0; DEV=; BAD=0
finish() { rc=$?; [ -n "$DEV" ] && kill -INT "$DEV" 2>/dev/null && wait "$DEV" 2>/dev/null
  if [ $rc = 0 ]; then rm -rf "$W"; echo "ok: $N checks"; else echo "files are left in $W" >&2; fi; exit $rc; }
trap finish EXIT
fail() { echo "DIFFERENT: $*" >&2; echo "--- stdout" >&2; head -c 2000 out >&2; echo "--- stderr" >&2; head -c 2000 err >&2; BAD=1; [ -n "${ALL:-}" ] || exit 1; }
# is RC COMMAND…: the exit code; output in the files out and err
is() { local want=$1; shift; "$Q" "$@" >out 2>err </dev/null; local rc=$?; N=$((N+1)); [ $rc = "$want" ] || fail "quorate $*: exit $rc, not $want"; }
# js RC FILTER COMMAND…: as JSON: the exit code, and what jq must find true of the document
js() { local want=$1 filter=$2; shift 2; is "$want" "$@" -o json; jq -e "($filter)" out >/dev/null 2>&1 || fail "quorate $* -o json: not $filter"; }
# er RC FILTER COMMAND…: nothing on stdout; the last line of stderr is a JSON document (remarks may stand before it)
er() { local want=$1 filter=$2; shift 2; is "$want" "$@" -o json; [ ! -s out ] || fail "quorate $*: output beside an error"
  jq -e "(.schema==1 and .kind==\"error\" and .exit==$want and (.error|type)==\"string\" and has(\"next\")) and ($filter)" <(tail -n 1 err) >/dev/null 2>&1 || fail "quorate $*: stderr is not $filter"; }
txt() { [ "$(cat out)" = "$1" ] || fail "stdout is not: $1"; }
CP='(.checkpoint|(.origin|type)=="string" and (.size|test("^[0-9]+$")) and (.log_root|test("^[0-9a-f]{64}$")) and (.cosigners|length>=2) and (.cosigners[0]|has("name") and has("time")))'

# --- the program, and a cluster
is 0 --version; grep -qE '^quorate [0-9]+\.[0-9]+\.[0-9]+' out || fail version
is 0 help; is 2; is 2 no-such-command; is 2 put; is 2 --timeout 5 get a
for s in bash zsh fish elvish powershell; do is 0 completions $s; [ -s out ] || fail "completions $s"; done
for c in dev server init join health doctor certificates plan put get delete history scan tx watch ledger status member checkpoint \
  verify evidence policy backup recover notarize authenticate untrust unsupport inspect context audit bench completions; do is 0 help $c; done
is 2 status
: >dev.out; "$Q" dev --nodes 3 --dir "$W/dev" --base-port 0 >dev.out 2>dev.err & DEV=$!
for _ in $(seq 240); do grep -q 'nodes are running' dev.out && break; kill -0 $DEV 2>/dev/null || fail "dev ended: $(cat dev.err)"; sleep 0.5; done
grep -q 'nodes are running' dev.out || fail "dev does not get ready"
HTTP=$(grep -oE 'http://[0-9.:]+' dev.out | head -1 | sed 's,http://,,')

# --- write, read
js 0 '.schema==1 and .kind=="commit" and .ledger=="default" and .key.utf8=="a" and .index=="1" and .revision=="1" and .size=="3" and .known==false and .certified and (.idempotency_key|type)=="object" and .receipt=="a.tlog-proof" and '"$CP" put a one --receipt a.tlog-proof
is 0 get a; txt one; is 0 get a --raw; txt one; is 0 get a -q; txt one
js 0 '.kind=="value" and .state=="present" and .value.utf8=="one" and .index=="1" and .revision=="1" and .at==null and .expires_at==null and .content_type==null and .attributes==[] and .verified and '"$CP" get a
js 4 '.kind=="value" and .state=="never_written" and .value==null and .index==null and .verified' get none
js 0 '.revision=="2"' put a two --if-revision 1
is 2 put a x --if-exists --if-revision 2
is 0 put b x --if-absent; is 0 put b y --if-exists; is 0 put b z --if-unmodified-after 99
js 0 '.certified==false and .checkpoint==null' put b x --wait committed
js 0 '.value.utf8=="one" and .at=="1"' get a --at 1
er 1 '.error|test("precondition_failed")' put a x --if-absent
er 1 'true' put a x --if-revision 9
js 0 '.known==false and .idempotency_key.utf8=="req-1"' put c v --idempotency-key req-1
js 0 '.known==true' put c v --idempotency-key req-1
er 1 '.error|test("idempotency key")' put c other --idempotency-key req-1
printf 'x\377y' >bin; is 0 put bin --file bin; is 0 get bin --raw; cmp -s bin out || fail "a binary value"
js 0 '.value|has("base64")' get bin
printf 'from stdin' | "$Q" put s - -q >out 2>err || fail "put -"; is 0 get s; txt 'from stdin'
is 0 put 6869 hex --key-as hex; is 0 get hi; txt hex; is 0 get aGk= --key-as base64; txt hex
js 0 'true' put t v --content-type application/json --attr x=y --expires-in 1h
js 0 '.content_type=="application/json" and .attributes==[{"name":"x","value":"y"}] and (.expires_at|type)=="string"' get t
js 0 '.kind=="commit"' delete c; js 4 '.state=="deleted"' get c; er 4 'true' delete none
js 0 '.verified==false and .value.utf8=="two"' get a --no-verify; is 0 get a --max-staleness 60s
js 0 '.kind=="history" and .order=="newest_first" and .complete and [.writes[].revision]==["2","1"] and (.writes[0]|.state=="written" and has("index") and has("time") and .value.utf8=="two")' history a
js 0 '.kind=="scan" and .complete and .reverse==false and (.items|length)>=6 and (.items[0]|.key.utf8=="a" and .state=="present" and has("value") and has("index") and has("revision"))' scan
js 0 '[.items[].key.utf8]==["b","a"]' scan --first a --end bin --reverse
js 0 '(.items|length)==1 and .complete==false and .items[0].value==null' scan --limit 1 --keys-only
js 0 '[.items[].value.utf8]==["one"]' scan --prefix a --at 1
js 0 '.kind=="transaction" and .index=="1" and .author=="anonymous" and (.request_id|length)==64 and (.operations[0]|.operation=="put" and .key.utf8=="a" and .revision=="1" and .previous_index==null and .value_length=="3" and (.value_digest|length)==64)' tx 1 --receipt tx.tlog-proof
js 0 '.kind=="transaction"' tx --idempotency-key req-1; er 4 'true' tx 0; er 4 'true' tx 99999
is 0 watch --since 0 --limit 2 -o json; [ "$(jq -c '[.kind,.index,.next]' out | tr -d '\n')" = '["change","1","2"]["change","3","4"]' ] || fail watch
is 0 watch --since 0 --prefix a --keys-only --limit 1
er 4 'true' get a -l nope; er 2 'true' get ''; er 3 'true' --endpoints https://127.0.0.1:1 --timeout 1s get a; er 2 'true' --context nope get a
is 0 get a -o yaml; grep -q '^kind: "value"$' out || fail yaml

# --- receipts, policies, checkpoints
js 0 '.kind=="receipt" and .proves=="transaction" and .index=="1" and .items[0].value.utf8=="one" and .verified and '"$CP" verify --receipt a.tlog-proof
is 0 verify --receipt tx.tlog-proof --policy dev/client/default.policy
is 4 get none2 --receipt no.tlog-proof; js 0 '.proves=="state" and .items[0].state=="never_written"' verify --receipt no.tlog-proof --key none2
js 0 '.receipt=="s.tlog-proof"' get a --receipt s.tlog-proof; js 0 '.proves=="state"' verify --receipt s.tlog-proof --key a
sed 's/^index 1$/index 2/' a.tlog-proof >bad.tlog-proof; er 10 'true' verify --receipt bad.tlog-proof
js 0 '.kind=="policy" and .threshold=="2" and (.logs|length)==2 and (.witnesses|length)==3 and (.fingerprint|length)==64' policy show
is 0 policy export --out p.policy; grep -q '^quorum ' p.policy || fail policy; is 0 policy export --follow
js 0 '.kind=="checkpoint" and (.origin as $o|.note|startswith($o+"\n")) and (.log_root|length)==64 and (.cosigners|length)>=2' checkpoint --min-cosigners 2
is 0 checkpoint --size 3 --out cp; grep -q '^3$' cp || fail "checkpoint --size"

# --- artifacts
mkdir dist; echo 1 >dist/x; echo 2 >dist/y; SUM=$(sha256sum dist/x | cut -c1-64)
js 0 '.kind=="notarization" and .status=="trusted" and (.artifacts|length)==2 and (.artifacts[0]|.name=="dist/x" and .artifact=="file" and .sha256=="'"$SUM"'" and .claimed_signer=="me")' notarize dist/ --signer me --attr v=1 --receipt-dir r
[ -f "r/$SUM.tlog-proof" ] || fail "no receipt of the artifact"; js 0 '.artifact!=null' verify --receipt "r/$SUM.tlog-proof" dist/x
js 0 '.kind=="authentication" and .trusted and .not_trusted=="0" and .artifacts[0].status=="trusted"' authenticate dist/ --signer anonymous
is 0 authenticate "hash:$SUM"; js 4 '.trusted==false' authenticate dist/ --signer me
is 0 untrust dist/x; js 4 '.trusted==false and .artifacts[0].status=="untrusted"' authenticate dist/x
is 0 unsupport dist/y; js 4 '.artifacts[0].status=="unsupported"' authenticate dist/y
echo 3 >dist/z; js 4 '.artifacts[0].status=="unknown"' authenticate dist/z
js 0 '.kind=="inspection" and (.writes|length)==2 and (.notarizations|length)==2' inspect dist/x

# --- the cluster
js 0 '.kind=="status" and .roots=="equal" and (.replicas|length)==3 and (.replicas[0]|has("endpoint") and has("node") and has("version") and has("role") and has("term") and has("size") and has("certified_size") and has("log_root") and has("state_root") and has("fault") and .error==null)' status
js 0 '.kind=="members" and .epoch=="1" and (.members|length)==3 and (.members[0]|.node=="1" and .state=="member" and .voter and has("client_address") and has("cosigner_vkey"))' member list
is 0 member drain 3; is 0 member drain 3 --undo; is 0 member transfer
js 0 '.kind=="doctor" and (.verdict=="ok" or .verdict=="warn") and (.findings[0]|has("check") and has("subject") and has("verdict") and has("found") and has("next"))' doctor
is 0 health --http "$HTTP"; is 0 health --live --http "$HTTP"; is 1 health --http 127.0.0.1:1
curl -fsS "http://$HTTP/metrics" >out 2>err || fail metrics
for m in quorate_fault quorate_ready quorate_evidence_files quorate_is_leader quorate_ledger_size quorate_certified_size quorate_raft_term; do grep -q "^$m[ {]" out || fail "metric $m"; done
curl -fsS "http://$HTTP/default/checkpoint" >out 2>err || fail tiles
js 0 '.kind=="contexts" and .contexts[0].name=="dev" and .contexts[0].default and (.contexts[0].endpoints|length)==3' context list
is 0 context use dev; is 0 context show
js 0 '.kind=="plan" and .nodes=="3" and has("disk_bytes") and has("memory_bytes")' plan --entries-per-second 10 --value-bytes 100 --days 30
js 0 '.kind=="ledgers" and .verified and .ledgers[0].name=="default" and .ledgers[0].frozen==false' ledger list
is 0 ledger create two; er 1 'true' ledger create two; is 0 put k v -l two; is 0 ledger show two
is 0 ledger freeze two --reason done; er 5 'true' put k w -l two; is 0 get k -l two; txt v
is 0 ledger archive two --out arch; is 0 ledger verify arch --key k
is 0 ledger thaw two --reason again; is 0 put k w -l two
js 0 '.kind=="backup" and .incremental==false and (.ledgers|length)==3' backup create --out bk; js 0 '.incremental' backup create --out bk
is 0 backup verify bk; is 0 backup export bk --out ex; is 0 backup import ex --out bk2; is 0 backup verify bk2
is 0 backup restore bk --out new --node 1=127.0.0.1:7400 ; [ -f new/node-1/quorate.toml ] || fail restore
is 0 audit --dir audit --once --all-ledgers
js 0 '.kind=="bench"' bench put --clients 2 --duration 1s --warm-up 0s
is 0 init --name test.example/x --out made --node 1=127.0.0.1 --node 2=127.0.0.2:1:2:3 --node 3=127.0.0.3
for f in authority/authority.crt operator/operator.key client/default.policy client/_system.policy client/authority.crt node-2/quorate.toml node-2/cluster.toml; do [ -f made/$f ] || fail "init: no $f"; done
is 0 certificates renew --authority made/authority --within 900 made/node-1
is 0 policy show --policy made/client/default.policy
exit $BAD
