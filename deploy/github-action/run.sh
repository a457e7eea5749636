#!/usr/bin/env bash
# The step of action.yml: logs in, runs one command, and writes the job summary.
set -euo pipefail
work="$(mktemp -d "$RUNNER_TEMP/quorate.XXXXXX")"
export QUORATE_CONFIG="$work/contexts.toml"

fail() {
  echo "error: $1" >&2
  exit 2
}

# Prints the lines of $1 that are not blank, without surrounding white space.
lines() {
  sed -E 's/^[[:space:]]+//; s/[[:space:]]+$//; /^$/d' <<<"$1"
}

find_quorate() {
  quorate="${INPUT_BINARY:-$(command -v quorate || true)}"
  [ -z "$quorate" ] || return 0
  quorate="$RUNNER_TEMP/quorate-client/bin/quorate"
  [ -x "$quorate" ] || cargo install --quiet --locked --no-default-features --path "$GITHUB_ACTION_PATH/../../cli" \
    --root "$RUNNER_TEMP/quorate-client"
}

build_arguments() {
  local line
  case "$INPUT_COMMAND" in
    gate)
      [ -n "$INPUT_GATE" ] || fail "the command gate needs the input gate"
      [ -z "$INPUT_SBOM$INPUT_ATTRIBUTES" ] || fail "the inputs sbom and attributes belong to the command notarize"
      arguments=(authenticate "--gate=$INPUT_GATE")
      ;;
    notarize)
      [ -z "$INPUT_GATE$QUORATE_BREAK_GLASS" ] || fail "the inputs gate and break-glass belong to the command gate"
      arguments=(notarize "--attr=commit=$GITHUB_SHA" "--attr=run=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/actions/runs/$GITHUB_RUN_ID")
      [ -z "$INPUT_SBOM" ] || arguments+=("--sbom=$INPUT_SBOM")
      while IFS= read -r line; do arguments+=("--attr=$line"); done < <(lines "$INPUT_ATTRIBUTES")
      ;;
    *) fail "the input command must be gate or notarize" ;;
  esac
  arguments+=(--)
  # An unquoted variable is matched against file names, but never evaluated. A pattern without a match stays, and then fails.
  local IFS=
  while read -r line; do
    # shellcheck disable=SC2206
    if [ -e "$line" ]; then arguments+=("$line"); else arguments+=($line); fi
  done < <(lines "$INPUT_ARTIFACTS")
}

run() {
  build_arguments
  find_quorate
  # An input that the workflow omits is an empty variable here.
  [ -n "$QUORATE_LEDGER" ] || unset QUORATE_LEDGER
  if [ -z "$QUORATE_API_KEY" ]; then
    unset QUORATE_API_KEY
    [ -n "${ACTIONS_ID_TOKEN_REQUEST_URL:-}" ] || fail "the job needs 'permissions: id-token: write', or the input api-key"
    # A gate goes on without a login, so that report mode and break-glass work while the cluster is down. It then fails closed.
    "$quorate" login --quiet </dev/null || [ "$INPUT_COMMAND" = gate ]
  fi
  "$quorate" "${arguments[@]}" </dev/null
}

# The output quotes file names and the ledger, which must not be read as workflow commands.
token="$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')"
echo "::stop-commands::$token"
set +e
(set -e; run) 2>&1 | tee "$work/output"
status="${PIPESTATUS[0]}"
set -e
echo "::$token::"

{
  if [ "$status" = 0 ]; then echo "### Quorate: passed"; else echo "### Quorate: failed with exit code $status"; fi
  echo
  # Indented text cannot end its code block. A summary may have 1 MiB.
  tail -c 100000 "$work/output" | tr -d '\r' | sed 's/^/    /'
  echo
} >>"$GITHUB_STEP_SUMMARY"
# This removes the login's key, so later steps cannot use it.
rm -rf "$work"
exit "$status"
