"""Renders many small sites with one run of `torii translate`, whose start takes as long as 30 of them.

Each site is a cell of one gateway, with its own port, routes, backend and policies. Only cells with the same policies on the
whole gateway can share a run.
"""

import collections
import dataclasses
import functools
import hashlib
import json
import os
import re
import string
import subprocess

from jwcrypto.jwk import JWK

from chaos.harness.clients import HOST
from chaos.local.deployment import DIR
from chaos.local.resources import GATEWAY_API, ca_bundle, certificate_secrets, kubernetes, policy, secret
from chaos.local.services import Certificate

# A Gateway has at most 64 listeners, and a cell has up to two.
CELLS_PER_RUN = 60
FIRST_PORT, FIRST_BYPASS_PORT = 21000, 22000
RIVAL_MATCHES = {
    "HTTPRoute": {"path": {"type": "RegularExpression", "value": r".*\.php"}},
    "GRPCRoute": {"method": {"type": "RegularExpression", "service": "[a-z.]+", "method": "Get"}},
}
CELL_NAME = re.compile(r"cell(\d{3})|(?<![\da-f.])2[12](\d{3})(?![\da-f])")
# The digest of a name or a spec differs even if nothing else does.
DIGEST = re.compile(r"[0-9a-f]{8,}")
PASSWORD_HASH = "$2b$10$RIYf2tNPN5xzEyhHZY/lnOCxku0w3Z/z0Gs6buW9tMti.l3izLDZm"


@dataclasses.dataclass(frozen=True)
class Layout:
    protocol: str = "HTTPS"
    route_kind: str = "HTTPRoute"
    has_listener_set: bool = False
    # The group and kind of the backend.
    backend: tuple = ("", "Service")

    @property
    def is_kuma(self):
        return self.route_kind.startswith("Mesh")

    @property
    def is_http(self):
        return self.protocol.startswith("HTTP")

    def target(self, place, cell, gateway):
        """Returns the entry of `targetRefs` for a place other than `filter`."""
        if place in ("backend", "port"):
            group, kind = self.backend
            return {"group": group, "kind": kind, "name": f"{cell}-app", **({"sectionName": "first"} if place == "port" else {})}
        common = {"group": "kuma.io", "mesh": "default"} if self.is_kuma else {"group": GATEWAY_API.split("/")[0]}
        whole = {"kind": "MeshGateway" if self.is_kuma else "Gateway", "name": gateway}
        parent = {"kind": "ListenerSet", "name": cell} if self.has_listener_set else whole
        listener = parent | ({"tags": {"listener": cell}} if self.is_kuma else {"sectionName": cell})
        route = {"kind": self.route_kind, "name": f"{cell}-main"}
        return common | {"gateway": whole, "set": parent, "listener": listener, "route": route, "rule": route | {"sectionName": "first"}}[place]

    def describe(self, place):
        kind = self.route_kind if place == "filter" else self.target(place, "", "")["kind"]
        part = {"listener": f"'s {self.protocol} listener", "rule": "'s rule", "filter": "'s filter", "port": "'s port"}.get(place, "")
        user = f" of a {self.route_kind}" if place in ("backend", "port") else ""
        return f"{kind}{part}{user}{' for TCP' if place == 'route' and self.is_kuma and not self.is_http else ''}"


@dataclasses.dataclass(frozen=True)
class Policy:
    name: str
    place: str
    kind: str
    # As JSON.
    spec: str


@dataclasses.dataclass(frozen=True)
class Cell:
    layout: Layout
    policies: tuple = ()
    # Whether there is a second rule and a second route. Otherwise one rule has all requests.
    has_other_rules: bool = False
    # Whether another listener leads to the same backend.
    has_bypass: bool = False
    # Whether another route has precedence for some requests of the first rule.
    has_rival: bool = False
    # Whether it has a gateway of its own, all of whose configuration counts.
    is_alone: bool = False
    # Tells cells apart that are otherwise equal.
    copy: int = 0

    def batch(self):
        """Returns what it must have in common with the other cells of a run."""
        shared = tuple(each for each in self.policies if each.place == "gateway")
        is_alone = self.is_alone or any("$" in each.spec for each in shared)
        return self if is_alone else (self.layout.is_kuma, shared)


@dataclasses.dataclass(frozen=True)
class Result:
    # A digest of the cell's configuration. None if a policy was refused.
    configuration: str | None
    # Refusals, errors and warnings.
    problems: tuple

    @property
    def is_green(self):
        return not self.problems


