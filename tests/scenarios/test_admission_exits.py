"""The emergency exits of admission control at a real API server, while the webhook, a registry or the ledger fails.

Each cell of the matrix has its own gates and its own failing process, so all cells run at once. Only `--long` runs
those that wait for timeouts.
"""

import contextlib
import itertools
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
import requests

from admission import Admission, Kubernetes, pod, workloads
from harness import free_port
from shell import Cluster, Workspace, eventually
from signing import push_image

COMPONENTS, FAULTS = ["webhook", "registry", "ledger"], ["down", "slow", "silent"]
# The API server abandons a request after this many seconds.
LIMIT = 34


@contextlib.contextmanager
def failing(fault: str, pid: int, stop: Callable[[], object]) -> Iterator[None]:
    """A silent process accepts connections and never responds. A slow one runs for a moment every two seconds."""
    if fault == "down":
        stop()
        yield
        return
    is_over = threading.Event()

    def stutter() -> None:
        while fault == "slow" and not is_over.wait(2):
            os.kill(pid, signal.SIGCONT)
            time.sleep(0.01)
            os.kill(pid, signal.SIGSTOP)

    os.kill(pid, signal.SIGSTOP)
    (thread := threading.Thread(target=stutter)).start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
        os.kill(pid, signal.SIGCONT)


class Cell:
    def __init__(self, component: str, fault: str) -> None:
        self.component, self.fault, self.name = component, fault, f"{component}-{fault}"
        self.gates = {self.name: "", f"{self.name}-trial": 'mode = "report"'}
        self.exempt = f"exempt-{self.name}"
        self.ports = {} if component == "registry" else dict.fromkeys(self.gates, free_port())

    def start(self, admission: Admission, registry: str, good: str, stack: contextlib.ExitStack) -> None:
        """Starts the process that will fail, and a gateway that depends on it."""
        work, self.registry = admission.work, registry
        if self.component == "ledger":
            (home := work.dir / self.name).mkdir()
            cluster = stack.enter_context(Cluster(home, nodes=1))
            own = Workspace(cluster, home, work.ledger)
            own.sh(f"quorate ledger create {work.ledger}; quorate notarize registry://{good}")
            admission.launch(self.ports[self.name], own.connection())
            self.failure = failing(self.fault, cluster.dev["nodes"][0]["pid"], cluster.__exit__)
            return
        if self.component == "registry":
            self.registry = work.registry()
        else:
            admission.launch(self.ports[self.name], admission.connection)
        self.failure = failing(self.fault, work.processes[-1].pid, work.processes[-1].kill)

    def prepare(self, admission: Admission, untrusted: str) -> list[Callable[[], None]]:
        """Creates what the exits need while everything is healthy, and returns a check of each."""
        kubernetes = admission.kubernetes
        enforced, overridden = kubernetes.namespace(self.name), kubernetes.namespace(self.name)
        kubernetes.label(overridden, "break-glass", "INC-7")
        trial, exempt = kubernetes.namespace(f"{self.name}-trial"), kubernetes.namespace(self.name, self.exempt)
        good, unknown = f"{self.registry}/good:1", f"{self.registry}/unknown:1"
        for workload in workloads(good)[:2]:
            workload["spec"] = workload["spec"] | {"replicas": 3}
            if workload["kind"] == "Deployment":
                workload["spec"]["paused"] = True
            assert "@sha256:" in admission.admits(enforced, workload).text
        eventually(lambda: kubernetes.create(overridden, pod("INVALID"), "?dryRun=All").ok)

        def create(namespace: str, image: str) -> Callable[[], requests.Response]:
            return partial(kubernetes.create, namespace, pod(image))

        def patch(path: str, spec: dict[str, object]) -> Callable[[], requests.Response]:
            return partial(kubernetes.patch, f"/apis/apps/v1/namespaces/{enforced}/{path}", {"spec": spec})

        # A warning shows that the webhook has responded in time.
        responds = self.component != "webhook"
        reapplied = {"replicas": 1, "template": {"spec": pod(good)["spec"]}}
        exits = {
            "report mode": (create(trial, unknown), {201}, "report only" * responds),
            "break-glass": (create(overridden, unknown), {201}, "break-glass" * responds),
            "scaling down by reapplying": (patch("deployments/app", reapplied), {200}, ""),
            "scaling down": (patch("statefulsets/app/scale", {"replicas": 0}), {200}, ""),
            "exempt namespace": (create(exempt, unknown), {201}, ""),
            "no exit": (create(enforced, unknown), {403} if responds else {403, 500}, ""),
        }
        if self.component == "registry":
            exits["break-glass, untrusted"] = (create(overridden, f"{self.registry}/{untrusted}"), {403}, "")
        return [partial(expect, f"{self.name}, {name}", *it) for name, it in exits.items()]


def expect(name: str, call: Callable[[], requests.Response], codes: set[int], warning: str) -> None:
    response = call()
    seconds = response.elapsed.total_seconds()
    print(f"{name}: {response.status_code} after {seconds:.1f} s\n", end="")
    assert response.status_code in codes and seconds < LIMIT, f"{name}: {response.text}"
    assert warning in response.headers.get("Warning", ""), f"{name}: {response.headers}"


def test_the_exits_work_whatever_fails(work: Workspace, kubernetes: Kubernetes, pytestconfig: pytest.Config) -> None:
    matrix = itertools.product(COMPONENTS, FAULTS) if pytestconfig.option.long else [("webhook", "down")]
    cells = [Cell(*it) for it in matrix]
    registry = work.registry()
    good, _, untrusted = (push_image(registry, name) for name in ["good", "unknown", "untrusted"])
    work.sh(f"quorate notarize registry://{good}; quorate untrust registry://{untrusted}")
    gates = {"healthy": ""} | {name: text for cell in cells for name, text in cell.gates.items()}
    ports = {name: port for cell in cells for name, port in cell.ports.items()}
    values = {"exemptNamespaces": [cell.exempt for cell in cells]}
    with Admission(work, kubernetes, gates, values=values, ports=ports) as admission, contextlib.ExitStack() as stack:
        configurations = [kubernetes.call("GET", path).json()["webhooks"] for path in admission.webhooks]
        pin, check = (max(it["timeoutSeconds"] for it in webhooks) for webhooks in configurations)
        assert 2 * pin + check <= LIMIT - 5
        checks: list[Callable[[], None]] = []
        for cell in cells:
            cell.start(admission, registry, good, stack)
            checks += cell.prepare(admission, untrusted.split("/", 1)[1])
        for cell in cells:
            stack.enter_context(cell.failure)
        with ThreadPoolExecutor(len(checks)) as pool:
            results = [pool.submit(it) for it in checks]
        assert not [it.exception() for it in results if it.exception()]
