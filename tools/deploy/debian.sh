# Runs the commands of docs/operations/deployment.md as they are written. Sourced by tools/deploy-test.
#
# Each machine is a Debian system that systemd-nspawn boots, in the network of machines.sh: so the service runs under a real systemd,
# with all its restrictions. The newer package holds the same program.

debian_groups=()

debian() {
  say "from the package to a restore: docs/operations/deployment.md"
  if [ "$(id -u)" != 0 ]; then skip "debian: needs root"; return; fi
  have debootstrap debootstrap && have ip iproute2 && have systemd-nspawn systemd-container ||
    { skip "debian: debootstrap or systemd-container is missing and cannot be installed"; return; }
  local MACHINES=(ledger-{1..5} admin) work="$work/booted" ns="$ns-booted" machine_mode=booted tar name block names
  mkdir -p "$work/blocks"
  tar="$(base_system "" systemd,curl)" && machines_network || { skip "debian: no base system or no network namespaces"; return; }
  RELEASE=0 tools/package deb "$quorate" "$work/home" >/dev/null
  tools/package deb "$quorate" "$work/home/new" >/dev/null
  for name in "${MACHINES[@]}"; do debian_boot "$name" "$tar"; done
  machines_blocks docs/operations/deployment.md
  for block in "$work"/blocks/*.sh; do
    names="$(basename "$block" .sh | cut -d . -f 2 | tr , ' ')"
    for name in $names; do machines_run "$block" "$name"; done
  done
  echo "every command of the page worked, under systemd"
}

debian_boot() {
  local name="$1" tree="$work/roots/$1" group groups=()
  mkdir -p "$tree" "$work/machines"
  tar -C "$tree" -xf "$2"
  cp -r "$work/home" "$work/machines/$name"
  cp "/etc/netns/$ns-$name/hosts" "$tree/etc/hosts"
  echo "$name" >"$tree/etc/hostname"
  machines_scp | install /dev/stdin "$tree/usr/bin/scp"
  # Each systemd needs a control group to itself, and this machine may have no systemd that would make one.
  for group in $(debian_own_groups); do groups+=("$group/$ns-$name"); done
  mkdir "${groups[@]}"
  debian_groups+=("${groups[@]}")
  (
    for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
    exec systemd-nspawn --quiet --boot --register=no --keep-unit --link-journal=no --resolv-conf=off --console=read-only \
      --directory "$tree" --machine "$ns-$name" --network-namespace-path "/run/netns/$ns-$name" \
      --bind "$work/machines" --bind "$work/roots" --bind "$work/machines/$name:/root"
  ) >"$tree.log" 2>&1 </dev/null &
  for _ in $(seq 600); do
    grep -qs 'Reached target.*Multi-User' "$tree.log" && { tr -d ' ' <"/proc/$!/task/$!/children" >"$tree.pid"; return; }
    kill -0 $! 2>/dev/null || break
    sleep 0.5
  done
  cat "$tree.log"
  fail "$name does not boot"
}

# The folders of this script's control groups, in the hierarchies by which systemd tracks processes.
debian_own_groups() {
  local top
  if top="$(findmnt -nfo TARGET -t cgroup2)"; then echo "$top$(sed -n 's/^0:://p' /proc/self/cgroup)"; fi
  if top="$(findmnt -nfo TARGET -t cgroup -O name=systemd)"; then echo "$top$(sed -n 's/.*:name=systemd://p' /proc/self/cgroup)"; fi
}

# A group can be removed once its processes, which were killed with their network, are gone.
debian_clean_up() {
  local group
  for group in "${debian_groups[@]}"; do
    for _ in $(seq 100); do find "$group" -depth -type d -delete 2>/dev/null && break; sleep 0.1; done
  done
}
