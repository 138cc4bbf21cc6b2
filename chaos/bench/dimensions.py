"""The things that users have many of, as documents.

Each function in DIMENSIONS returns the documents that add one more to those of `base`.
"""

import functools
import ipaddress

from chaos.local.resources import GATEWAY_API
from chaos.local.services import Certificate

NAMESPACE, BACKEND_PORT = "shop", 3000
BASE_HOST = "www.example.com"
GATEWAY = {"name": "edge", "namespace": NAMESPACE}
# The Gateway's ClientTrafficPolicy for each form of Envoy's configuration.
FORMS = {"default": None, "on-demand": {"tls": {"certificateLoading": "OnDemand"}}}


def hostname(index):
    return f"d{index:06}.example.com"


def backend_address(index):
    return str(ipaddress.ip_address("127.1.0.1") + index)


@functools.cache
def authority():
    return Certificate.create("ca")


@functools.cache
def certificate(host, version=0):
    return Certificate.create(f"{host}-{version}", host, ca=authority())


def pem_pair(host, version=0):
    created = certificate(host, version)
    return created.path.read_text(), created.key_path.read_text()


def document(kind, name, namespace=NAMESPACE, version=GATEWAY_API, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def secret(name, host, namespace=NAMESPACE, version=0):
    chain, key = pem_pair(host, version)
    return document("Secret", name, namespace, "v1", type="kubernetes.io/tls", stringData={"tls.crt": chain, "tls.key": key})


def https_listener(host, secret_name):
    return {"name": "https", "protocol": "HTTPS", "port": 443, "hostname": host, "tls": {"certificateRefs": [{"name": secret_name}]}}


def gateway(name):
    everyone = {"namespaces": {"from": "All"}}
    listeners = [https_listener(BASE_HOST, "wildcard"), {"name": "http", "protocol": "HTTP", "port": 80, "allowedRoutes": everyone}]
    return document("Gateway", name, spec={"gatewayClassName": "torii-global", "allowedListeners": everyone, "listeners": listeners})


def listener_set(index, secret_name, namespace=NAMESPACE):
    return document("ListenerSet", f"d{index}", namespace, spec={"parentRef": GATEWAY, "listeners": [https_listener(hostname(index), secret_name)]})


def host_backend(index):
    return {"group": "torii.io", "kind": "Host", "name": backend_address(index), "port": BACKEND_PORT}


def route(name, host=BASE_HOST, path="/", backend=host_backend(0), parent={**GATEWAY, "sectionName": "http"}, namespace=NAMESPACE):
    rule = {"matches": [{"path": {"value": path}}], "backendRefs": [backend]}
    return document("HTTPRoute", name, namespace, spec={"parentRefs": [parent], "hostnames": [host], "rules": [rule]})


def domain_route(index, backend, namespace=NAMESPACE):
    return route(f"d{index}", hostname(index), backend=backend, parent={"kind": "ListenerSet", "name": f"d{index}"}, namespace=namespace)


def restriction(index, namespace=NAMESPACE):
    spec = {"targetRefs": [{"kind": "HTTPRoute", "name": f"d{index}"}], "sourceIPs": {"deny": [backend_address(index)]}}
    return document("AuthorizationPolicy", f"d{index}", namespace, "torii.io/v1alpha1", spec=spec)


def endpoint(name, address):
    inbound = [{"port": BACKEND_PORT, "tags": {"kuma.io/service": "pool_shop_svc_80", "kuma.io/protocol": "http"}}]
    return {"type": "Dataplane", "mesh": "default", "name": name, "networking": {"address": address, "inbound": inbound}}


def base(form):
    """Returns a Gateway that serves BASE_HOST."""
    documents = [secret("wildcard", "*.example.com"), gateway(GATEWAY["name"]), route("www", parent=GATEWAY)]
    if FORMS[form]:
        spec = {"targetRefs": [{"kind": "Gateway", "name": GATEWAY["name"]}], **FORMS[form]}
        documents.append(document("ClientTrafficPolicy", "edge", version="torii.io/v1alpha1", spec=spec))
    return documents


def domain(index, namespace=NAMESPACE):
    name = f"d{index}"
    return [secret(name, hostname(index), namespace), listener_set(index, name, namespace), domain_route(index, host_backend(index), namespace)]


def listeners(index):
    return [listener_set(index, "wildcard"), domain_route(index, host_backend(0))]


def certificates(index):
    """Only a listener brings a certificate to Envoy."""
    return [secret(f"d{index}", hostname(index)), listener_set(index, f"d{index}")]


def hosts(index):
    return [route(f"d{index}", hostname(index))]


def backends(index):
    return [route(f"d{index}", path=f"/d{index}", backend=host_backend(index))]


def endpoints(index):
    documents = [endpoint(f"d{index}", backend_address(index))]
    if index == 0:
        documents.append(route("pool", path="/pool", backend={"group": "kuma.io", "kind": "MeshService", "name": "pool_shop_svc_80"}))
    return documents


def policies(index):
    return [route(f"d{index}", path=f"/d{index}"), restriction(index)]


def namespaces(index):
    return [route(f"d{index}", path=f"/d{index}", namespace=f"team-{index}")]


def gateways(index):
    """These get no proxies, because the first Gateway has their ports."""
    return [gateway(f"other-{index}"), route(f"other-{index}", hostname(index), parent={"name": f"other-{index}", "sectionName": "http"})]


def together(index):
    namespace = f"team-{index}"
    return [*domain(index, namespace), restriction(index, namespace), *endpoints(index), *gateways(index)]


DIMENSIONS = {
    **{grow.__name__: grow for grow in (listeners, certificates, hosts, backends, endpoints, policies, namespaces, gateways, together)},
    "domains": domain,
}
