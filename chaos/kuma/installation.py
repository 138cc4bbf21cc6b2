"""Derives an installation of Kuma from a seed: its settings, resources and proxies, and the answers to expect from it."""

import dataclasses
import random

import yaml

SERVICE = "kuma.io/service"
# The first has no global control plane.
TOPOLOGIES = (("default",), ("east", "west"), ("east",), ("east", "west"))
NETWORKS = {"default": "10.1.0", "east": "10.1.0", "west": "10.2.0"}
SUPPORTED = ("provided-ca", "legacy", "egress", "cross-mesh", "address-patch", "path-patch", "gateway-template", "settings", "vips")
# Each has a pattern for the rows in which the check must name it. Any other row is a false block.
UNSUPPORTED = {
    "sidecar-template": r"pathWithEscapedSlashesAction",
    "dns-domain": r"dnsServer\.domain|hostname \S+\.corp ",
    "unverified-tls": r"archive.*commonTlsContext",
}
TOKEN_FORMS = ("name", "service", "all-tags", "workload", "mesh")
APPLICATIONS = {"web": 7101, "orders": 7102, "billing": 7103, "db": 7104, "mail": 7105, "archive": 7106}
CERTIFICATE_SECONDS = 60
GATEWAY = "10.1.0.20"
DENIED_ADDRESS = "10.9.0.66"

CONNECTION_MANAGER = "envoy.filters.network.http_connection_manager"


def envoy_filter(name, message, **fields):
    return yaml.safe_dump({"name": name, "typedConfig": {"@type": f"type.googleapis.com/envoy.extensions.filters.{message}", **fields}})


STRICT_PATHS = {
    "match": {"name": CONNECTION_MANAGER, "origin": "inbound"},
    "value": envoy_filter(
        CONNECTION_MANAGER, "network.http_connection_manager.v3.HttpConnectionManager", pathWithEscapedSlashesAction="REJECT_REQUEST"
    ),
}
LOGIN = """function envoy_on_request(handle)
  if handle:headers():get(':path') == '/orders/private' then handle:respond({[':status'] = '401'}, 'log in') end
end"""


def selectors(*services):
    return [{"match": {SERVICE: service}} for service in services]


def subset(service):
    return {"kind": "MeshSubset", "tags": {SERVICE: service}}


@dataclasses.dataclass
class Proxy:
    zone: str
    document: dict
    # The body of the request for its token.
    claims: dict


@dataclasses.dataclass
class Request:
    address: str
    port: int
    path: str
    # What Kuma answers.
    status: int
    source: str = "10.9.0.1"


