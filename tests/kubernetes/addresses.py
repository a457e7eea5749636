"""The addresses of a sandbox. All of them are IPv4, or all are IPv6 if `run` has set QUORATE_TEST_IPV6 for the group."""

import ipaddress
import os

IS_IPV6 = "QUORATE_TEST_IPV6" in os.environ
PODS, SERVICES, LOAD_BALANCERS = map(ipaddress.ip_network, (
    ["fd00:99::/112", "fd00:98::/112", "fd00:97::/112"] if IS_IPV6 else ["10.99.0.0/16", "10.98.0.0/16", "10.97.0.0/16"]))
# The sandbox's host runs the control plane, the DNS server and the scenarios, and routes between the Pods.
HOST = str(PODS[1])
# The cluster address of the Service `kubernetes`.
API_SERVICE = str(SERVICES[1])


def bracketed(address):
    """The address as it is written in a URL, or before a port."""
    return f"[{address}]" if ":" in address else address
