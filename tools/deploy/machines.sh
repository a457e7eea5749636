# Runs the first step and the rehearsal of docs/operations/deployment.md, which need neither a package nor a company's services.
# deployment.sh runs the whole guide. Sourced by tools/deploy-test.
#
# Each machine is a network namespace with its own address and home directory; a bridge in another namespace connects them. Where
# namespaces cannot be made, the machines are the addresses 127.0.1.1 to 127.0.1.3. Scripts stand in for scp and systemctl.

MACHINES=(ledger-1 ledger-2 ledger-3 admin)
# Additional environment variables for the next block on a booted machine.
machine_variables=()

machines() {
  say "three machines: docs/operations/deployment.md, without systemd"
  local name block
  mkdir -p "$work/bin" "$work/blocks"
  ln -s "$quorate" "$work/bin/quorate"
  ln -s /bin/true "$work/bin/systemd-tmpfiles"
  machines_scp >"$work/bin/scp"
  machines_systemctl >"$work/bin/systemctl"
  chmod +x "$work"/bin/{scp,systemctl}
  for name in "${MACHINES[@]}"; do mkdir -p "$work/machines/$name" "$work/roots/$name/etc/quorate"; done
  machine_mode="loopback addresses"
  if [ "$(id -u)" = 0 ] && have ip iproute2 && machines_network; then
    machine_mode=namespaces
  else
    skip "network namespaces cannot be made here: the three machines are three loopback addresses"
  fi
  # The machines share a file system, so each node keeps its data beside its configuration.
  awk '/^## / { wanted = /^## (1\.|Rehearse)/ } wanted' docs/operations/deployment.md |
    sed 's|/var/lib/quorate/data|data|' >"$work/guide.md"
  machines_blocks "$work/guide.md"
  [ "$(find "$work/blocks" -name '*.sh' | wc -l)" -ge 7 ] || fail "the page has too few blocks of commands"
  for block in "$work"/blocks/*.sh; do
    for name in $(machines_of "$block"); do machines_run "$block" "$name"; done
  done
  deployment_check admin 'quorate get greeting --at 1; quorate history greeting' 'hello again'
  deployment_check ledger-3 'systemctl stop quorate; tail -n 1 quorate.log' stopped
  # What the page says of a single node.
  deployment_check ledger-2 'systemctl stop quorate'
  deployment_check admin 'quorate --timeout 2s get greeting || echo "exit $?"' 'exit 3'
  deployment_check admin 'quorate get greeting --max-staleness 1h' 'hello again'
  echo "every command worked; the machines were $machine_mode"
}

# The machines that a block is for.
machines_of() { basename "$1" | cut -d . -f 2 | tr , ' '; }

# Starts, kills and stops the node of the machine in whose home directory it runs.
machines_systemctl() {
  cat <<'SCRIPT'
#!/usr/bin/env bash
set -euo pipefail
case "$*" in
  "enable --now quorate" | "start quorate")
    nohup quorate server --config "../../roots/${PWD##*/}/etc/quorate/quorate.toml" >>quorate.log 2>&1 &
    echo $! >quorate.pid ;;
  "kill --kill-whom main --signal KILL quorate") kill -9 "$(cat quorate.pid)" ;;
  "stop quorate")
    kill "$(cat quorate.pid)" 2>/dev/null || true
    while kill -0 "$(cat quorate.pid)" 2>/dev/null; do sleep 0.1; done
    rm quorate.pid ;;
  *) echo "systemctl: unexpected arguments: $*" >&2; exit 1 ;;
esac
SCRIPT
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
    /^```text$/ && name != "" { file = name ".expect"; next }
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
    sed -i 's/ledger-\([123]\)\.example/127.0.1.\1/g; s/ledger-\$n\.example/127.0.1.$n/g' "$block"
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
