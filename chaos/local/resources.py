"""Writes the same gateway, routes and policies in each route API."""

import base64
import re

import yaml

from chaos.harness import clients
from chaos.harness.clients import HOST
from chaos.harness.files import code_blocks
from chaos.local.deployment import PROXIES

APIS = ["HTTPRoute", "HTTPRoute-wildcard", "MeshGatewayRoute", "MeshHTTPRoute"]
GATEWAY_API = "gateway.networking.k8s.io/v1"
# The protocol, port and hostname of each listener.
LISTENERS = {"http": ("HTTP", 80, None), "https": ("HTTPS", 443, None)}


def kubernetes(version, kind, name, **fields):
    labels = {"labels": {"torii.io/policy-data": "true"}} if version == "v1" else {}
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": "shop", **labels}, **fields}


def policy(kind, name, *targets, **spec):
    return kubernetes("torii.io/v1alpha1", kind, name, spec={**({"targetRefs": targets} if targets else {}), **spec})


def secret(name, **entries):
    return kubernetes("v1", "Secret", name, stringData=entries)


def ca_bundle(name, certificate):
    return kubernetes("v1", "ConfigMap", name, data={"ca.crt": certificate.path.read_text()})


def certificate_secrets(name, certificate):
    """Returns a certificate as a Secret of Kubernetes and of Kuma."""
    chain, key = certificate.path.read_text(), certificate.key_path.read_text()
    return [
        kubernetes("v1", "Secret", name, type="kubernetes.io/tls", stringData={"tls.crt": chain, "tls.key": key}),
        {"type": "Secret", "mesh": "default", "name": name, "data": base64.b64encode((chain + key).encode()).decode()},
    ]


def from_guide(page, block, **replacements):
    """Returns the documents of the YAML block with the index `block` in a security guide."""
    text = code_blocks(f"docs/guides/security/{page}", "yaml")[block]
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, new)
    return list(yaml.safe_load_all(text))


def backend(service):
    return {"group": "kuma.io", "kind": "MeshService", "name": f"{service}_shop_svc_80"}


def confirmation(refusal):
    """Returns the flags that confirm what a refusal names. An older binary names nothing, and takes the flag alone."""
    return sorted(set(re.findall(r"--allow-unprotected=\S+?(?=\.?(?:\s|$))", refusal))) or ["--allow-unprotected"]


def run_confirmed(deployment, *arguments, **options):
    """Runs a command, and repeats it with a confirmation if it needs one. Returns its result, and any such refusal."""
    result = deployment.run(*arguments, **options)
    refusal = None
    # Skipped policies are refused before the routes are compared. The second refusal repeats what was confirmed.
    for _ in range(2):
        if result.returncode == 1 and "--allow-unprotected" in result.stderr:
            refusal = refusal or result.stderr
            result = deployment.run(*arguments, *confirmation(result.stderr), **options)
    return result, refusal


class Site:
    """The gateway of one of APIS. Its routes serve shop.example.com, or all hosts below example.com."""

    def __init__(self, deployment, api):
        self.deployment, self.kind, self.is_kuma = deployment, api.split("-")[0], api.startswith("Mesh")
        self.hostname = "*.example.com" if api.endswith("wildcard") else HOST
        self.proxy = "mesh" if self.is_kuma else "gateway"
        self.east, self.west = (f"127.0.0.{PROXIES[self.proxy][1] + index}" for index in range(2))
        self.selector = "--gateway=edge" if self.is_kuma else "--gateway=shop/edge"

    def gateway(self, listeners=LISTENERS, secrets=None):
        """`secrets` has the certificate of each HTTPS listener that does not use `wildcard`."""
        entries = []
        for name, (protocol, port, hostname) in listeners.items():
            entry = {"protocol": protocol, "port": port, **({"hostname": hostname} if hostname else {})}
            entry.update({"tags": {"listener": name}} if self.is_kuma else {"name": name})
            if protocol == "HTTPS":
                own = (secrets or {}).get(name, "wildcard")
                entry["tls"] = {"mode": "TERMINATE", "certificates": [{"secret": own}]} if self.is_kuma else {"certificateRefs": [{"name": own}]}
            entries.append(entry)
        if not self.is_kuma:
            return kubernetes(GATEWAY_API, "Gateway", "edge", spec={"gatewayClassName": "torii-global", "listeners": entries})
        selectors = [{"match": PROXIES["mesh"][0]}]
        return {"type": "MeshGateway", "mesh": "default", "name": "edge", "selectors": selectors, "conf": {"listeners": entries}}

    def route(self, name, path="/", services=("app",), hostnames=None, method=None, listener=None, redirect=False, filters=()):
        """Returns a route with one rule. It can `redirect` to HTTPS instead of forwarding. Only HTTPRoutes take `filters`."""
        hostnames, by_method = hostnames or [self.hostname], {"method": method} if method else {}
        services, tags = () if redirect else services, {"listener": listener} if listener else {}
        if self.kind == "MeshGatewayRoute":
            rule = {
                "matches": [{"path": {"match": "PREFIX", "value": path}, **by_method}],
                "backends": [{"destination": {"kuma.io/service": backend(own)["name"]}} for own in services],
                "filters": [{"redirect": {"scheme": "https", "hostname": HOST, "statusCode": 302}}] * redirect,
            }
            selectors, conf = [{"match": {**PROXIES["mesh"][0], **tags}}], {"http": {"hostnames": hostnames, "rules": [rule]}}
            return {"type": self.kind, "mesh": "default", "name": name, "selectors": selectors, "conf": conf}
        matches = [{"path": {"type": "PathPrefix", "value": path}, **by_method}]
        filters = [*filters, *[{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}] * redirect]
        if self.kind == "MeshHTTPRoute":
            backends = [{"kind": "MeshService", "name": backend(own)["name"]} for own in services]
            rules = [{"matches": matches, "default": {"filters": filters} if redirect else {"backendRefs": backends}}]
            to = [{"targetRef": {"kind": "Mesh"}, "hostnames": hostnames, "rules": rules}]
            spec = {"targetRef": {"kind": "MeshGateway", "name": "edge", **({"tags": tags} if tags else {})}, "to": to}
            return {"type": self.kind, "mesh": "default", "name": name, "spec": spec}
        parents = [{"name": "edge", **({"sectionName": listener} if listener else {})}]
        rules = [{"matches": matches, "filters": filters, "backendRefs": [backend(own) for own in services]}]
        return kubernetes(GATEWAY_API, self.kind, name, spec={"parentRefs": parents, "hostnames": hostnames, "rules": rules})

    def on_gateway(self, listener=None):
        if self.is_kuma:
            return {"kind": "MeshGateway", "name": "edge", **({"tags": {"listener": listener}} if listener else {})}
        return {"kind": "Gateway", "name": "edge", **({"sectionName": listener} if listener else {})}

    def on_route(self, name):
        return {"kind": self.kind, "name": name}

    def try_serve(self, *documents, gateway=None, flags=("--wait=60s",)):
        """Replaces everything that was applied before, in one revision. Returns the result of `torii apply`."""
        arguments = ["apply", "-f", "-", "--owner=test", "--prune", *flags]
        return run_confirmed(self.deployment, *arguments, documents=[gateway or self.gateway(), *documents])[0]

    def serve(self, *documents, **options):
        result = self.try_serve(*documents, **options)
        assert result.returncode == 0, result.stdout + result.stderr

    def get(self, *arguments, **options):
        return clients.request(self.east, *arguments, **options)

    def status(self, *arguments, **options):
        return self.get(*arguments, **options).status
