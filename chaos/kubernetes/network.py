"""Address plans for IPv4, IPv6 and dual-stack test clusters, and the router between the clusters.

The tests run in the router's network namespace. Each node has its own, with one link to the router.
"""

import http.server
import pathlib
import socket
import subprocess

# The tests reach every address. A cluster reaches only the load balancers of the other clusters. Only the first can have several nodes.
FORWARDING_RULES = """table inet router {
  chain forward {
    type filter hook forward priority 0; policy drop;
    ct state established,related accept
    ip daddr 10.200.0.0/13 accept
    iifname "cluster0*" oifname "cluster0*" accept
    oifname void accept
    ip6 daddr fd00:200::/28 accept
    reject
  }
}"""
# A packet that still has a Service address matched no rule of kube-proxy, possibly during an update. Forwarding it would
# record the connection as one without NAT, and its retransmissions would be lost as well.
NODE_RULES = """table {0.nft_family} untranslated {{
  chain forward {{
    type filter hook forward priority 10
    {0.nft_family} daddr {{ {0.service_cidr}, {0.load_balancer_cidr} }} counter drop
  }}
}}"""


class Ipv4Network:
    """The addresses of an IPv4-only cluster. Clusters with different indexes do not overlap."""

    # The address family as nftables and Kubernetes spell it.
    nft_family, ip_family, prefix_length = "ip", "IPv4", 16

    def __init__(self, index):
        self.index, self.name = index, f"cluster{index}"
        self.router_ip, self.node_ip = self.address(40, 1), self.address(40, 2)
        self.pod_cidr, self.service_cidr, self.load_balancer_cidr = map(self.cidr, (50, 100, 200))

    def address(self, block, number):
        return f"10.{block + self.index}.{number // 256}.{number % 256}"

    def cidr(self, block):
        return f"{self.address(block, 0)}/{self.prefix_length}"

    def families(self):
        """Returns one network per IP family, the primary family first."""
        return [self]

    def routed_cidrs(self):
        """Returns what the router sends to the node."""
        return [self.pod_cidr, self.service_cidr, self.load_balancer_cidr]

    def simulated_pod_ip(self, number):
        return self.address(60, number)

    def load_balancer_ip(self, number):
        return self.address(200, number)


class WorkerNetwork(Ipv4Network):
    """The addresses of one of several nodes. Those of the cluster's own network belong to its control plane."""

    prefix_length = 24

    def __init__(self, cluster, number):
        super().__init__(cluster.index)
        self.name = f"{cluster.name}-{number}"
        self.router_ip, self.node_ip = self.address(70, 256 * number + 1), self.address(70, 256 * number + 2)
        self.pod_cidr = f"{self.address(50, 256 * number)}/24"
        self.service_cidr, self.load_balancer_cidr = cluster.service_cidr, cluster.load_balancer_cidr

    def routed_cidrs(self):
        return [self.pod_cidr]

    def swallow_packets_while_down(self):
        """Without its link, the packets for the node and its pods vanish, as in a cloud."""
        for target in (f"{self.node_ip.rpartition('.')[0]}.0/24", self.pod_cidr):
            subprocess.run(["ip", "route", "replace", target, "dev", "void", "metric", "1000"], check=True)


class Ipv6Network(Ipv4Network):
    """The addresses of an IPv6-only cluster."""

    nft_family, ip_family, prefix_length = "ip6", "IPv6", 112

    def address(self, block, number):
        return f"fd00:{block + self.index}::" + (f"{number:x}" if number else "")


class DualStackNetwork(Ipv4Network):
    """The addresses of a dual-stack cluster whose primary family is IPv4."""

    def families(self):
        return [self, Ipv6Network(self.index)]


# With duplicate address detection, a new IPv6 address is unusable for a second or two.
SYSCTLS = {"ipv4/ip_forward": 1, "ipv6/conf/all/forwarding": 1, "ipv6/conf/default/accept_dad": 0}


def start_router():
    for command in ("set lo up", "add void type veth peer name void-peer", "set void arp off up", "set void-peer up"):
        subprocess.run(["ip", "link", *command.split()], check=True)
    for name, value in SYSCTLS.items():
        pathlib.Path("/proc/sys/net", name).write_text(str(value))
    subprocess.run(["nft", "-f", "-"], input=FORWARDING_RULES, text=True, check=True)


def connect(network, pid):
    """Links the network namespace of the process `pid` to the router."""
    in_node = ["nsenter", f"--target={pid}", "--net"]
    # Without the bridge settings, replies between pods would bypass kube-proxy's NAT.
    for name, value in {**SYSCTLS, "bridge/bridge-nf-call-iptables": 1, "bridge/bridge-nf-call-ip6tables": 1}.items():
        subprocess.run([*in_node, "sh", "-c", f"echo {value} >/proc/sys/net/{name}"], check=True)
    router = [f"link add {network.name} type veth peer name eth0 netns {pid}", f"link set {network.name} up"]
    node = ["link set lo up", "link set eth0 up"]
    for family in network.families():
        router.append(f"address add {family.router_ip}/{family.prefix_length} dev {network.name}")
        for cidr in family.routed_cidrs():
            router.append(f"route add {cidr} via {family.node_ip}")
        node.append(f"address add {family.node_ip}/{family.prefix_length} dev eth0")
        node.append(f"route add default via {family.router_ip}")
        subprocess.run([*in_node, "nft", "-f", "-"], input=NODE_RULES.format(family), text=True, check=True)
    for prefix, commands in (([], router), (in_node, node)):
        for command in commands:
            subprocess.run([*prefix, "ip", *command.split()], check=True)


def url_host(address):
    """Formats an IP address as the host of a URL."""
    return f"[{address}]" if ":" in address else address


class HttpServer(http.server.ThreadingHTTPServer):
    """An HTTP server that can bind an IPv4 or IPv6 address."""

    daemon_threads = True

    def __init__(self, address, handler):
        self.address_family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
        super().__init__(address, handler)
