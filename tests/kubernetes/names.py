"""Name resolution: CoreDNS as the cluster's caching DNS server, and a public zone with what ExternalDNS would publish."""

import socket

from addresses import HOST, IS_IPV6
from commands import run, until
from control_plane import start_component

PUBLIC_SERVER, METRICS = "127.0.0.53", "127.0.0.1:9153"
# The first server is the usual one of a cluster: it caches responses for 30 seconds, including those that deny a name.
COREFILE = """
.:53 {{
    bind {host}
    errors
    kubernetes cluster.local in-addr.arpa ip6.arpa {{
        kubeconfig {work}/kubeconfig test
        pods insecure
        fallthrough in-addr.arpa ip6.arpa
        ttl 30
    }}
    prometheus {metrics}
    forward . {public}
    cache 30
    loadbalance
}}
.:53 {{
    bind {public}
    errors
    file {work}/public.zone {{
        reload 1s
    }}
}}
"""


def resolver(namespace):
    """The resolv.conf of a Pod."""
    return f"search {namespace}.svc.cluster.local svc.cluster.local cluster.local\nnameserver {HOST}\noptions ndots:5\n"


def resolve(name):
    """The addresses of a name, for a client in the namespace `default`."""
    try:
        return {found[4][0] for found in socket.getaddrinfo(name, None)}
    except socket.gaierror:
        return set()


class Names:
    def __init__(self, work):
        self.work, self.records, self.serial = work, None, 0
        # The resolv.conf of a client outside Kubernetes.
        self.outside = work / "resolv-outside.conf"
        self.outside.write_text(f"nameserver {PUBLIC_SERVER}\n")
        files = {"hosts": "127.0.0.1 localhost\n", "nsswitch.conf": "hosts: files dns\n", "resolv.conf": resolver("default")}
        for name, text in files.items():
            (work / name).write_text(text)
            run("mount", "--bind", work / name, f"/etc/{name}")

    def start(self):
        self.publish({})
        (self.work / "Corefile").write_text(COREFILE.format(host=HOST, public=PUBLIC_SERVER, metrics=METRICS, work=self.work))
        start_component(self.work, "coredns", "-conf", self.work / "Corefile")
        until("names resolve", lambda: resolve("kubernetes.default.svc"))

    def publish(self, records):
        if records == self.records:
            return
        self.records, self.serial = records, self.serial + 1
        lines = [f". 30 IN SOA ns.example. admin.example. {self.serial} 60 60 60 30"]
        lines += [f"{name.rstrip('.')}. 30 IN {'AAAA' if IS_IPV6 else 'A'} {address}" for name, address in records.items()]
        (self.work / "public.next").write_text("\n".join(lines) + "\n")
        (self.work / "public.next").rename(self.work / "public.zone")
