"""What the tests in this folder need besides the harness."""

import contextlib
import http.client
import json
import sys
import time
from pathlib import Path

from harness import Cluster, free_port


def until(what, problem):
    """Waits until `problem()` gives nothing. The limit is for a test that would never end, not for a slow machine."""
    end = time.monotonic() + 300
    while found := problem():
        if time.monotonic() > end:
            sys.exit(f"waited in vain for {what}: {found}")
        time.sleep(0.5)


def put_over_http(gateway, api_key, key, value, host="localhost"):
    with contextlib.closing(http.client.HTTPConnection(gateway, timeout=300)) as connection:
        headers = {"Host": host, "Authorization": f"Bearer {api_key}", "Content-Type": "application/json"}
        connection.request("PUT", f"/v1/ledgers/default/keys/{key}", json.dumps({"value": value}), headers)
        response = connection.getresponse()
        assert response.status == 200, response.read()


def free_address():
    return f"127.0.0.1:{free_port()}"


@contextlib.contextmanager
def new_cluster(quorate, folder):
    """A cluster that has not started, in a new folder that becomes the current directory. A failure prints the ends of the logs."""
    (home := Path(folder).absolute()).mkdir()
    with contextlib.closing(Cluster(home / "cluster", program=quorate)) as cluster, contextlib.chdir(home):
        cluster.environment["QUORATE_TIMEOUT"] = "2m"
        try:
            yield cluster
        except BaseException:
            for log in sorted(home.glob("*.log")):
                print(f"-- {log.name}", *log.read_text().splitlines()[-8:], sep="\n", file=sys.stderr)
            raise