def listener(layout, name, port):
    entry = {"protocol": layout.protocol, "port": port, **({} if layout.protocol in ("TCP", "UDP") else {"hostname": HOST})}
    if layout.is_kuma:
        tls = {"mode": "TERMINATE", "certificates": [{"secret": "cells"}]} if layout.protocol == "HTTPS" else {"mode": "PASSTHROUGH"}
    else:
        tls = {"certificateRefs": [{"name": "cells"}]} if layout.protocol == "HTTPS" else {"mode": "Passthrough"}
    return entry | ({"tls": tls} if layout.protocol in ("HTTPS", "TLS") else {}) | ({"tags": {"listener": name}} if layout.is_kuma else {"name": name})


def route(layout, name, parent, backend, paths, filters=()):
    """Returns a route with a rule for each path. `parent` is the target of its listener, and the first rule has the filters."""
    kind = layout.route_kind
    if kind == "MeshGatewayRoute":
        backends = {"backends": [{"destination": {"kuma.io/service": backend}}]}
        rules = [{"matches": [{"path": {"match": "PREFIX", "value": path}}], **backends} for path in paths]
        conf = {"http": {"rules": rules}} if layout.is_http else {"tcp": {"rules": [backends]}}
        return {"type": kind, "mesh": "default", "name": name, "selectors": [{"match": {"kuma.io/service": parent["name"], **parent["tags"]}}], "conf": conf}
    matches = [[{"path": {"type": "PathPrefix", "value": path}}] for path in paths]
    if kind == "MeshHTTPRoute":
        rules = [{"matches": each, "default": {"backendRefs": [{"kind": "MeshService", "name": backend}]}} for each in matches]
        spec = {"targetRef": {key: parent[key] for key in ("kind", "name", "tags")}, "to": [{"targetRef": {"kind": "Mesh"}, "rules": rules}]}
        return {"type": kind, "mesh": "default", "name": name, "spec": spec}
    if kind == "GRPCRoute":
        matches = [[{"method": {"service": path[1:]}}] if path[1:] else [] for path in paths]
    reference = {"group": layout.backend[0], "kind": layout.backend[1], "name": backend, "port": 80}
    rules = [{"name": rule, "backendRefs": [reference], **({"matches": each} if layout.is_http else {})} for rule, each in zip(("first", "second"), matches)]
    if filters:
        rules[0]["filters"] = filters
    return kubernetes(GATEWAY_API, kind, name, spec={"parentRefs": [parent], "rules": rules, **({"hostnames": [HOST]} if kind == "TLSRoute" else {})})


def service(name, namespace="shop", protocol="TCP", endpoints={80: ("192.0.2.10", 8080), 81: ("192.0.2.10", 8081)}):
    """Returns a Service as its zone stores it. `endpoints` has the address and the target port of each port."""
    ports = [
        {"name": port_name, "port": port, "protocol": protocol, "endpoints": [{"address": address, "port": target}]}
        for port_name, (port, (address, target)) in zip(("first", "second"), endpoints.items())
    ]
    return {"type": "BackendService", "name": f"{name}.{namespace}", "spec": {"ports": ports}}


def dataplane(name, **networking):
    return {"type": "Dataplane", "mesh": "default", "name": name, "networking": {"address": "192.0.2.10", **networking}}


def backend_documents(cell, number):
    name, layout = f"cell{number:03}-app", cell.layout
    if layout.is_kuma or layout.backend[1] == "MeshService":
        return [dataplane(name, inbound=[{"port": 8080, "tags": {"kuma.io/service": name, "kuma.io/protocol": "http" if layout.is_http else "tcp"}}])]
    return [service(name, protocol="UDP" if layout.protocol == "UDP" else "TCP")]


