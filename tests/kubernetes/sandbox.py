"""One group of scenarios in a test cluster of its own. This runs as process 1 of new namespaces, and prints the group's rows."""

import importlib
import os
import pathlib
import re
import sys
import threading
import time
import traceback

from cluster import IMAGE, VERSION, Writer
from commands import attempt
from control_plane import ControlPlane
from kubelet import Kubelet
from network import Network

ROW = "{:20}{:76}{:>8}{:>8}{:>8}{:>12}"
SANDBOX = ["setpriv", "--pdeathsig", "KILL", "--", "unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "--"]


class World:
    """What the scenarios run in."""

    def __init__(self, options):
        self.options, self.work, self.root, self.writer = options, options.work, options.source, None
        os.symlink(self.root / "deploy", "deploy")
        self.network = Network(self.work)
        self.api = ControlPlane(self.work)
        images = {
            f"{IMAGE}:next": options.quorate, f"{IMAGE}:previous": options.previous, f"{IMAGE}:format-1": options.oldest,
            f"{IMAGE}-operator:previous": options.parts / "bin/quorate-operator-previous",
        }
        # The manifests of another checkout may name another version than the scenarios do.
        shipped = re.search(r'^appVersion: "?([^"\s]+)', (self.root / "deploy/kubernetes/chart/Chart.yaml").read_text(), re.MULTILINE)[1]
        for tag in [VERSION, shipped]:
            images |= {f"{IMAGE}:{tag}": options.quorate, f"{IMAGE}-operator:{tag}": options.operator}
        self.kubelet = Kubelet(self.api, self.network, self.work, images)

    def start_writer(self, cluster):
        self.writer = Writer(cluster)

    def stop_writer(self):
        if self.writer:
            self.writer.process.kill()
        self.writer = None


def fail(options, group, error):
    """Ends the sandbox, whichever thread has failed."""
    try:
        text = "".join(traceback.format_exception(error))
        print(text, file=sys.stderr, flush=True)
        here = pathlib.Path(__file__).parent
        frames = [(pathlib.Path(frame.filename), frame.lineno) for frame in traceback.extract_tb(error.__traceback__)]
        places = [f"{path.name}:{line}" for path, line in frames if path.parent == here and path.stem not in ["commands", "cluster"]]
        print(ROW.format(group, f"FAILED at {places[-1]}: {text.strip().splitlines()[-1][:300]}", *[""] * 4).rstrip(), flush=True)
        for name, words in [
            ("events", ["events"]), ("pods", ["get", "pods,nodes", "-o", "wide"]), ("resources", ["get", "quorate", "-o", "yaml"]),
        ]:
            (options.work / "logs" / name).write_text(attempt("kubectl", *words, "--all-namespaces", "--request-timeout=20s").stdout)
    finally:
        os._exit(1)


def run_group(options, group, function):
    assert os.getpid() == 1, "--work is for the process in the new namespaces"
    threading.excepthook = lambda failed: fail(options, group, failed.exc_value)
    sys.excepthook = lambda _, error, __: fail(options, group, error)
    os.umask(0o022)
    os.chdir(options.work)
    module, name = function.split(".")
    scenarios = getattr(importlib.import_module(module), name)
    world = World(options)
    begun = time.monotonic()
    for scenario in scenarios(world):
        took = round(time.monotonic() - begun)
        print(ROW.format(group, scenario, took, *(world.writer.check() if world.writer else "---")), flush=True)
        begun = time.monotonic()
    # The kubelet's threads are still at work, and must not fail while the interpreter shuts down.
    os._exit(0)
