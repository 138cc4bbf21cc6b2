"""Address plans for IPv4, IPv6 and dual-stack test clusters."""

import http.server
import socket


class Ipv4Network:
    """The addresses of an IPv4-only cluster. Clusters with different indexes do not overlap."""

    # The address family as nftables and Kubernetes spell it.
    nft_family, ip_family = "ip", "IPv4"

    def __init__(self, index):
        self.index, self.name, self.node_ip = index, f"cluster{index}", f"10.{40 + index}.0.1"
        self.service_cidr, self.load_balancer_cidr = f"10.{100 + index}.0.0/16", f"10.{200 + index}.0.0/16"

    def families(self):
        """Returns one network per IP family, the primary family first."""
        return [self]

    def pod_ip(self, number):
        return f"10.{40 + self.index}.{number // 250}.{number % 250 + 2}"

    def load_balancer_ip(self, number):
        return f"10.{200 + self.index}.{number // 250}.{number % 250 + 1}"

    def interface_address(self, address):
        """Formats an address of this network for `ip addr add`."""
        return f"{address}/16"


class Ipv6Network(Ipv4Network):
    """The addresses of an IPv6-only cluster."""

    nft_family, ip_family = "ip6", "IPv6"

    def __init__(self, index):
        self.index, self.name, self.node_ip = index, f"cluster{index}", f"fd00:{40 + index}::1"
        self.service_cidr, self.load_balancer_cidr = f"fd00:{100 + index}::/112", f"fd00:{200 + index}::/112"

    def pod_ip(self, number):
        return f"fd00:{40 + self.index}::{number + 2:x}"

    def load_balancer_ip(self, number):
        return f"fd00:{200 + self.index}::{number + 1:x}"

    def interface_address(self, address):
        # Without `nodad`, the address is unusable until duplicate address detection completes.
        return f"{address}/64 nodad"


class DualStackNetwork(Ipv4Network):
    """The addresses of a dual-stack cluster whose primary family is IPv4."""

    def families(self):
        return [self, Ipv6Network(self.index)]


def url_host(address):
    """Formats an IP address as the host of a URL."""
    return f"[{address}]" if ":" in address else address


def socket_family(address):
    return socket.AF_INET6 if ":" in address else socket.AF_INET


class HttpServer(http.server.ThreadingHTTPServer):
    """An HTTP server that can bind an IPv4 or IPv6 address."""

    daemon_threads = True

    def __init__(self, address, handler):
        self.address_family = socket_family(address[0])
        super().__init__(address, handler)