def documents(numbered, gateway="edge"):
    """Returns the gateway, routes and policies of the cells of one batch, each of which has a number below 1000."""
    listeners, others, shared = [], [], {}
    for number, cell in numbered.items():
        name, layout = f"cell{number:03}", cell.layout
        own, parent, filters = listener(layout, name, FIRST_PORT + number), layout.target("listener", name, gateway), []
        if layout.has_listener_set:
            others.append(kubernetes(GATEWAY_API, "ListenerSet", name, spec={"parentRef": {"name": gateway}, "listeners": [own]}))
        else:
            listeners.append(own)
        for each in cell.policies:
            text = each.spec.replace('"$bypassPort"', str(FIRST_BYPASS_PORT + number))
            spec = json.loads(string.Template(text).substitute(route=f"{name}-rival" if cell.has_rival else f"{name}-main", routeKind=layout.route_kind))
            targets = [] if each.place == "filter" else [layout.target(each.place, name, gateway)]
            document = policy(each.kind, f"{gateway if each.place == 'gateway' else name}-{each.name}", *targets, **spec)
            if each.kind == "BackendTLSPolicy":
                document["apiVersion"] = GATEWAY_API
            if each.place == "filter":
                filters.append({"type": "ExtensionRef", "extensionRef": {"group": "torii.io", "kind": each.kind, "name": document["metadata"]["name"]}})
            shared[each.kind, document["metadata"]["name"]] = document
        has_other_rules, backend = cell.has_other_rules and layout.is_http, f"{name}-app"
        others.append(route(layout, f"{name}-main", parent, backend, ["/admin", "/reports"] if has_other_rules else ["/"], filters))
        if has_other_rules:
            others.append(route(layout, f"{name}-other", parent, backend, ["/"]))
        if cell.has_rival:
            rival = route(layout, f"{name}-rival", parent, backend, ["/", "/unrelated"])
            rival["spec"]["rules"][0]["matches"] = [RIVAL_MATCHES[layout.route_kind]]
            others.append(rival)
        if cell.has_bypass:
            plain = dataclasses.replace(layout, has_listener_set=False)
            listeners.append(listener(plain, f"{name}-bypass", FIRST_BYPASS_PORT + number))
            others.append(route(plain, f"{name}-bypass", plain.target("listener", f"{name}-bypass", gateway), backend, ["/"]))
    if layout.is_kuma:
        head = {"type": "MeshGateway", "mesh": "default", "name": gateway, "selectors": [{"match": {"kuma.io/service": gateway}}], "conf": {"listeners": listeners}}
    else:
        spec = {"listeners": [listener(Layout(), "own", 443), *listeners], "allowedListeners": {"namespaces": {"from": "Same"}}}
        head = kubernetes(GATEWAY_API, "Gateway", gateway, spec={"gatewayClassName": "torii-global", **spec})
    return [head, *others, *shared.values()]


def grant():
    """Lets the policies refer to the Services and ConfigMaps of the namespace `other`."""
    sources = [("torii.io", "AuthenticationPolicy"), ("torii.io", "AuthorizationPolicy"), (GATEWAY_API.split("/")[0], "BackendTLSPolicy")]
    spec = {"from": [{"group": group, "kind": kind, "namespace": "shop"} for group, kind in sources], "to": [{"group": "", "kind": kind} for kind in ("Service", "ConfigMap")]}
    return in_other_namespace(kubernetes(GATEWAY_API, "ReferenceGrant", "policies", spec=spec))


def in_other_namespace(document):
    return document | {"metadata": document["metadata"] | {"namespace": "other"}}


@functools.cache
def referenced_documents():
    """Returns the Secrets and ConfigMaps that the listeners and fields.yaml name."""
    DIR.mkdir(parents=True, exist_ok=True)
    authorities = {name: Certificate.create(f"cells-{name}") for name in ("ca", "other-ca")}
    key_sets = [json.dumps({"keys": [JWK.generate(kty="EC", crv="P-256", kid=name).export_public(as_dict=True)]}) for name in "xyz"]
    return [
        *certificate_secrets("cells", Certificate.create("cells", HOST, ca=authorities["ca"])),
        *(ca_bundle(name, certificate) for name, certificate in authorities.items()),
        in_other_namespace(ca_bundle("ca", authorities["other-ca"])),
        grant(),
        secret("keys", shop="shop-key"),
        secret("more-keys", shop="shop-key", blog="blog-key"),
        secret("users", first=f"jo:{PASSWORD_HASH}", second=f"kim:{PASSWORD_HASH}"),
        secret("more-users", first=f"lou:{PASSWORD_HASH}"),
        secret("login", first="one", second="two"),
        secret("other-login", first="three"),
        secret("signing", first=key_sets[0], second=key_sets[1]),
        secret("more-signing", first=key_sets[2]),
        kubernetes("v1", "ConfigMap", "pages", data={"first": "one", "second": "two"}),
        kubernetes("v1", "ConfigMap", "more-pages", data={"first": "three"}),
    ]


