"""A network on which chosen TCP ports of 127.0.0.1 are far away.

The calling thread moves to a new network namespace, which the processes that it starts inherit. Routing rules send the packets of the
chosen ports to a TUN device, and a thread writes them back when they are due. This needs no netem, which some kernels lack, and TCP
sees the delay, which it would not behind a proxy. The namespace has no name: it disappears, with its device and rules, when its last
process ends.
"""

import collections
import contextlib
import fcntl
import json
import os
import pathlib
import select
import socket
import statistics
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator

from harness import free_ports
from machine import need

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x4004_54CA, 0x0001, 0x1000
TUN, DEVICE = "/dev/net/tun", "distance"
# As on loopback. The relay's cost is per packet, so large packets keep it low.
MTU = 65_535
PROBES = 15


def check_requirements() -> None:
    need("ip", "it routes packets through the delay; install it (Debian: iproute2)")
    if os.geteuid() != 0 or not os.path.exists(TUN):
        sys.exit(f"delaying packets needs root and {TUN}: run as root, or select other rows")


def ip(*commands: str) -> str:
    done = subprocess.run(["ip", "-json", "-stats", "-batch", "-"], input="\n".join(commands), capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"ip cannot set up the delay: {done.stderr}")
    return done.stdout


@contextlib.contextmanager
def private_namespace() -> Iterator[None]:
    with open("/proc/thread-self/ns/net", "rb") as original:
        try:
            os.unshare(os.CLONE_NEWNET)
        except OSError as error:
            raise RuntimeError(f"cannot create a network namespace: {error.strerror}") from error
        try:
            yield
        finally:
            os.setns(original, os.CLONE_NEWNET)


class Network:
    """Delays each packet to or from a distant port by half a round trip."""

    def __init__(self, tun: int, round_trip_s: float) -> None:
        self.tun, self.delay_s = tun, round_trip_s / 2
        self.stopped = False
        self.relay = threading.Thread(target=self.relay_packets)

    def relay_packets(self) -> None:
        # Waiting for a CPU would add to the delay. On Linux, the priority applies to this thread only.
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), -15)
        held: collections.deque[tuple[float, bytes]] = collections.deque()
        while not self.stopped:
            wait = max(0, held[0][0] - time.monotonic()) if held else 0.1
            if select.select([self.tun], [], [], wait)[0]:
                held.append((time.monotonic() + self.delay_s, os.read(self.tun, MTU)))
            while held and held[0][0] <= time.monotonic():
                os.write(self.tun, held.popleft()[1])

    @contextlib.contextmanager
    def distant(self, ports: Iterable[int]) -> Iterator[None]:
        rules = [f"pref 10 iif lo ipproto tcp {end} {port} lookup 100" for port in ports for end in ("sport", "dport")]
        ip(*(f"rule add {rule}" for rule in rules))
        try:
            yield
        finally:
            ip(*(f"rule del {rule}" for rule in rules))

    def round_trip_s(self) -> float:
        """The median time in which one byte travels to a distant port and back."""
        (port,) = free_ports(1)
        times = []
        with (self.distant([port]), socket.create_server(("127.0.0.1", port)) as server,
              socket.create_connection(("127.0.0.1", port), timeout=10) as near, server.accept()[0] as far):
            far.settimeout(10)
            for _ in range(PROBES):
                begin = time.monotonic()
                near.sendall(b"?")
                far.sendall(far.recv(1))
                near.recv(1)
                times.append(time.monotonic() - begin)
        if min(times) < 2 * self.delay_s:
            raise RuntimeError(f"packets are not delayed: a round trip took {min(times) * 1000:.1f} ms")
        return statistics.median(times)

    def cpu_s(self) -> float:
        """CPU time that the delay has cost so far."""
        assert self.relay.ident is not None
        return time.clock_gettime(time.pthread_getcpuclockid(self.relay.ident))

    def lost_packets(self) -> int:
        counters = json.loads(ip(f"link show dev {DEVICE}"))[0]["stats64"]
        return int(counters["tx"]["dropped"] + counters["rx"]["dropped"])


@contextlib.contextmanager
def delayed(round_trip_s: float) -> Iterator[Network]:
    """Only loopback is reachable inside, so download and build everything first."""
    with private_namespace(), open(TUN, "r+b", buffering=0) as tun:
        fcntl.ioctl(tun, TUNSETIFF, struct.pack("16sH22x", DEVICE.encode(), IFF_TUN | IFF_NO_PI))
        for setting in ("route_localnet", "accept_local"):
            pathlib.Path(f"/proc/sys/net/ipv4/conf/{DEVICE}/{setting}").write_text("1")
        # Kernels differ in their default congestion control, so the route names one.
        ip("link set dev lo up", f"link set dev {DEVICE} mtu {MTU} txqueuelen 10000 up",
           f"route add 127.0.0.1 dev {DEVICE} src 127.0.0.1 table 100 congctl cubic")
        # The rule for local addresses normally comes first, and would deliver every packet directly.
        ip("rule add pref 100 lookup local", "rule del pref 0")
        network = Network(tun.fileno(), round_trip_s)
        network.relay.start()
        try:
            yield network
            if lost := network.lost_packets():
                raise RuntimeError(f"the delay lost {lost} packets, which distorts the results: use an idle machine or fewer clients")
        finally:
            network.stopped = True
            network.relay.join()
