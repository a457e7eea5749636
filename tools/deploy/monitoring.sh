# Tests deploy/monitoring with Debian's Prometheus. Sourced by tools/deploy-test.

monitoring() {
  say "monitoring: deploy/monitoring"
  python3 -c 'import tomllib' 2>/dev/null || { skip "monitoring: there is no Python 3.11"; return; }
  tools/monitoring/generate.py "$quorate" "$work/generated" --tests
  diff -ru -x prometheus.yml -x tests deploy/monitoring "$work/generated" || fail "deploy/monitoring is out of date: run \`make generate\`"
  cmp deploy/monitoring/alerts.yml deploy/kubernetes/chart/alerts.yml || fail "the chart's alerts are out of date: run \`make generate\`"
  local PATH="$PATH:$cache/prometheus/usr/bin"
  type prometheus promtool >/dev/null 2>&1 || monitoring_unpack || { skip "monitoring: there is no Prometheus"; return; }
  promtool check config deploy/monitoring/prometheus.yml || fail "the configuration or the rules"
  promtool test rules "$work"/generated/tests/*.yml >"$work/promtool.log" 2>&1 ||
    fail "a rule or panel does not do what tools/monitoring says: $(grep -B1 -A8 FAILED "$work/promtool.log")"
  python3 -B tools/deploy/database.py || { skip "monitoring: there is no PostgreSQL for the capture"; return; }
  python3 -B tools/deploy/monitoring.py "$quorate" prometheus "$work/monitoring" || fail "Prometheus on a real cluster"
}

# Installing the package would start a server on this machine.
monitoring_unpack() {
  (cd "$work" && { apt-get download -qq prometheus || { apt-get update -qq && apt-get download -qq prometheus; }; }) 2>/dev/null &&
    dpkg-deb --extract "$work"/prometheus_*.deb "$cache/prometheus" && type prometheus promtool >/dev/null
}
