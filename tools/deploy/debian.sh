# Boots machines for the parts that need a real systemd, with all the restrictions of the units. Sourced by tools/deploy-test.
#
# Each machine is a Debian system that systemd-nspawn boots, in the network of machines.sh.

debian_groups=()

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

# A debug binary may name a prebuilt RocksDB by a path that the machine does not have. A preloaded copy takes its place.
debian_preload_rocksdb() {
  local tree="$work/roots/$1" library
  for library in $(ldd "$quorate" | grep -oP '/\S+/rocksdb-[0-9.]+/\S+'); do install -D -t "$tree/opt/rocksdb" "$library"; done
  # Its C++ library comes first, because apt-get would load the system's older one.
  for library in "$tree"/opt/rocksdb/lib{stdc++,rocksdb}.*; do
    [ ! -e "$library" ] || echo "${library#"$tree"}" >>"$tree/etc/ld.so.preload"
  done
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
