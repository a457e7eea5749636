# Runs the commands of docs/operations/deployment.md as they are written. Sourced by tools/deploy-test.
#
# Each machine is a network namespace with its own address and home directory; a bridge in another namespace connects them. Where
# namespaces cannot be made, the machines are the addresses 127.0.1.1 to 127.0.1.3. A script named scp copies between them.

MACHINES=(ledger-1 ledger-2 ledger-3 client admin)
# Additional environment variables for the next block on a booted machine.
machine_variables=()

machines() {
  say "three machines: docs/operations/deployment.md"
  mkdir -p "$work/bin" "$work/blocks"
  ln -s "$quorate" "$work/bin/quorate"
  machines_scp >"$work/bin/scp"
  chmod +x "$work/bin/scp"
  for name in "${MACHINES[@]}"; do mkdir -p "$work/machines/$name"; done
  machine_mode="loopback addresses"
  if [ "$(id -u)" = 0 ] && have ip iproute2 && machines_network; then
    machine_mode=namespaces
  else
    skip "network namespaces cannot be made here: the three machines are three loopback addresses"
  fi
  machines_blocks docs/operations/deployment.md
  [ "$(find "$work/blocks" -name '*.sh' | wc -l)" -ge 12 ] || fail "the page has too few blocks of commands"
  for block in "$work"/blocks/*.sh; do machines_run "$block"; done
  echo "every command of the page worked; the machines were $machine_mode"
}

machines_network() {
  local number=0 name
  add_namespace "$ns-switch" || return 1
  ip -n "$ns-switch" link add switch type bridge 2>/dev/null || return 1
  ip -n "$ns-switch" link set switch up
  for name in "${MACHINES[@]}"; do
    number=$((number + 1))
    add_namespace "$ns-$name" || return 1
    ip -n "$ns-switch" link add "port$number" type veth peer name eth0 netns "$ns-$name" || return 1
    ip -n "$ns-switch" link set "port$number" master switch up
    ip -n "$ns-$name" addr add "10.77.0.$number/24" dev eth0
    ip -n "$ns-$name" link set eth0 up
    mkdir -p "/etc/netns/$ns-$name"
    printf '%s.example\n' "${MACHINES[@]}" | awk 'BEGIN { print "127.0.0.1 localhost" } { print "10.77.0." NR, $0 }' \
      >"/etc/netns/$ns-$name/hosts"
  done
}

# scp -rp FILE... [root@]HOST:[PATH] copies into the home directory of a machine, or to an absolute path of a booted one.
machines_scp() {
  cat <<SCRIPT
#!/usr/bin/env bash
set -euo pipefail
[ \$# -ge 3 ] && [ "\$1" = -rp ] || { echo "scp: expected -rp FILE... HOST:" >&2; exit 1; }
target="\${!#}"
host="\${target%%:*}"
host="\${host#root@}"
case "\$host" in 127.0.1.*) host="ledger-\${host##*.}" ;; esac
case "\$target" in *:/*) top=roots ;; *) top=machines ;; esac
cp -rp "\${@:2:\$#-2}" "$work/\$top/\${host%.example}/\${target#*:}"
SCRIPT
}

# Writes each block "sh @MACHINE" to NN.MACHINE.sh, and a "text" block after it to NN.MACHINE.expect. A block
# "LANGUAGE @MACHINE FILE" is a file that the reader saves, and goes to NN.MACHINE.file.FILE.
machines_blocks() {
  awk -v out="$work/blocks" '
    /^```sh @/ { split($2, word, "@"); name = sprintf("%s/%02d.%s", out, ++count, word[2]); file = name ".sh"; next }
    /^```[a-z]+ @[a-z]+ ./ { file = sprintf("%s/%02d.%s.file.%s", out, ++count, substr($2, 2), $3); next }
    /^```text$/ { file = name ".expect"; next }
    /^```/ { file = ""; next }
    file != "" { print > file }
  ' "$1"
}

# Runs a block on its machine, or on the one that is named, in the home directory. Its output must contain every line of the text
# block after it.
machines_run() {
  local block="$1" name home command line
  name="$(basename "$block" .sh)"
  name="${2:-${name#*.}}"
  home="$work/machines/$name"
  echo "-- $name"
  sed 's/^/   /' "$block"
  command=(env -i HOME="$home" PATH="$work/bin:/usr/sbin:/usr/bin:/sbin:/bin" timeout 60 bash -euo pipefail "$block")
  if [ "$machine_mode" = namespaces ]; then
    command=(ip netns exec "$ns-$name" "${command[@]}")
  elif [ "$machine_mode" = booted ]; then
    command=(nsenter --all --target "$(cat "$work/roots/$name.pid")"
      env -i -C /root HOME=/root PATH=/usr/sbin:/usr/bin "${machine_variables[@]}" timeout 300 bash -euo pipefail -c "$(cat "$block")")
  else
    sed -i 's/ledger-\([123]\)\.example/127.0.1.\1/g; s/ledger-\$node\.example/127.0.1.$node/g' "$block"
  fi
  if ! (cd "$home" && "${command[@]}") >"$block.out" 2>&1 </dev/null; then
    cat "$block.out"
    if [ "$machine_mode" = booted ]; then
      journalctl --root "$work/roots/$name" --unit 'quorate*' --lines 20 --no-pager || true
    else
      tail -n 20 "$work"/machines/ledger-*/quorate.log
    fi
    fail "a command of the page failed on $name"
  fi
  [ -f "${block%.sh}.expect" ] || return 0
  while read -r line; do
    grep -qF -- "$line" "$block.out" || { cat "$block.out"; fail "the page shows a line that was not printed: $line"; }
  done <"${block%.sh}.expect"
}
