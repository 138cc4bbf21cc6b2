"""Services lead to pods by rules of the kernel, and have names in the cluster's DNS. Balancers get addresses."""

import subprocess

from api import Objects
from dns import ZONE, Names
from place import family, host

TABLE = """table {place.family} {place.name} {{
  chain spread {{ }}
  chain from_pods {{ type nat hook prerouting priority dstnat; jump spread; }}
  chain from_here {{ type nat hook output priority -100; jump spread; }}
  chain back {{ type nat hook postrouting priority srcnat; ct status dnat masquerade; }}
  chain silent {{ }}
  # What still has a Service's address found no rule, perhaps because they were just being replaced: it is sent once more.
  chain lost {{ jump silent; {place.family} daddr {{ {place.services}, {place.balancers} }} drop; }}
  chain lost_here {{ type filter hook output priority 0; jump lost; }}
  chain lost_from_pods {{ type filter hook forward priority 0; jump lost; }}
}}
"""
RULES = """flush chain {table} spread
flush chain {table} silent
table {table} {{
  chain spread {{
{rules}
  }}
  chain silent {{
{silent}
  }}
}}
"""


def nft(text):
    subprocess.run(["nft", "-f", "-"], input=text, text=True, check=True)


class Services:
    def __init__(self, api, place, changed):
        self.api, self.families, self.rules, self.balancers = api, place.families(), {}, {}
        self.names = Names(place.here)
        for one in self.families:
            nft(TABLE.format(place=one))
        self.services = Objects(api, "/api/v1/services", changed)
        self.slices = Objects(api, "/apis/discovery.k8s.io/v1/endpointslices", changed)

    def look(self, hollow):
        """Nobody asks for those of hollow namespaces: each would cost all others."""
        ready, names, leads = self.ready(hollow), {}, []
        real = (one for one in self.services.all() if one["metadata"]["namespace"] not in hollow)
        for service in sorted(real, key=lambda one: one["metadata"]["uid"]):
            meta, spec = service["metadata"], service["spec"]
            whose = meta["namespace"], meta["name"]
            name = f"{meta['name']}.{meta['namespace']}.svc.{ZONE}"
            if spec["type"] == "ExternalName":
                names[name] = spec["externalName"]
                continue
            if spec["clusterIP"] == "None":
                names[name] = sorted({ip for port, places in ready.items() if port[:2] == whose for ip, _ in places})
                continue
            names[name] = spec["clusterIPs"]
            addresses = spec["clusterIPs"] + (self.balance(service) if spec["type"] == "LoadBalancer" else [])
            leads += [(addresses, port["protocol"].lower(), port["port"], ready.get((*whose, port.get("name", "")), [])) for port in spec["ports"]]
        self.names.known = names
        for one in self.families:
            rules = self.written(one, leads)
            if rules != self.rules.get(one.family):
                nft(RULES.format(table=f"{one.family} {one.name}", rules="\n".join(rules[0]), silent="\n".join(rules[1])))
                self.rules[one.family] = rules

    def written(self, place, leads):
        """The rules for addresses of one sort: where each leads, and those that lead nowhere."""
        rules, silent, sort = [], [], family(place.here)
        for addresses, protocol, port, places in leads:
            places = sorted(one for one in places if family(one[0]) == sort)
            for address in (one for one in addresses if family(one) == sort):
                to = f"    {place.family} daddr {address} {protocol} dport {port}"
                if not places:
                    silent.append(f"{to} reject with tcp reset" if protocol == "tcp" else f"{to} reject")
                # One of those that are left, each as likely. Not by a map: while that is replaced, a packet may find nothing in it.
                for left, (ip, number) in zip(range(len(places), 0, -1), places):
                    chance = f"numgen random mod {left} 0 " if left > 1 else ""
                    rules.append(f"{to} {chance}dnat to {host(ip)}:{number}")
        return rules, silent

    def ready(self, hollow):
        """Where each port of each Service leads."""
        ready = {}
        for piece in self.slices.all():
            meta = piece["metadata"]
            if meta["namespace"] in hollow:
                continue
            service = meta["namespace"], meta["labels"].get("kubernetes.io/service-name")
            for port in piece["ports"] or []:
                places = ready.setdefault((*service, port.get("name", "")), [])
                for endpoint in piece["endpoints"] or []:
                    if endpoint["conditions"].get("ready"):
                        places += [(address, port["port"]) for address in endpoint["addresses"]]
        return ready

    def balance(self, service):
        """Its addresses for clients outside, one of each sort that it is to have."""
        meta, wanted = service["metadata"], service["spec"]["ipFamilies"]
        number = self.balancers.setdefault(meta["uid"], len(self.balancers) + 1)
        addresses = [one.balancer(number) for one in self.families if one.sort in wanted]
        given = [{"ip": address} for address in addresses]
        said = service["status"].get("loadBalancer", {}).get("ingress", [])
        if [one["ip"] for one in said] != addresses:
            path = f"/api/v1/namespaces/{meta['namespace']}/services/{meta['name']}/status"
            self.api.merge(path, {"status": {"loadBalancer": {"ingress": given}}})
        return addresses
