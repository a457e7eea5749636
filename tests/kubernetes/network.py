"""The network of the Pods: a namespace and a new address for each, names from the real EndpointSlices, and NetworkPolicies.

Names are lines of /etc/hosts. That of a Service with a cluster address leads to another ready Pod from moment to moment, as
connections through kube-proxy do. Clients outside Kubernetes have a file with only the names that ExternalDNS would publish.
"""

import ipaddress, itertools, pathlib, random, subprocess

from commands import run
from control_plane import HOST


class Network:
    def __init__(self, work):
        self.inside, self.outside = work / "hosts", work / "hosts-outside"
        self.numbers, self.rules = itertools.count(2), None
        # Pairs of addresses between which nothing passes.
        self.cuts = []
        run("ip", "-batch", "-", input=f"link set lo up\naddress add {HOST}/32 dev lo\n")
        pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        self.inside.write_text("127.0.0.1 localhost\n")
        self.outside.touch()
        (work / "nsswitch.conf").write_text("hosts: files\n")
        run("mount", "--bind", self.inside, "/etc/hosts")
        run("mount", "--bind", work / "nsswitch.conf", "/etc/nsswitch.conf")

    def connect(self):
        """A process that keeps a new namespace, and its address."""
        number = next(self.numbers)
        address = str(ipaddress.ip_address(HOST) + number)
        keeper = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"], stdout=subprocess.PIPE)
        keeper.stdout.readline()
        run("ip", "-batch", "-", input=f"link add pod{number} type veth peer name eth0 netns {keeper.pid}\n"
            f"link set pod{number} up\naddress add {HOST} peer {address} dev pod{number}\n")
        run("nsenter", "-n", "-t", keeper.pid, "ip", "-batch", "-", input="link set lo up\nlink set eth0 up\n"
            f"address add {address} peer {HOST} dev eth0\nroute add default via {HOST}\n")
        return keeper, address

    def publish_names(self, services, slices):
        inside, outside = {"localhost": "127.0.0.1"}, {}
        for service in services:
            meta = service["metadata"]
            own = [part for part in slices if meta["uid"] in str(part["metadata"].get("ownerReferences"))]
            ready = [end for part in own for end in part["endpoints"] or [] if end["conditions"]["ready"]]
            if not ready:
                continue
            name = f"{meta['name']}.{meta['namespace']}.svc"
            inside[name] = random.choice(ready)["addresses"][0]
            inside |= {f"{end['hostname']}.{name}": end["addresses"][0] for end in ready if "hostname" in end}
            if service["spec"]["type"] == "LoadBalancer":
                outside[meta["annotations"]["external-dns.alpha.kubernetes.io/hostname"]] = inside[name]
        for path, names in [(self.inside, inside | outside), (self.outside, outside)]:
            # In place, because it is mounted, and never shorter, so that no reader finds it empty.
            with open(path, "r+") as file:
                file.write("".join(f"{address:15} {name}\n" for name, address in names.items()).ljust(4096, "\n"))

    def enforce(self, policies, pods):
        rules = [f"ip saddr {{ {one}, {other} }} ip daddr {{ {one}, {other} }} drop" for one, other in self.cuts]
        rules.append("tcp flags != syn accept")
        isolated = []
        for policy in policies:
            for target in selected(policy, policy["spec"], pods):
                isolated.append(f"ip daddr {target} drop")
                for rule in policy["spec"]["ingress"]:
                    sources = [address for peer in rule.get("from", []) for address in selected(policy, peer, pods)]
                    for source, port in itertools.product(sources if "from" in rule else ["0.0.0.0/0"], rule["ports"]):
                        rules.append(f"ip saddr {source} ip daddr {target} tcp dport {port['port']} accept")
        text = "\n".join(rules + isolated)
        if text != self.rules:
            chain = f"chain pods {{ type filter hook forward priority 0;\n{text}\n}}"
            run("nft", "-f", "-", input=f"table ip policies\ndelete table ip policies\ntable ip policies {{\n{chain}\n}}\n")
            self.rules = text


def selected(policy, part, pods):
    """The addresses of the Pods that a part of a policy selects."""
    return [
        pod["status"]["podIP"] for pod in pods
        if "podIP" in pod["status"] and pod["metadata"]["namespace"] == policy["metadata"]["namespace"]
        and part["podSelector"]["matchLabels"].items() <= pod["metadata"].get("labels", {}).items()
    ]
