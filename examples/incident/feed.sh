#!/bin/sh
# Prints made-up OSV reports of 500 malicious npm packages. With a number, prints a later version in which that report is withdrawn.
for number in $(seq 500); do
  dates='"modified": "2026-01-05T00:00:00Z"'
  if [ "$number" = "${1:-}" ]; then
    dates='"modified": "2026-01-06T00:00:00Z", "withdrawn": "2026-01-06T00:00:00Z"'
  fi
  package='{"ecosystem": "npm", "name": "example-widget-'$number'"}'
  ranges='[{"type": "SEMVER", "events": [{"introduced": "0"}]}]'
  printf '{"id": "MAL-0000-%s", %s, "summary": "Steals tokens", "affected": [{"package": %s, "ranges": %s}]}\n' \
    "$number" "$dates" "$package" "$ranges"
done
