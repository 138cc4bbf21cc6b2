"""Implements Services: nftables rules like those of kube-proxy, DNS records, and load balancer addresses."""

import subprocess

from api import Informer
from dns import CLUSTER_DOMAIN, DnsServer
from network import socket_family, url_host

TABLE_TEMPLATE = """table {network.nft_family} {network.name} {{
  chain service_dnat {{ }}
  chain nat_prerouting {{ type nat hook prerouting priority dstnat; jump service_dnat; }}
  chain nat_output {{ type nat hook output priority -100; jump service_dnat; }}
  chain nat_postrouting {{ type nat hook postrouting priority srcnat; ct status dnat masquerade; }}
  chain no_endpoints {{ }}
  # A packet that still has a Service address matched no rule, possibly during a rule update. Drop it to force a retry.
  chain unmatched {{ jump no_endpoints; {network.nft_family} daddr {{ {network.service_cidr}, {network.load_balancer_cidr} }} drop; }}
  chain filter_output {{ type filter hook output priority 0; jump unmatched; }}
  chain filter_forward {{ type filter hook forward priority 0; jump unmatched; }}
}}
"""
RULES_TEMPLATE = """flush chain {table} service_dnat
flush chain {table} no_endpoints
table {table} {{
  chain service_dnat {{
{dnat_rules}
  }}
  chain no_endpoints {{
{reject_rules}
  }}
}}
"""


def nft(script):
    subprocess.run(["nft", "-f", "-"], input=script, text=True, check=True)


class ServiceProxy:
    def __init__(self, api, network, changed):
        self.api, self.families, self.rules, self.load_balancers = api, network.families(), {}, {}
        self.dns = DnsServer(network.node_ip)
        for family in self.families:
            nft(TABLE_TEMPLATE.format(network=family))
        self.services = Informer(api, "/api/v1/services", changed)
        self.slices = Informer(api, "/apis/discovery.k8s.io/v1/endpointslices", changed)

    def reconcile(self, hollow_namespaces):
        """Updates DNS records and nftables rules.

        Skips hollow namespaces, whose Services receive no traffic and would slow down every update.
        """
        endpoints, records, service_ports = self.ready_endpoints(hollow_namespaces), {}, []
        services = (
            service for service in self.services.all() if service["metadata"]["namespace"] not in hollow_namespaces
        )
        for service in sorted(services, key=lambda service: service["metadata"]["uid"]):
            meta, spec = service["metadata"], service["spec"]
            service_key = meta["namespace"], meta["name"]
            name = f"{meta['name']}.{meta['namespace']}.svc.{CLUSTER_DOMAIN}"
            if spec["type"] == "ExternalName":
                records[name] = spec["externalName"]
                continue
            if spec["clusterIP"] == "None":
                records[name] = sorted(
                    {ip for port, backends in endpoints.items() if port[:2] == service_key for ip, _ in backends}
                )
                continue
            records[name] = spec["clusterIPs"]
            addresses = spec["clusterIPs"] + (
                self.assign_load_balancer(service) if spec["type"] == "LoadBalancer" else []
            )
            service_ports += [
                (
                    addresses,
                    port["protocol"].lower(),
                    port["port"],
                    endpoints.get((*service_key, port.get("name", "")), []),
                )
                for port in spec["ports"]
            ]
        self.dns.records = records
        for network in self.families:
            rules = self.render_rules(network, service_ports)
            if rules != self.rules.get(network.nft_family):
                nft(
                    RULES_TEMPLATE.format(
                        table=f"{network.nft_family} {network.name}",
                        dnat_rules="\n".join(rules[0]),
                        reject_rules="\n".join(rules[1]),
                    )
                )
                self.rules[network.nft_family] = rules

    def render_rules(self, network, service_ports):
        """Returns the DNAT rules for one IP family, and the reject rules for Service ports without endpoints."""
        dnat_rules, reject_rules, family = [], [], socket_family(network.node_ip)
        for addresses, protocol, port, backends in service_ports:
            backends = sorted(backend for backend in backends if socket_family(backend[0]) == family)
            for address in (ip for ip in addresses if socket_family(ip) == family):
                match = f"    {network.nft_family} daddr {address} {protocol} dport {port}"
                if not backends:
                    reject_rules.append(f"{match} reject with tcp reset" if protocol == "tcp" else f"{match} reject")
                # Each rule matches with probability 1/remaining, which gives a uniform distribution. An nftables map
                # would be shorter, but a lookup can miss while the map is being replaced.
                for remaining, (ip, target_port) in zip(range(len(backends), 0, -1), backends):
                    probability = f"numgen random mod {remaining} 0 " if remaining > 1 else ""
                    dnat_rules.append(f"{match} {probability}dnat to {url_host(ip)}:{target_port}")
        return dnat_rules, reject_rules

    def ready_endpoints(self, hollow_namespaces):
        """Returns the ready `(ip, port)` pairs for each `(namespace, service, port name)`."""
        endpoints = {}
        for endpoint_slice in self.slices.all():
            meta = endpoint_slice["metadata"]
            if meta["namespace"] in hollow_namespaces:
                continue
            service = meta["namespace"], meta["labels"].get("kubernetes.io/service-name")
            for port in endpoint_slice["ports"] or []:
                backends = endpoints.setdefault((*service, port.get("name", "")), [])
                for endpoint in endpoint_slice["endpoints"] or []:
                    if endpoint["conditions"].get("ready"):
                        backends += [(address, port["port"]) for address in endpoint["addresses"]]
        return endpoints

    def assign_load_balancer(self, service):
        """Assigns one external address per IP family of the Service, updates its status and returns the addresses."""
        meta, ip_families = service["metadata"], service["spec"]["ipFamilies"]
        number = self.load_balancers.setdefault(meta["uid"], len(self.load_balancers) + 1)
        addresses = [network.load_balancer_ip(number) for network in self.families if network.ip_family in ip_families]
        desired = [{"ip": address} for address in addresses]
        current = service["status"].get("loadBalancer", {}).get("ingress", [])
        if [ingress["ip"] for ingress in current] != addresses:
            path = f"/api/v1/namespaces/{meta['namespace']}/services/{meta['name']}/status"
            self.api.merge_patch(path, {"status": {"loadBalancer": {"ingress": desired}}})
        return addresses
