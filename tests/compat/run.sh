#!/usr/bin/env bash
# Usage: tests/compat/run.sh QUORATE_BINARY [--long]
#
# Checks what is promised to the users of earlier releases (README.md). PYTHON names an interpreter that has the package `quorate`.
# --long also compiles a Rust program that was written against the first release.
set -euo pipefail
QUORATE="$(realpath "${1:?usage: tests/compat/run.sh QUORATE_BINARY [--long]}")"
export QUORATE
target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
cd "$(dirname "${BASH_SOURCE[0]}")"
root="$(realpath ../..)"
export PATH="$PATH:$target/gateway/gates/bin:/usr/local/go/bin:/usr/sbin:/sbin"

for tool in curl jq python3 zstd; do
  command -v "$tool" >/dev/null || exec "$root/tools/skip" "compatibility with earlier releases: $tool is not installed" QUORATE_NO_SKIP
done
# The stored clusters have fixed ports, which another program or an outgoing connection could occupy.
isolated=(unshare --net --map-root-user sh -c 'ip link set lo up && exec "$@"' sh)
"${isolated[@]}" true 2>/dev/null || isolated=()
reserve_ports=()
if [ ${#isolated[@]} -gt 0 ]; then
  reserve_ports=(sh -c '{ echo 39400-39422 >/proc/sys/net/ipv4/ip_local_reserved_ports; } 2>/dev/null; exec "$@"' sh)
fi
check() {
  printf '%s: ' "$1"
  "${isolated[@]}" "${reserve_ports[@]}" "${@:2}"
}

check "data of a556a73" ./check.sh "$QUORATE" format-1-a556a73.tar.zst
check "data of 10e1df9" ./closed.sh check "$QUORATE" format-2-10e1df9.tar.zst
check "application data and HTTP routes of 756c345" ./apps.sh check "$QUORATE" apps-756c345.tar.zst
check "command line" ./cli.sh
./surface.py check "$QUORATE" "$root" surface-*.txt
if command -v helm >/dev/null; then check "chart values" ./chart.py; else "$root/tools/skip" "chart values of earlier releases: helm is not installed"; fi
if [ "${2:-}" = --long ]; then CARGO_TARGET_DIR="$target/compat" sdk/run.sh; fi
