#!/usr/bin/env bash
# Usage: tests/compat/run.sh QUORATE_BINARY
#
# Checks what is promised to the users of earlier releases (README.md). PYTHON names an interpreter that has the package `quorate`.
set -euo pipefail
quorate="$(realpath "${1:?usage: tests/compat/run.sh QUORATE_BINARY}")"
cd "$(dirname "${BASH_SOURCE[0]}")"
root="$(realpath ../..)"
export PATH="$PATH:/usr/sbin:/sbin"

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

check "data of a556a73" ./format-1.sh "$quorate" format-1-a556a73.tar.zst
check "data of 10e1df9" ./format-2.sh "$quorate" format-2-10e1df9.tar.zst
check "application data of 756c345, and HTTP routes" ./apps.sh "$quorate" apps-756c345.tar.zst
check "data of 0.3.0" ./hardened.sh check "$quorate" hardened-2e073e96.tar.zst
QUORATE="$quorate" check "exit codes and JSON output" ./cli.sh
./surface.py check "$quorate" "$root" surface-2e073e96.txt
