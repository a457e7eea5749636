# Tests a binary with the feature otel against the receiver of the OpenTelemetry Collector. Sourced by tools/deploy-test.

traces() {
  say "traces: docs/operations/monitoring.md"
  command -v go >/dev/null && have curl curl || { skip "traces: Go or curl is missing"; return; }
  go build -C tools/deploy/receiver -buildvcs=false -o "$work/receiver" .
  python3 -B tools/deploy/traces.py "$quorate" "$work/receiver" "$work/traces" || fail "traces"
}
