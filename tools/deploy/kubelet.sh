# Builds the two images and a Debian system with containerd, and gives them to tests/kubernetes/real-kubelet.
# Sourced by tools/deploy-test. It runs only on request, so a missing requirement is an error.

# The operator is the binary in QUORATE_OPERATOR_BIN, with the example `writer` beside it.
kubelet() {
  say "kubelet: the chart on a real kubelet, in a QEMU guest"
  local container system programs="${cache%/*}/kubelet/conda" operator="${QUORATE_OPERATOR_BIN:?name the binary of the operator}"
  [ "$(uname -m)" = x86_64 ] || fail "the guest runs this machine's binaries, which must be for x86-64"
  container_prepare || fail "the images cannot be built"
  have qemu-system-x86_64 qemu-system-x86 && have docker-registry docker-registry && have mke2fs e2fsprogs ||
    fail "install qemu-system-x86, docker-registry and e2fsprogs"
  [ -x "$programs/bin/kubelet" ] || micromamba create -q -y -p "$programs" --override-channels -c conda-forge \
    kubernetes-{server,node,client}=1.34 kubernetes-helm=4 coredns=1.8.4 etcd || fail "micromamba cannot install Kubernetes"
  system="$(base_system trixie linux-image-cloud-amd64,containerd,containernetworking-plugins,iproute2,iptables,nftables,e2fsprogs)" ||
    fail "the guest's system cannot be made"
  container_image node "$quorate" quorate
  container_image operator "$operator" quorate-operator
  CONTAINERS_STORAGE_CONF="$work/storage.conf" PATH="$programs/bin:$PATH" tests/kubernetes/real-kubelet \
    --quorate "$quorate" --writer "${operator%/*}/examples/writer" --system "$system" || fail "the chart on a real kubelet"
}
