"""What all parties of a comparison have in common: their members, and what the operating system says of them."""

import concurrent.futures
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any, Self

from harness import Process, until

# The figures of one run of a load generator, by name.
Run = dict[str, Any]
READY_S = 60
# Members that together take less of a core than this only send heartbeats.
IDLE_SHARE = 0.25


def say(*words: object) -> None:
    print(*words, file=sys.stderr, flush=True)


def need(program: str | pathlib.Path, why: str) -> str:
    path = shutil.which(str(program))
    if path is None:
        sys.exit(f"{program} is missing: {why}")
    return path


def require_free(ports: Sequence[int]) -> None:
    """For a cluster whose ports were chosen when its data was written."""
    for port in ports:
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError as error:
            raise RuntimeError(f"the loaded cluster needs port {port} ({error.strerror}): stop the process that uses it") from None


def longest_sync_s(folder: pathlib.Path, done: Callable[[], bool]) -> float:
    """Syncs a page twenty times a second until `done`: what the disk does to anybody who writes."""
    longest = 0.0
    with tempfile.TemporaryFile(dir=folder) as file:
        while not done():
            begin = time.monotonic()
            os.pwrite(file.fileno(), bytes(4_096), 0)
            os.fdatasync(file)
            longest = max(longest, time.monotonic() - begin)
            time.sleep(0.05)
    return longest


def run_json(command: Sequence[Any], timeout: float, may_fail: bool = False, **more: Any) -> Any:
    """Runs a command that prints one JSON document. With `may_fail`, exit code 1 is no error if it has printed one."""
    done = subprocess.run(command, capture_output=True, check=False, timeout=timeout, **more)
    if done.returncode and not (may_fail and done.returncode == 1 and done.stdout.strip()):
        raise RuntimeError(f"{' '.join(map(str, command))}: exit code {done.returncode}\n{done.stderr.decode()[-2000:]}")
    return json.loads(done.stdout) if done.stdout.strip() else None


class Party:
    """Three members of one system. Subclasses say how to start them, to load them, and who leads."""

    name: str
    members: list[Process]
    start_limit_s = READY_S

    def ready(self, member: Process) -> bool:
        raise NotImplementedError

    def leader(self) -> Process:
        raise NotImplementedError

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        try:
            for member in self.members:
                member.start()
            for member in self.members:
                self.wait_ready(member)
        except BaseException:
            self.stop()
            raise

    def wait_ready(self, member: Process) -> None:
        try:
            until(lambda: member.pid > 0 and self.ready(member), f"{member.name} is ready", self.start_limit_s)
        except RuntimeError as error:
            raise RuntimeError(f"{error}:\n{member.log()[-2000:]}") from None

    def follower(self) -> Process:
        leader = self.leader()
        return next(member for member in self.members if member is not leader)

    def shut_down(self) -> None:
        """Stops the members gracefully, so that they flush what they hold in memory."""
        running = [member.process for member in self.members if member.process is not None]
        for process in running:
            process.terminate()
        for process in running:
            process.wait(600)
        self.stop()

    def stop(self) -> None:
        for member in self.members:
            member.kill()

    def settle(self, quiet_s: float = 1) -> float:
        """Waits until the members are idle. Gives the processor seconds of what they still had to do, such as merging files."""
        def used() -> float:
            return sum(member.processor_s() for member in self.members)

        def idle() -> bool:
            before = used()
            time.sleep(quiet_s)
            return used() - before < IDLE_SHARE * quiet_s

        begin = used()
        until(idle, "the members are idle", limit=3_600)
        return used() - begin

    def written(self) -> dict[str, int]:
        return {member.name: member.written_bytes() for member in self.members}

    def largest_memory(self) -> int:
        return max(member.memory_bytes() for member in self.members)

    def restart_s(self, member: Process) -> float:
        """Kills a member, starts it again, and says how long it took until it was ready."""
        member.kill()
        member.start()
        return until(lambda: self.ready(member), f"{member.name} is ready again", limit=600)


def restart_under_load_s(party: Party, load: Callable[[int, int], object]) -> float:
    """Seconds from the start of a follower that was killed under load until it is ready. `load` takes clients and seconds."""
    say(f"{party.name}: a follower is killed under load")
    member = party.follower()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        loaded = pool.submit(load, 64, 6)
        time.sleep(3)
        took = party.restart_s(member)
        loaded.result()
    return took


def settings(folder: pathlib.Path) -> dict[str, Any]:
    """The machine, as far as figures depend on it."""
    cpu = [line.split(":")[1].strip() for line in pathlib.Path("/proc/cpuinfo").read_text().splitlines()
           if line.startswith("model name")]
    memory = int(pathlib.Path("/proc/meminfo").read_text().split()[1]) // (1 << 20)
    filesystem = subprocess.run(["stat", "-f", "-c", "%T", folder], capture_output=True, text=True, check=False).stdout.strip()
    return {"cores": os.cpu_count(), "processor": cpu[0] if cpu else "unknown", "memory_gib": memory,
            "kernel": os.uname().release, "file_system": filesystem,
            "free_gib": shutil.disk_usage(folder).free >> 30}