class Installation:
    """The clients `edge` and `web` are in the first zone, and the services that they call are in the last."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.zones = TOPOLOGIES[seed % len(TOPOLOGIES)]
        self.has_global = self.zones != TOPOLOGIES[0]
        self.features = {feature for feature in SUPPORTED if self.random.random() < (0.2 if feature == "vips" else 0.5)}
        # Every third installation has one unsupported feature. The request that shows it has the same name.
        self.unsupported = None
        if seed % 3 == 0:
            # Only a takeover keeps VIPs.
            choices = [feature for feature in UNSUPPORTED if self.has_global or feature != "dns-domain"]
            self.unsupported = choices[seed // 3 % len(choices)]
        if self.unsupported == "sidecar-template":
            self.features.discard("path-patch")
        if not self.has_global:
            self.features.discard("vips")
        self.token_forms = self.random.sample(TOKEN_FORMS, len(TOKEN_FORMS))
        self.meshes, self.resources, self.proxies, self.outbounds = [], [], [], []
        self.settings, self.requests, self.hostnames = {}, {}, {}

        self.add_mesh("default", "provided-ca" in self.features)
        self.add_services()
        self.add_permissions()
        self.add_modifications()
        self.add_settings()
        if "cross-mesh" in self.features:
            self.add_cross_mesh_gateway()
        self.add_sidecar(self.zones[0], "web", 21, ["web"], outbound=self.outbounds)
        if len(self.zones) > 1:
            self.add_zone_proxy("west", "ingress", 23, port=10001, advertisedAddress="10.2.0.23", advertisedPort=10001)
        if "egress" in self.features:
            self.add_zone_proxy(self.zones[0], "egress", 24, port=10002)

    def __str__(self):
        unsupported = f"; unsupported: {self.unsupported}" if self.unsupported else ""
        return f"{'+'.join(self.zones)} with {', '.join(sorted(self.features)) or 'defaults'}{unsupported}"

    def add(self, kind, name, mesh="default", **fields):
        self.resources.append({"type": kind, "mesh": mesh, "name": name, **fields})

    def add_mesh(self, name, has_provided_ca=False):
        backend = {"name": "ca", "type": "builtin", "dpCert": {"rotation": {"expiration": f"{CERTIFICATE_SECONDS}s"}}}
        if has_provided_ca:
            backend |= {"type": "provided", "conf": {"cert": {"secret": "ca-crt"}, "key": {"secret": "ca-key"}}}
        mtls = {"enabledBackend": "ca", "backends": [backend]}
        self.meshes.append({"type": "Mesh", "name": name, "mtls": mtls, "routing": {"zoneEgress": "egress" in self.features}})

    def add_dataplane(self, zone, name, host, services, networking, mesh="default"):
        form = self.token_forms.pop()
        tags = {SERVICE: services}
        for inbound in networking.get("inbound", []):
            for key, value in inbound["tags"].items():
                tags[key] = sorted({*tags.get(key, []), value})
        claims = {
            "name": {"name": name},
            "service": {"tags": {SERVICE: services}},
            "all-tags": {"tags": tags},
            "workload": {"workload": name},
            "mesh": {},
        }
        document = {"type": "Dataplane", "mesh": mesh, "name": name, "networking": {"address": f"{NETWORKS[zone]}.{host}", **networking}}
        if form == "workload":
            document["labels"] = {"kuma.io/workload": name}
        self.proxies.append(Proxy(zone, document, {"mesh": mesh, **claims[form]}))

    def add_sidecar(self, zone, name, host, services, **networking):
        inbounds = []
        for service in services:
            tags = {SERVICE: service, "kuma.io/protocol": "tcp" if service == "db" else "http", "version": "v1"}
            inbounds.append({"port": APPLICATIONS[service] - 100, "servicePort": APPLICATIONS[service], "tags": tags})
        self.add_dataplane(zone, name, host, services, {"inbound": inbounds, **networking})

    def add_gateway(self, zone, name, host, mesh="default", **listener):
        self.add_dataplane(zone, name, host, [name], {"gateway": {"type": "BUILTIN", "tags": {SERVICE: name}}}, mesh)
        self.add("MeshGateway", name, mesh, selectors=selectors(name), conf={"listeners": [{"port": 8080, "protocol": "HTTP", **listener}]})

    def add_zone_proxy(self, zone, role, host, **networking):
        document = {"type": f"Zone{role.title()}", "name": role, "networking": {"address": f"{NETWORKS[zone]}.{host}", **networking}}
        self.proxies.append(Proxy(zone, document, {"zone": zone, "scope": [role]}))

    def add_outbound(self, name, tags, status):
        port = 7200 + len(self.outbounds)
        self.outbounds.append({"port": port, "tags": tags})
        self.requests[name] = Request("127.0.0.1", port, "/", status, "127.0.0.1")

    def add_external_service(self, name, **networking):
        tags = {SERVICE: name, "kuma.io/protocol": "http"}
        self.add("ExternalService", name, tags=tags, networking={"address": f"10.9.0.2:{APPLICATIONS[name]}", **networking})
        # Without an egress, Kuma does not apply MeshTrafficPermissions to ExternalServices.
        self.add("TrafficPermission", name, sources=selectors("*"), destinations=selectors(name))

    def add_services(self):
        self.add_gateway(self.zones[0], "edge", 20)
        self.add_sidecar(self.zones[-1], "orders", 22, ["orders", "billing", "db"])
        self.add_external_service("mail")
        # A TrafficPermission denies by closing the connection.
        denied = 503 if "legacy" in self.features else 403
        routed = {"orders": 200, "billing": denied, "mail": 200}
        for service, status in {**routed, "other": 404}.items():
            self.requests[f"edge to {service}"] = Request(GATEWAY, 8080, f"/{service}/1", status)
        for service in ("orders", "billing", "db", "mail"):
            self.add_outbound(f"web to {service}", {SERVICE: service}, 200)
        if self.unsupported == "unverified-tls":
            self.add_external_service("archive", tls={"enabled": True, "serverName": "archive.test"})
            self.add_outbound("unverified-tls", {SERVICE: "archive"}, 200)

        if "legacy" in self.features:
            rules = [
                {"matches": [{"path": {"match": "PREFIX", "value": f"/{name}"}}], "backends": [{"destination": {SERVICE: name}}]}
                for name in routed
            ]
            self.add("MeshGatewayRoute", "edge", selectors=selectors("edge"), conf={"http": {"rules": rules}})
            self.add("TrafficRoute", "all", sources=selectors("*"), destinations=selectors("*"), conf={"destination": {SERVICE: "*"}})
        else:
            rules = [
                {
                    "matches": [{"path": {"type": "PathPrefix", "value": f"/{name}"}}],
                    "default": {"backendRefs": [{"kind": "MeshService", "name": name}]},
                }
                for name in routed
            ]
            to = [{"targetRef": {"kind": "Mesh"}, "rules": rules}]
            self.add("MeshHTTPRoute", "edge", spec={"targetRef": {"kind": "MeshGateway", "name": "edge"}, "to": to})

    def add_permissions(self):
        """Allows everything, except that only `web` may call `billing`."""
        if "legacy" in self.features:
            self.add("TrafficPermission", "all", sources=selectors("*"), destinations=selectors("*"))
            self.add("TrafficPermission", "billing", sources=selectors("web"), destinations=selectors("billing"))
            return
        mesh = {"kind": "Mesh"}
        self.add("MeshTrafficPermission", "all", spec={"targetRef": mesh, "from": [{"targetRef": mesh, "default": {"action": "Allow"}}]})
        only_web = [{"targetRef": mesh, "default": {"action": "Deny"}}, {"targetRef": subset("web"), "default": {"action": "Allow"}}]
        self.add("MeshTrafficPermission", "billing", spec={"targetRef": subset("billing"), "from": only_web})

    def add_patch(self, name, target, **modification):
        self.add("MeshProxyPatch", name, spec={"targetRef": target, "default": {"appendModifications": [modification]}})

    def add_template(self, service, profile, **modification):
        self.add("ProxyTemplate", service, selectors=selectors(service), conf={"imports": [profile], "modifications": [modification]})

    def add_modifications(self):
        escaped_slash = dataclasses.replace(self.requests["web to orders"], path="/a%2Fb", status=400)
        if "path-patch" in self.features:
            self.add_patch("paths", subset("orders"), networkFilter={"operation": "Patch", **STRICT_PATHS})
            self.requests["path-patch"] = escaped_slash
        if self.unsupported == "sidecar-template":
            self.add_template("orders", "default-proxy", networkFilter={"operation": "patch", **STRICT_PATHS})
            self.requests["sidecar-template"] = escaped_slash
        if "address-patch" in self.features:
            policy = {"permissions": [{"any": True}], "principals": [{"remoteIp": {"addressPrefix": DENIED_ADDRESS, "prefixLen": 32}}]}
            value = envoy_filter("envoy.filters.http.rbac", "http.rbac.v3.RBAC", rules={"action": "DENY", "policies": {"list": policy}})
            self.add_patch("addresses", {"kind": "Mesh", "proxyTypes": ["Gateway"]}, httpFilter={"operation": "AddFirst", "value": value})
            self.requests["address-patch"] = Request(GATEWAY, 8080, "/orders/1", 403, DENIED_ADDRESS)
        if "gateway-template" in self.features:
            value = envoy_filter("envoy.filters.http.lua", "http.lua.v3.Lua", defaultSourceCode={"inlineString": LOGIN})
            self.add_template("edge", "gateway-proxy", httpFilter={"operation": "addFirst", "value": value})
            self.requests["gateway-template"] = Request(GATEWAY, 8080, "/orders/private", 401)

    def add_settings(self):
        if "settings" in self.features:
            self.settings |= {
                "KUMA_API_SERVER_GUI_ENABLED": "false",
                "KUMA_STORE_CACHE_EXPIRATION_TIME": "2s",
                "KUMA_XDS_SERVER_DATAPLANE_CONFIGURATION_REFRESH_INTERVAL": "2s",
            }
        if self.unsupported == "dns-domain":
            self.settings["KUMA_DNS_SERVER_DOMAIN"] = "corp"
            self.hostnames["dns-domain"] = "orders.corp"
        elif "vips" in self.features:
            self.hostnames["vips"] = "orders.mesh"
        if self.hostnames:
            # Nothing is redirected to this sidecar. Only its DNS proxy is asked.
            ports = {"redirectPortInbound": 15006, "redirectPortOutbound": 15001, "ipFamilyMode": "IPv4"}
            self.add_sidecar("east", "resolver", 26, ["web"], transparentProxying=ports)

    def add_cross_mesh_gateway(self):
        self.add_mesh("partners")
        self.add_gateway(self.zones[-1], "portal", 25, "partners", crossMesh=True)
        # A redirect needs no further proxy.
        redirect = {"scheme": "https", "hostname": "partners.test", "port": 8443, "statusCode": 302}
        rule = {"matches": [{"path": {"match": "PREFIX", "value": "/"}}], "filters": [{"redirect": redirect}]}
        self.add("MeshGatewayRoute", "portal", "partners", selectors=selectors("portal"), conf={"http": {"rules": [rule]}})
        self.add_outbound("cross-mesh", {SERVICE: "portal", "kuma.io/mesh": "partners"}, 302)
