"""A Kubernetes node in a QEMU guest: a Debian kernel, containerd, the CNI bridge plugin, kube-proxy and the real kubelet.

A kubelet changes kernel settings and cgroups, and kills processes, so it gets a kernel of its own. The CPU is emulated, which works
on any machine. The guest's only link leads to the sandbox, which has no route outward.
"""

import json
import shutil
from pathlib import Path
from typing import Any

from addresses import HOST, SERVICES
from commands import apply, run, start, until
from control_plane import ControlPlane

NAME, ADDRESS, PODS = "guest", "10.99.0.2", "10.99.1.0/24"
# The kubelet formats and mounts these disks itself, so a volume belongs to root and has a lost+found, as one from a cloud does.
DISKS = [f"vd{letter}" for letter in "bcd"]
# With fixed addresses, QEMU translates a binary only once. Any other clock than the TSC is an emulated device.
FASTER = "norandmaps tsc=reliable clocksource=tsc mitigations=off init_on_alloc=0"
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "clusterDNS": [HOST], "clusterDomain": "cluster.local",
    # The test's API server has no client certificate for `kubectl logs`.
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
    # Emulation is slow.
    "runtimeRequestTimeout": "10m",
}
NETWORK = {"cniVersion": "1.0.0", "name": "pods", "plugins": [{
    "type": "bridge", "isDefaultGateway": True, "hairpinMode": True, "ipam": {"type": "host-local", "subnet": PODS},
}]}
CONTAINERD = """version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
cni.bin_dir = "/usr/lib/cni"
registry.config_path = "/etc/containerd/certs.d"
"""


def connect() -> None:
    """Makes the sandbox's network. The guest's kube-proxy serves the addresses of Services, also for the API server."""
    run("ip", "-batch", "-", input=f"""link set lo up
        tuntap add tap0 mode tap
        address add {HOST}/24 dev tap0
        link set tap0 up
        route add {PODS} via {ADDRESS}
        route add {SERVICES} via {ADDRESS}
    """)


def local_volume(disk: str) -> dict[str, object]:
    here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NAME]}]}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": disk}, "spec": {
        "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": f"/dev/{disk}", "fsType": "ext4"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}},
    }}


class Guest:
    def __init__(self, work: Path, api: ControlPlane, system: Path, pause: str) -> None:
        self.work, self.api = work, api
        self.make_disks(system, pause)
        apply(*map(local_volume, DISKS))
        self.boot()

    def make_disks(self, system: Path, pause: str) -> None:
        root, authority = self.work / "root", (self.work / "ca.crt").read_text()
        root.mkdir()
        run("tar", "-xf", system, "-C", root)
        files = {
            "guest.env": f"NAME={NAME} ADDRESS={ADDRESS} PODS={PODS}\n",
            "hosts": f"127.0.0.1 localhost\n{ADDRESS} {NAME}\n",
            "resolv.conf": f"nameserver {HOST}\n",
            "machine-id": "1" * 32,
            "ssl/certs/ca-certificates.crt": authority,
            "kubeconfig": run("kubectl", "config", "view", "--flatten"),
            "kubelet.json": json.dumps(KUBELET),
            "cni/net.d/pods.conflist": json.dumps(NETWORK),
            "containerd/config.toml": CONTAINERD.format(pause=pause),
        }
        for name, text in files.items():
            path = root / "etc" / name
            path.parent.mkdir(parents=True, exist_ok=True)
            # A link would be followed on the host.
            path.unlink(missing_ok=True)
            path.write_text(text)
        programs = [Path(__file__).with_name("guest-init"), shutil.which("kubelet"), shutil.which("kube-proxy")]
        run("install", *programs, root / "usr/local/bin")
        for name in ["vmlinuz", "initrd.img"]:
            shutil.copy(next(root.glob(f"boot/{name}-*")), self.work / name)
        run("mke2fs", "-q", "-t", "ext4", "-d", root, self.work / "vda", "8G")
        run("truncate", "--size=10G", *(self.work / disk for disk in DISKS))
        shutil.rmtree(root)

    def boot(self) -> None:
        drives = [word for disk in ["vda", *DISKS] for word in ["-drive", f"file={self.work / disk},format=raw,if=virtio,cache=unsafe"]]
        self.process = start(
            self.work / "logs/guest", "nice", "-n", "1", "qemu-system-x86_64", "-nodefaults", "-display", "none", "-no-reboot",
            "-accel", "tcg", "-cpu", "Westmere", "-smp", "1", "-m", "4G", "-device", "virtio-rng-pci", *drives,
            "-nic", "tap,ifname=tap0,script=no,downscript=no,model=virtio-net-pci",
            "-serial", "stdio", "-chardev", f"file,id=log,path={self.work}/logs/containerd,append=on", "-serial", "chardev:log",
            "-kernel", self.work / "vmlinuz", "-initrd", self.work / "initrd.img",
            "-append", f"root=/dev/vda rw init=/usr/local/bin/guest-init console=ttyS0 quiet panic=-1 net.ifnames=0 {FASTER}")

        def is_ready() -> bool:
            assert self.process.poll() is None, "QEMU has exited: see the log `guest`"
            return any((one["type"], one["status"]) == ("Ready", "True") for one in self.node().get("conditions", []))

        until("the node is ready", is_ready)

    def node(self) -> dict[str, Any]:
        found = self.api.call("GET", f"/api/v1/nodes/{NAME}")
        return dict(found["status"]) if found else {}
