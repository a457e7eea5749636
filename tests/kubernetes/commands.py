"""Running programs and waiting. Nothing here judges speed: the one time limit only ends a run that hangs."""

import datetime
import json
import os
import subprocess
import time

PATIENCE = int(os.environ.get("QUORATE_PATIENCE_SECONDS", "600"))


def attempt(*words, timeout=PATIENCE, **options):
    return subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=timeout, check=False, **options)


def run(*words, **options):
    ran = attempt(*words, **options)
    assert ran.returncode == 0, f"{' '.join(ran.args)} ended with {ran.returncode}:\n{ran.stdout}{ran.stderr}"
    return ran.stdout


def refused(expected, *words, **options):
    ran = attempt(*words, **options)
    said = ran.stdout + ran.stderr
    assert ran.returncode != 0 and expected in said, f"{' '.join(ran.args)} should fail with {expected!r}:\n{said}"


def apply(*objects):
    run("kubectl", "apply", "-f", "-", input="\n".join(map(json.dumps, objects)))


def until(what, look):
    """Returns what `look` returns, once that is true."""
    end = time.monotonic() + PATIENCE
    while True:
        begun = time.monotonic()
        if found := look():
            return found
        assert time.monotonic() < end, f"waited {PATIENCE} s in vain until {what}"
        # An expensive look, such as a run of kubectl, is repeated less often.
        time.sleep(min(0.2 + 2 * (time.monotonic() - begun), 2))


def now(precision="seconds"):
    """The time as Kubernetes writes it."""
    return datetime.datetime.now(datetime.UTC).isoformat(timespec=precision).replace("+00:00", "Z")


def start(log, *words, **options):
    with open(log, "ab") as file:
        return subprocess.Popen([str(word) for word in words], stdin=subprocess.DEVNULL, stdout=file, stderr=file, **options)
