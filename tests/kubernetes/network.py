"""The network of the Pods: a namespace and a new address for each, the real kube-proxy, load balancers and NetworkPolicies.

A packet for an address that no Pod has, or for a machine that is switched off, is dropped without a response.
"""

import itertools
import pathlib
import subprocess

from addresses import HOST, IS_IPV6, LOAD_BALANCERS, PODS, SERVICES
from commands import run
from control_plane import path_of, start_component
from names import Names

IP = "ip6" if IS_IPV6 else "ip"
# Skips the detection of duplicate addresses, during which an IPv6 address cannot be used.
AT_ONCE = "nodad" if IS_IPV6 else ""


def configure(*commands, enter=()):
    run(*enter, "ip", "-6" if IS_IPV6 else "-4", "-batch", "-", input="\n".join(commands) + "\n")


class Link:
    """The network namespace of one Pod, and its connection to the host."""

    def __init__(self, number):
        self.device, self.address = f"pod{number}", str(PODS[number])
        self.keeper = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE)
        with self.keeper.stdout as output:
            output.readline()
        configure(f"link add {self.device} type veth peer name eth0 netns {self.keeper.pid}")
        self.plug()
        configure("link set lo up", "link set eth0 up", f"address add {self.address} dev eth0 {AT_ONCE}",
                  f"route add {HOST} dev eth0", f"route add default via {HOST} dev eth0", enter=self.enter())

    def enter(self):
        return ["nsenter", "-n", "-t", self.keeper.pid]

    def plug(self):
        configure(f"link set {self.device} up", f"address replace {HOST} dev {self.device} {AT_ONCE}",
                  f"route replace {self.address} dev {self.device}")

    def unplug(self):
        configure(f"link set {self.device} down")

    def close(self):
        self.keeper.kill()
        self.keeper.wait()


class Network:
    def __init__(self, work):
        self.work, self.numbers, self.rules = work, itertools.count(2), None
        # Pairs of addresses between which nothing passes.
        self.cuts = []
        settings = {"ipv6/conf/all/forwarding": 1, "ipv6/conf/default/accept_dad": 0} if IS_IPV6 else {"ipv4/ip_forward": 1}
        for name, value in settings.items():
            pathlib.Path("/proc/sys/net", name).write_text(str(value))
        configure("link set lo up", f"address add {HOST} dev lo {AT_ONCE}",
                  "link add nowhere type veth peer name nowhere-end", "link set nowhere arp off up", "link set nowhere-end up",
                  *[f"route add {block} dev nowhere src {HOST}" for block in [PODS, SERVICES, LOAD_BALANCERS]])
        self.names = Names(work)
        self.outside = self.names.outside

    def start(self, node):
        """Starts the programs that need the API server."""
        start_component(
            self.work, "kube-proxy", f"--kubeconfig={self.work}/kubeconfig", "--proxy-mode=nftables", f"--hostname-override={node}",
            f"--cluster-cidr={PODS}", "--healthz-bind-address=127.0.0.1:10256",
            # These settings would reach beyond the sandbox.
            "--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0",
            "--oom-score-adj=0")
        self.names.start()

    def connect(self):
        return Link(next(self.numbers))

    def balance(self, api, services):
        """Does the work of a cloud's load balancer controller and of ExternalDNS. kube-proxy serves the addresses."""
        records = {}
        for service in services:
            if service["spec"]["type"] != "LoadBalancer":
                continue
            if ingress := service["status"]["loadBalancer"].get("ingress"):
                names = service["metadata"].get("annotations", {}).get("external-dns.alpha.kubernetes.io/hostname", "")
                records |= {name: ingress[0]["ip"] for name in names.split(",") if name}
                continue
            patch = {
                "metadata": {"resourceVersion": service["metadata"]["resourceVersion"]},
                "status": {"loadBalancer": {"ingress": [{"ip": str(LOAD_BALANCERS[next(self.numbers)])}]}},
            }
            api.call("PATCH", path_of("services", service) + "/status", patch)
        self.names.publish(records)

    def enforce(self, policies, pods, namespaces):
        pods = [pod for pod in pods if "podIP" in pod["status"]]
        rules = [f"{IP} saddr {{ {one}, {other} }} {IP} daddr {{ {one}, {other} }} drop" for one, other in self.cuts]
        rules.append("ct state established,related accept")
        isolated = []
        for policy in policies:
            assert policy["spec"]["policyTypes"] == ["Ingress"], "the test cluster enforces only ingress policies"
            for target in selected(policy, policy["spec"], pods, namespaces):
                to = f"{IP} daddr {target['status']['podIP']}"
                isolated.append(f"{to} drop")
                for rule in policy["spec"].get("ingress", []):
                    for source, port in itertools.product(sources(policy, rule, pods, namespaces), ports(rule, target)):
                        rules.append(f"{source} {to} {port} accept")
        text = "\n".join(rules + isolated)
        if text != self.rules:
            chain = f"chain pods {{ type filter hook forward priority 0;\n{text}\n}}"
            run("nft", "-f", "-", input=f"table {IP} policies\ndelete table {IP} policies\ntable {IP} policies {{\n{chain}\n}}\n")
            self.rules = text


def sources(policy, rule, pods, namespaces):
    if not rule.get("from"):
        yield ""
    for peer in rule.get("from", []):
        if "ipBlock" not in peer:
            yield from (f"{IP} saddr {pod['status']['podIP']}" for pod in selected(policy, peer, pods, namespaces))
        elif (":" in peer["ipBlock"]["cidr"]) == IS_IPV6:
            yield f"{IP} saddr {peer['ipBlock']['cidr']}" + "".join(f" {IP} saddr != {one}" for one in peer["ipBlock"].get("except", []))


def ports(rule, target):
    if not rule.get("ports"):
        yield ""
    named = {port.get("name"): port["containerPort"] for one in target["spec"]["containers"] for port in one.get("ports", [])}
    for port in rule.get("ports", []):
        number = named.get(port["port"]) if isinstance(port["port"], str) else port["port"]
        if number:
            yield f"{port['protocol'].lower()} dport {number}" + (f"-{port['endPort']}" if "endPort" in port else "")


def selected(policy, part, pods, namespaces):
    """The Pods that a part of a policy selects."""
    names = [policy["metadata"]["namespace"]]
    if "namespaceSelector" in part:
        names = [one["metadata"]["name"] for one in namespaces if matches(part["namespaceSelector"], one)]
    return [pod for pod in pods if pod["metadata"]["namespace"] in names and matches(part.get("podSelector", {}), pod)]


def matches(selector, found):
    labels = found["metadata"].get("labels", {})

    def holds(term):
        is_there = labels.get(term["key"]) in term["values"] if "values" in term else term["key"] in labels
        return is_there == (term["operator"] in ["In", "Exists"])

    return selector.get("matchLabels", {}).items() <= labels.items() and all(map(holds, selector.get("matchExpressions", [])))
