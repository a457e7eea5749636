# Builds the container image with buildah on a debootstrap root, and runs a node in it as its own user with a read-only root.
# Sourced by tools/deploy-test.

container() {
  say "container: deploy/container/Containerfile"
  local container
  container_prepare || return 0
  container_image node "$quorate" quorate
  container_promises localhost/quorate-test
  container_node "$container" 65532:65532
  # As on OpenShift: an arbitrary user without an entry in /etc/passwd.
  container_node "$container" 1000680000:0
}

# The image of the binary in QUORATE_OPERATOR_BIN.
operator_image() {
  say "container: deploy/container/Containerfile.operator"
  local container
  container_prepare || return 0
  container_image operator "${QUORATE_OPERATOR_BIN:?name the binary of the operator}" quorate-operator
}

# The images of a release, for this machine's architecture.
release_images() {
  say "container: the OCI archives of the release"
  local container
  container_prepare || return 0
  container="$(build from "oci-archive:$(dist_file 'quorate-operator-*.oci.tar')")"
  container_contents quorate-operator
  container="$(build from "oci-archive:$(dist_file 'quorate-[0-9]*.oci.tar')")"
  container_contents quorate
  build run --isolation chroot "$container" -- sh -ec 'for tool in cp expr grep install ls mktemp sed sleep; do $tool --version; done' >/dev/null ||
    fail "a tool of the image lacks a library"
  container_node "$container" 65532:65532
  container_node "$container" 1000680000:0
}

container_prepare() {
  if [ "$(id -u)" != 0 ]; then skip "container: needs root"; return 1; fi
  have buildah buildah && have debootstrap debootstrap && have ip iproute2 ||
    { skip "container: buildah or debootstrap is missing and cannot be installed"; return 1; }
  container_base || { skip "container: no base system could be made"; return 1; }
}

# container_image KIND BINARY PROGRAM: builds an image, checks what both kinds promise, and sets `container` to one made of it.
container_image() {
  printf '[storage]\ndriver = "vfs"\ngraphroot = "%s/storage"\nrunroot = "%s/run"\n' "$work" "$work" >"$work/storage.conf"
  CONTAINERS_STORAGE_CONF="$work/storage.conf" BUILDER=buildah BUILDAH_ISOLATION=chroot \
    tools/image "$1" "$2" localhost/quorate-base "localhost/$3-test" >"$work/build.log" 2>&1 ||
    { cat "$work/build.log"; fail "the image cannot be built"; }
  container="$(build from "localhost/$3-test")"
  container_contents "$3"
}

container_contents() {
  build run --isolation chroot "$container" -- "$1" --version || fail "$1 does not run in its image"
  [ "$(build run --isolation chroot "$container" -- id -u)" = 65532 ] || fail "the image runs as root"
  build run --isolation chroot "$container" -- grep -q 'BEGIN CERTIFICATE' /etc/ssl/certs/ca-certificates.crt ||
    fail "the image has no certificate authorities"
}

# Runs buildah with its storage in the folder of this test.
build() {
  buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs "$@"
}

container_base() {
  local tar container library
  tar="$(base_system)" || return 1
  container="$(build from scratch)"
  build add "$container" "$tar" / >/dev/null
  # A debug binary may name a prebuilt RocksDB by a path that the image's user cannot reach. A preloaded copy takes its place.
  for library in $(ldd "$quorate" | grep -oP '/\S+/rocksdb-[0-9.]+/\S+'); do
    build add "$container" "$(realpath "$library")" "/opt/rocksdb/${library##*/}" >/dev/null
    if [[ $library = */librocksdb.* ]]; then echo "/opt/rocksdb/${library##*/}" >"$(build mount "$container")/etc/ld.so.preload"; fi
  done
  build commit --rm "$container" localhost/quorate-base >"$work/base.log" 2>&1
}

# Checks the metadata of the image.
container_promises() {
  build inspect --type image "$1" >"$work/image.json"
  python3 - "$work/image.json" <<'CHECK' || fail "the metadata of the image is wrong"
import json, sys
config = json.load(open(sys.argv[1]))["Docker"]["config"]
assert config["User"] == "65532:65532", config["User"]
assert config["Healthcheck"]["Test"] == ["CMD", "/usr/bin/quorate", "health", "--http", "127.0.0.1:7402"], config["Healthcheck"]
assert config["Entrypoint"] == ["/usr/bin/quorate"] and config["Cmd"][0] == "server", config
assert config["StopSignal"] == "SIGTERM" and "/var/lib/quorate" in config["Volumes"], config
CHECK
}

# Runs a node in the file system of the image, mounted read-only, in its own network, and asks it with the image's health check.
container_node() {
  local container="$1" user="$2" tree data="$work/data-${2%:*}" network="$ns-${2%:*}" probe pid
  add_namespace "$network" || { skip "container: no network namespace for a running node"; return; }
  probe=(ip netns exec "$network" buildah --root "$work/storage" --runroot "$work/run" --storage-driver vfs
    run --isolation chroot "$container" -- /usr/bin/quorate health --http 127.0.0.1:7402)
  "${probe[@]}" >/dev/null 2>&1 && fail "the health check succeeds without a node"
  tree="$(build mount "$container")"
  # A new volume is a copy of the directory in the image.
  cp -a "$tree/var/lib/quorate" "$data"
  ip netns exec "$network" unshare --mount --pid --fork --kill-child \
    bash -euo pipefail -c 'container_inside "$@"' container "$tree" "$data" "$user" >"$work/container.log" 2>&1 &
  pid=$!
  for _ in $(seq 60); do
    "${probe[@]}" >/dev/null 2>&1 && break
    kill -0 "$pid" 2>/dev/null || break
    sleep 0.5
  done
  "${probe[@]}" || { cat "$work/container.log"; fail "the node in the container is not ready"; }
  kill -TERM "$(tr -d ' ' <"/proc/$pid/task/$pid/children")"
  wait "$pid" || { cat "$work/container.log"; fail "the node in the container did not stop gracefully"; }
  echo "a node ran in the image as user $user with a read-only root, passed the health check and stopped gracefully"
}

# Runs in its own namespaces, so nobody else sees these mounts, and they end with it.
container_inside() {
  local tree="$1" data="$2" user="$3"
  mount --make-rprivate /
  mount --bind "$tree" "$tree"
  mount --bind "$data" "$tree/var/lib/quorate"
  mount -t tmpfs tmpfs "$tree/tmp"
  mount -t proc proc "$tree/proc"
  mount --bind /dev "$tree/dev"
  mount -o remount,ro,bind "$tree"
  touch "$tree/written" 2>/dev/null && { echo "the root can be written to"; exit 1; }
  exec chroot --userspec="$user" "$tree" /bin/sh -ec '
    cd /var/lib/quorate
    quorate init --name container.example/test --node 1=127.0.0.1 --data-dir /var/lib/quorate/data --out cluster
    exec quorate server --config cluster/node-1/quorate.toml'
}
export -f container_inside

container_clean_up() {
  [ -d "$work/storage" ] || return 0
  build umount --all >/dev/null 2>&1
  build rm --all >/dev/null 2>&1
  build rmi --all --force >/dev/null 2>&1
}
