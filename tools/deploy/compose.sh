# Runs every block of deploy/compose/README.md as it is written, with a Docker daemon of its own in private namespaces. Docker and
# Compose are those of Debian 13, which are the oldest versions that the README allows. Sourced by tools/deploy-test.

compose_readme() {
  say "compose: the steps of deploy/compose/README.md"
  local tree="$work/docker" base system
  if [ "$(id -u)" != 0 ]; then skip "compose steps: needs root"; return; fi
  have debootstrap debootstrap && base="$(base_system)" &&
    system="$(base_system trixie docker.io,docker-cli,docker-buildx,docker-compose,binutils,curl,iproute2)" ||
    { skip "compose steps: no Debian system with Docker could be made"; return; }
  mkdir -p "$tree/root/clone/target/release"
  tar -C "$tree" -xf "$system"
  cp "$base" "$tree/root/base.tar"
  cp -r --parents deploy/compose deploy/container tools/image "$tree/root/clone"
  strip -o "$tree/root/clone/target/release/quorate" "$quorate"
  awk '/^```/ { inside = !inside; next } inside' deploy/compose/README.md >"$tree/root/steps.sh"
  # A sandbox may not be allowed to raise its limit of open files to what the nodes ask for.
  if ! (ulimit -n 65536) 2>/dev/null; then
    { echo services:; printf "  node-%s: { ulimits: { nofile: $(ulimit -Hn) } }\n" 1 2 3; } \
      >"$tree/root/clone/deploy/compose/compose.override.yaml"
  fi
  timeout --kill-after 5 900 unshare --net --mount --pid --fork --kill-child \
    env -i HOME=/root PATH=/root/clone/target/release:/usr/sbin:/usr/bin:/sbin:/bin \
    bash -euo pipefail -c '. tools/deploy/compose.sh; compose_inside "$@"' compose "$tree" "$ns" \
    </dev/null >"$work/compose.log" 2>&1 || { tail -n 60 "$work/compose.log"; fail "a step of deploy/compose/README.md"; }
  grep -qx 'hello from the host' "$work/compose.log" || fail "the client on the host did not read its value"
  echo "every step succeeded, including the client on the host and the gateway"
}

# Runs in its own namespaces, so the daemon, its containers, mounts and firewall rules end with it.
compose_inside() {
  local tree="$1" cgroup="$2"
  mount --bind "$tree" "$tree"
  mount --rbind /dev "$tree/dev"
  mount --rbind /sys "$tree/sys"
  mount -t proc proc "$tree/proc"
  cd "$tree"
  pivot_root . mnt
  hash -r
  umount --lazy /mnt
  ip link set lo up
  dockerd --cgroup-parent "/$cgroup" >/root/dockerd.log 2>&1 &
  until docker info >/dev/null 2>&1; do
    kill -0 $! || { cat /root/dockerd.log; return 1; }
    sleep 0.5
  done
  docker import /root/base.tar debian:bookworm-slim
  cd /root/clone
  bash -euxo pipefail /root/steps.sh || { docker compose --project-directory deploy/compose logs --tail 10; return 1; }
}

compose_clean_up() {
  [ ! -d "$work/docker" ] || find /sys/fs/cgroup -depth -type d \( -name "$ns" -o -path "*/$ns/*" \) -delete 2>/dev/null
}
