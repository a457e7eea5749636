#!/usr/bin/env bash
# QUORATE=/path/to/quorate run.sh: starts a `quorate dev` cluster, runs the program against it, stops it.
set -eu -o pipefail
Q=$(realpath "${QUORATE:?set QUORATE to the binary}"); cd "$(dirname "$(realpath "$0")")"
unset "${!QUORATE_@}"
W=$(mktemp -d "${TMPDIR:-/tmp}/compat-sdk.XXXXXX"); DEV=
finish() { rc=$?; [ -z "$DEV" ] || { kill -INT "$DEV" 2>/dev/null && wait "$DEV" || true; }; rm -rf "$W"; exit $rc; }
trap finish EXIT
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}
# In a copy, because the library's new dependencies change the lock file.
mkdir "$W/app"; cp -r Cargo.lock src "$W/app/"
sed "s,path = \"[^\"]*\",path = \"$(realpath ../../../client)\"," Cargo.toml >"$W/app/Cargo.toml"
(cd "$W/app" && cargo build)
BIN=$CARGO_TARGET_DIR/debug/compat-sdk
: >"$W/out"
HOME=$W "$Q" dev --nodes 3 --dir "$W/dev" --base-port 0 >"$W/out" 2>&1 & DEV=$!
for _ in $(seq 240); do grep -q 'nodes are running' "$W/out" && break; kill -0 $DEV || { cat "$W/out"; exit 1; }; sleep 0.5; done
QUORATE_ENDPOINTS=$(grep -oE 'https://[0-9.:]+' "$W/out" | paste -sd,) \
QUORATE_CACERT=$W/dev/client/authority.crt QUORATE_POLICY=$W/dev/client/default.policy,$W/dev/client/_system.policy \
COMPAT_DIR=$W timeout 120 "$BIN"
