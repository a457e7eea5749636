# Tests the wheel of the client-only binary against a cluster of the full binary. Sourced by tools/deploy-test.

wheel() {
  say "wheel: the client-only build of docs/install.md"
  local dir="$work/wheel" name file
  mkdir -p "$dir/disabled"
  python3 -m venv "$dir/venv" || { skip "wheel: python3 cannot make a virtual environment"; return; }
  for name in c++ g++ clang++; do ln -s "$(type -P false)" "$dir/disabled/$name"; done
  file="$(PATH="$dir/disabled:$PATH" CXX=false HOST_CXX=false TARGET_CXX=false tools/wheel "$dir")" ||
    fail "the wheel does not build without a C++ compiler"
  "$dir/venv/bin/pip" install -q --no-index "$file" || fail "pip does not install $file"
  [[ "$(ldd "$dir/venv/bin/quorate")" != *c++* ]] || fail "the client links a C++ library"
  wheel_refuses_server_commands "$dir/venv/bin/quorate"
  wheel_uses_cluster "$dir/venv/bin/quorate" "$dir"
}

wheel_refuses_server_commands() {
  local client="$1" command out status
  for command in 'server --config quorate.toml' dev join recover downgrade 'backup restore' 'doctor --config quorate.toml'; do
    status=0
    # shellcheck disable=SC2086  # several words
    out="$("$client" $command 2>&1)" || status=$?
    [[ $status = 2 && "$out" == *"client-only build"*docs/install.md* ]] || fail "quorate $command: exit code $status: $out"
  done
  out="$("$client" server --config quorate.toml -o json 2>&1)" || true
  [[ "$out" == '{'*"client-only build"* ]] || fail "the error is not JSON: $out"
}

# A subshell, so that its trap stops the cluster.
wheel_uses_cluster() (
  client="$1"
  cd "$2"
  export QUORATE_CONFIG="$PWD/contexts.toml"
  "$quorate" dev --dir cluster -o json >dev.json 2>dev.log &
  dev=$!
  trap 'kill "$dev" 2>/dev/null && wait "$dev"' EXIT
  for _ in $(seq 600); do [ ! -s dev.json ] && kill -0 "$dev" 2>/dev/null || break; sleep 0.1; done
  [ -s dev.json ] || fail "the cluster did not start: $(cat dev.log)"

  "$client" put greeting hello || fail "put"
  [ "$("$client" get greeting)" = hello ] || fail "get"
  echo release >artifact
  "$client" notarize artifact --receipt-dir receipts || fail "notarize"
  "$client" authenticate artifact || fail "authenticate"
  "$client" verify artifact --receipt receipts/*.tlog-proof || fail "verify"
  echo changed >artifact
  status=0
  "$client" authenticate artifact || status=$?
  [ "$status" = 4 ] || fail "the exit code for a changed artifact is $status, not 4"
  "$client" status || fail "status"
  "$client" doctor >doctor.txt || fail "doctor: $(cat doctor.txt)"
  "$client" member invite --authority cluster/authority --host 127.0.0.1 --out invitation || fail "member invite"
  "$client" backup create --to backup && "$client" backup verify backup || fail "backup"
)
