"""Who uses the cores while Quorate is under load, as the kernel counts it."""

import collections
import contextlib
import os
import pathlib
import resource
import time
from collections.abc import Iterator

# By the beginning of a thread's name.
KINDS = {"apply": "applying", "tokio": "calls, Raft, signatures", "log-flush": "syncs", "rocksdb": "flushes, compactions"}
# Stolen: the host of a virtual machine ran something else. Then the cores are not ours alone, though nothing else runs here.
COLUMNS = [*KINDS.values(), "client", "idle", "stolen"]
Seconds = dict[str, float]


def threads(pids: list[int]) -> dict[tuple[str, str], float]:
    """Seconds so far, by the kind and id of each thread."""
    used = {}
    for thread in (thread for pid in pids for thread in pathlib.Path(f"/proc/{pid}/task").iterdir()):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            name = (thread / "comm").read_text()
            kind = next((kind for start, kind in KINDS.items() if name.startswith(start)), "others")
            used[kind, thread.name] = int((thread / "schedstat").read_text().split()[0]) / 1e9
    return used


@contextlib.contextmanager
def by_kind(pids: list[int]) -> Iterator[Seconds]:
    """Filled at the end. A thread that has ended by then is not counted."""
    before = threads(pids)
    used: Seconds = collections.defaultdict(float)
    yield used
    for (kind, thread), seconds in threads(pids).items():
        used[kind] += seconds - before.get((kind, thread), 0)


def outside() -> Seconds:
    """Seconds so far. The clients are the children of this process that have ended."""
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    ticks = pathlib.Path("/proc/stat").read_text().split()[4:9]
    idle, waiting_for_disk, _, _, stolen = (int(count) / os.sysconf("SC_CLK_TCK") for count in ticks)
    return {"client": children.ru_utime + children.ru_stime, "idle": idle + waiting_for_disk, "stolen": stolen}


@contextlib.contextmanager
def of_all_cores(pids: list[int]) -> Iterator[dict[str, float]]:
    """Filled at the end, with a share for each of the COLUMNS."""
    shares: dict[str, float] = {}
    before, begin = outside(), time.monotonic()
    with by_kind(pids) as used:
        yield shares
    used |= {name: seconds - before[name] for name, seconds in outside().items()}
    whole = (time.monotonic() - begin) * (os.cpu_count() or 1)
    shares.update({name: used[name] / whole for name in COLUMNS})