def run_offline(numbered, *arguments):
    is_kuma = next(iter(numbered.values())).layout.is_kuma
    proxy = [dataplane("proxy", gateway={"type": "BUILTIN", "tags": {"kuma.io/service": "edge"}})] * is_kuma
    backends = [document for number, cell in numbered.items() for document in backend_documents(cell, number)]
    helpers = [service("helper"), service("helper", "other", endpoints={80: ("192.0.2.11", 8080)})]
    everything = [*referenced_documents(), *helpers, *proxy, *backends, *documents(numbered)]
    command = [os.environ["TORII_BINARY"], *arguments, "-f", "-", "--zone=east", "--proxy=proxy" if is_kuma else "--gateway=shop/edge"]
    result = subprocess.run(command, input="\n---\n".join(map(json.dumps, everything)), capture_output=True, text=True)
    return result


def translate(numbered):
    result = run_offline(numbered, "translate", "--show-secrets", "-o=json")
    assert result.returncode in (0, 1), result.stderr
    return result


def explain(cell):
    """Returns what `torii explain` prints for a request to the first rule of a cell."""
    result = run_offline({0: cell}, "explain", f"{cell.layout.protocol.lower()}://{HOST}:{FIRST_PORT}/admin")
    assert result.stdout, result.stderr
    return result.stdout


def strings(value):
    if isinstance(value, str):
        yield value
    elif isinstance(value, (dict, list)):
        for item in value.values() if isinstance(value, dict) else value:
            yield from strings(item)


def numbers_in(text):
    text = DIGEST.sub("", text)
    return {int(by_name or by_port) for by_name, by_port in CELL_NAME.findall(text)}


def anonymous(text):
    return CELL_NAME.sub("cell", DIGEST.sub("digest", text))


def by_name(output):
    """Returns the resources of all types that have each name."""
    configuration = collections.defaultdict(list)
    for section in output.values():
        for name, resource in section.items():
            configuration[name].append(resource)
    return configuration


def resources_of(configuration, number):
    """Returns the resources that are named after a cell, and all that they refer to."""
    pending, found = [name for name in configuration if number in numbers_in(name)], set()
    while pending:
        if (name := pending.pop()) not in found:
            found.add(name)
            pending += [text for text in strings(configuration[name]) if text in configuration]
    return [resource for name in found for resource in configuration[name]]


def remove_unused_defaults(resources):
    """Removes the filter settings of a virtual host that all of the cell's routes replace. Only a 404 would get them."""
    for host in (host for resource in resources for host in resource.get("virtualHosts", ())):
        replaced = [set(each.get("typedPerFilterConfig", ())) for each in host.get("routes", ()) if numbers_in(each.get("name", ""))]
        defaults = host.get("typedPerFilterConfig", {})
        host["typedPerFilterConfig"] = {name: value for name, value in defaults.items() if not (replaced and all(name in each for each in replaced))}


def digest(resources):
    return hashlib.sha256("".join(sorted(anonymous(json.dumps(resource)) for resource in resources)).encode()).hexdigest()


def render_batch(cells):
    numbered = dict(enumerate(cells))
    while numbered:
        result = translate(numbered)
        lines = [(numbers_in(line.partition(", line ")[2] or line), line.strip()) for line in result.stderr.splitlines() if not line.endswith(":")]
        if result.returncode == 0:
            break
        refusals = [(numbers, line) for numbers, line in lines if re.search(r"(Policy|Filter|Route) (cell\d+|edge)-", line) and not line.startswith("warning")]
        assert refusals, result.stderr
        for number in list(numbered):
            if own := [anonymous(line) for numbers, line in refusals if number in numbers or not numbers]:
                yield numbered.pop(number), Result(None, tuple(own))
    configuration = by_name(json.loads(result.stdout or "{}"))
    for number, cell in numbered.items():
        resources = sum(configuration.values(), []) if cell.is_alone else resources_of(configuration, number)
        if not cell.has_other_rules:
            remove_unused_defaults(resources)
        yield cell, Result(digest(resources), tuple(anonymous(line) for numbers, line in lines if number in numbers or not numbers))


rendered = {}


def batches(cells):
    """Yields lists of cells that can share a gateway."""
    alike = collections.defaultdict(list)
    for cell in dict.fromkeys(cells):
        alike[cell.batch()].append(cell)
    for batch in alike.values():
        size = CELLS_PER_RUN // (1 + any(cell.has_bypass for cell in batch))
        yield from (batch[start : start + size] for start in range(0, len(batch), size))


def render(cells):
    """Returns the results of all cells so far, including these."""
    for batch in batches(cell for cell in cells if cell not in rendered):
        rendered.update(render_batch(batch))
    return rendered
