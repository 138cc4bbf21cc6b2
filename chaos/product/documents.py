"""Turns the model into the documents of a route API."""

import base64

from chaos.local.resources import GATEWAY_API, certificate_secrets
from chaos.product import backends, credentials
from chaos.product.model import PATHS, PLATFORM, TEAMS, ZONES, hostname, other, plain_services, route_name, service_name

VERSION_LABEL = "example.com/version"
TCP_PORT, VAULT_PORT = 9000, 8080
LISTENER_SET_TEAM = "blog"
MESH_GATEWAY_TAGS = {"kuma.io/service": "edge"}
GATEWAY_TAGS = {"torii.io/gateway": "platform/edge", "kuma.io/service": "edge_platform_gateway"}
REGEX_SUFFIXES = {"regex": "(/.*)?", "shadowed-regex": "(/.*)?", "invalid-regex": "(?!/login).*", "rejected-regex": r"(/\p{Garay})?"}
# The kinds of policy that refuse no user.
POLICIES = {
    "BodyLimitPolicy": {"maxRequestSize": "1Mi"},
    "RateLimitPolicy": {"requests": 10_000, "interval": "1s", "key": [{"clientAddress": True}]},
    "CompressionPolicy": {"encodings": ["gzip", "br"]},
    "CORSPolicy": {"allowOrigins": ["https://app.example.com"]},
    "ErrorPagePolicy": {"pages": [{"statuses": [401, 403, 503], "body": {"inline": "Sorry"}}]},
    "HTTPRouteFilter": {"pathRewrite": {"pattern": "^/(.*)$", "substitution": r"/v2/\1"}},
    "SessionPersistencePolicy": {"sessionName": "backend"},
    "BackendTrafficPolicy": {"timeouts": {"connect": "3s"}},
}
CDN_SETTINGS = {"trustedSources": [backends.CDN_ADDRESS], "header": backends.CDN_HEADER}
GENERATED = {"origin": "gateway"}
PATCH_VALUES = {"valid": "includeRequestAttemptCount: true", "rejected": "rateLimits: [{actions: []}]"}
TEMPLATE_MODIFICATIONS = {
    "remove-listeners": [{"listener": {"operation": "remove", "match": GENERATED}}],
    "move-listeners": [{"listener": {"operation": "patch", "match": GENERATED, "value": "address: {socketAddress: {portValue: 9999}}"}}],
    "remove-hosts": [{"virtualHost": {"operation": "remove", "match": GENERATED}}],
    "remove-clusters": [{"cluster": {"operation": "remove", "match": GENERATED}}],
    "remove-filters": [{"networkFilter": {"operation": "remove", "match": GENERATED}}],
    "sidecar-profile": [],
}
STRATEGIES = {
    "everywhere": [{"zones": ["*"], "replicas": 1, "bake": "6s"}],
    **{zone: [{"zones": [zone], "replicas": 1, "bake": "25s"}] for zone in ZONES},
}


def kuma(kind, name, **fields):
    return {"type": kind, "mesh": "default", "name": name, **fields}


def with_version(document, version):
    document.get("metadata", document)["labels"] = {VERSION_LABEL: str(version)}
    return document


def version_of(documents):
    labels = [document.get("metadata", document).get("labels", {}) for document in documents]
    return next(int(own[VERSION_LABEL]) for own in labels if VERSION_LABEL in own)


def kind_of(document):
    """Returns the kind under which Torii stores a document."""
    if document.get("kind") == "Secret":
        return "TLSSecret" if "type" in document else "OpaqueSecret"
    return document.get("kind") or document["type"]


class Documents:
    def __init__(self, api, options):
        self.api, self.options, self.is_kuma = api, options, api != "HTTPRoute"
        self.proxy_tags = MESH_GATEWAY_TAGS if self.is_kuma else GATEWAY_TAGS
        self.gateway_kind = "MeshGateway" if self.is_kuma else "Gateway"

    def key(self, owner, route="home", suffix=0):
        """Returns the kind, mesh and name of a route in the REST API, or those of the platform's gateway."""
        kind, name = (self.gateway_kind, "edge") if owner == PLATFORM else (self.api, route_name(owner, route, suffix))
        return (kind, "default", name) if self.is_kuma else (kind, "", f"{name}.{owner}")

    def object(self, owner, version, kind, name, **fields):
        return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": owner}, **fields}

    def accepts(self, kind):
        """The backends of Kuma's routes have Kuma's policies."""
        return kind != "BackendTrafficPolicy" or not self.is_kuma

    def policy(self, owner, kind, name, target, spec):
        reference = {"kind": self.gateway_kind if owner == PLATFORM else self.api, "name": target}
        return self.object(owner, "torii.io/v1alpha1", kind, name, spec={"targetRefs": [reference], **spec})

    def secret(self, owner, name, **entries):
        document = self.object(owner, "v1", "Secret", f"{owner}-{name}", stringData=entries)
        document["metadata"]["labels"] = {"torii.io/policy-data": "true"}
        return document

    def service_tag(self, service):
        return f"{service}_{service.split('-')[0]}_svc_80"

    def backend(self, service):
        if self.is_kuma or service in (backends.STOCK, backends.PARTNER):
            return {"group": "kuma.io", "kind": "MeshService", "name": self.service_tag(service)}
        return {"name": service, "port": 80}

    def key_server(self, owner):
        """A deployment with Kuma's routes has no Services."""
        if self.is_kuma:
            return {"group": "torii.io", "kind": "Host", "name": backends.ADDRESSES["shop-authz", "east"], "port": backends.PORT}
        return self.backend(f"{owner}-authz")

    def of(self, owner, config, version):
        """Returns all documents of an owner. Secrets and policies come before their targets."""
        return self.of_platform(config, version) if owner == PLATFORM else self.of_team(owner, config, version)

    def login_secrets(self, owner):
        return [
            self.secret(owner, "passwords", users=f"jo:{credentials.PASSWORD_HASH}"),
            self.secret(owner, "issuer", keys=credentials.key_set()),
            self.secret(owner, "login", secret=credentials.api_key(owner, "login")),
        ]

    def of_team(self, team, config, version):
        keys = self.secret(team, "keys", user=credentials.api_key(team, "user"), partner=credentials.api_key(team, config.key))
        documents = [keys, *self.login_secrets(team)]
        for kind, name in config.policies.items():
            if not config.routes[name].is_removed and self.accepts(kind):
                documents.append(self.policy(team, kind, team, route_name(team, name, config.routes[name].suffix), POLICIES[kind]))
        for name, route in config.routes.items():
            if restriction := route.restriction:
                kind, spec = self.restriction(team, restriction.method)
                target = route_name(team, name, "typo" if restriction.is_misspelled else restriction.target)
                documents.append(self.policy(team, kind, f"{team}-{name}", target, spec))
            if not route.is_removed:
                service = service_name(team, name, route.service)
                arguments = (team, route_name(team, name, route.suffix), [self.route_hostname(team)], PATHS[name], route.match, service)
                documents.append(with_version(self.route(*arguments, version), version) if name == "home" else self.route(*arguments))
        for group in range(4 if config.has_many_hosts else 0):
            hostnames = [f"host-{group}-{number}.{team}.example.com" for number in range(15)]
            # A healthy hostname serves `/`. A prefix would take protected paths away from the routes for a wildcard hostname.
            documents.append(self.route(team, f"{team}-hosts-{group}", hostnames, "/", "exact", service_name(team, "main", "first")))
        return documents

    def route_hostname(self, team):
        return f"*.{team}.example.com" if "wildcards" in self.options else hostname(team)

    def restriction(self, owner, method):
        """Returns the kind and the spec of the policy."""
        issuer = {"issuer": credentials.ISSUER, "audiences": ["api"]}
        authentication = {
            "api-key": {"apiKey": {"secretRef": {"name": f"{owner}-keys"}}},
            "password": {"basic": {"secretRef": {"name": f"{owner}-passwords"}}},
            "jwt": {"jwt": {"providers": [{**issuer, "jwks": {"secretRef": {"name": f"{owner}-issuer"}}}]}},
            "missing-secret": {"apiKey": {"secretRef": {"name": "missing"}}},
            "dead-issuer": {"jwt": {"providers": [issuer]}},
            "login": {"oidc": {"issuer": credentials.ISSUER, "clientId": "gateway", "clientSecretRef": {"name": f"{owner}-login"}}},
        }
        for name, place in {"jwt-cookie": "cookie", "jwt-query": "query"}.items():
            provider = {**authentication["jwt"]["jwt"]["providers"][0], "audiences": [place]}
            authentication[name] = {"jwt": {"providers": [provider], "from": [{place: "token"}]}}
        jwks = {"url": f"http://id.{owner}.svc{backends.KEYS_PATH}", "backendRef": self.key_server(owner)}
        authentication |= {
            "jwt-service": {"jwt": {"providers": [{**issuer, "audiences": ["header"], "jwks": jwks}], "from": [{"header": "x-token"}]}},
            "token-or-key": {"anyOf": [authentication["jwt"], authentication["api-key"]]},
            "key-or-password": {"anyOf": [authentication["api-key"], authentication["password"]]},
            "office-or-password": {"anyOf": [{"sourceIPs": [backends.OFFICE_ADDRESS, "10.0.0.0/8"]}, authentication["password"]]},
            "broken-or-token": {"anyOf": [authentication["missing-secret"], authentication["jwt"]]},
        }
        authorization = {
            # No client has a private address, unless something on the way replaces its own.
            "addresses": {"sourceIPs": {"allow": [backends.OFFICE_ADDRESS, "10.0.0.0/8"]}},
            "external": {"external": {"backendRef": self.backend(f"{owner}-authz"), "timeout": "10s"}},
            "nobody": {"sourceIPs": {"deny": ["0.0.0.0/0", "::/0"]}},
            "missing-service": {"external": {"protocol": "GRPC", "backendRef": self.backend(f"{owner}-missing")}},
            "claims-without-token": {"allow": [{"claims": [{"claim": ["sub"], "anyOf": ["jo"]}]}]},
        }
        if method in authentication:
            return "AuthenticationPolicy", authentication[method]
        return "AuthorizationPolicy", authorization[method]

    def route(self, team, name, hostnames, path, match, service, version=None):
        value, tag = path + REGEX_SUFFIXES.get(match, ""), self.service_tag(service)
        headers = [] if version is None else [{"set": [{"name": "x-version", "value": str(version)}]}]
        if self.api == "MeshGatewayRoute":
            rule = {
                "matches": [{"path": {"match": {"prefix": "PREFIX", "exact": "EXACT"}.get(match, "REGEX"), "value": value}}],
                "filters": [{"responseHeader": header} for header in headers],
                "backends": [{"destination": {"kuma.io/service": tag}}],
            }
            selectors = [{"match": {**self.proxy_tags, "traffic": "web"}}]
            return kuma(self.api, name, selectors=selectors, conf={"http": {"hostnames": hostnames, "rules": [rule]}})
        matches = [{"path": {"type": {"prefix": "PathPrefix", "exact": "Exact"}.get(match, "RegularExpression"), "value": value}}]
        filters = [{"type": "ResponseHeaderModifier", "responseHeaderModifier": header} for header in headers]
        if self.api == "MeshHTTPRoute":
            rule = {"matches": matches, "default": {"filters": filters, "backendRefs": [{"kind": "MeshService", "name": tag}]}}
            to = [{"targetRef": {"kind": "Mesh"}, "hostnames": hostnames, "rules": [rule]}]
            return kuma(self.api, name, spec={"targetRef": {"kind": "MeshGateway", "name": "edge", "tags": {"traffic": "web"}}, "to": to})
        # Status sees a backend that hangs for only some requests if the route times out before its clients do.
        rule = {"matches": matches, "filters": filters, "backendRefs": [self.backend(service)], "timeouts": {"request": "15s"}}
        parents = [{"name": "edge", "namespace": PLATFORM}]
        if "listener-set" in self.options and hostnames == [hostname(LISTENER_SET_TEAM)]:
            parents.append({"kind": "ListenerSet", "name": LISTENER_SET_TEAM, "namespace": PLATFORM})
        spec = {"parentRefs": parents, "hostnames": hostnames, "rules": [rule]}
        return self.object(team, GATEWAY_API, self.api, name, spec=spec)

    def of_platform(self, config, version):
        secret_name = f"certificate-{config.secret_suffix}"
        documents = [self.secret(PLATFORM, "keys", **{team: credentials.api_key(team, "user") for team in TEAMS})]
        if config.certificate != "deleted":
            secret, kuma_secret = certificate_secrets(secret_name, credentials.certificate(config.certificate, config.certificate_number))
            secret["metadata"] = {"name": secret_name, "namespace": PLATFORM}
            documents.append(kuma_secret if self.is_kuma else secret)
        if config.restriction:
            kind, spec = self.restriction(PLATFORM, config.restriction)
            if config.exempt_route:
                namespace = {} if self.is_kuma else {"namespace": config.exempt_route.split("-")[0]}
                spec = {**spec, "exemptRoutes": [{"kind": self.api, "name": config.exempt_route, **namespace}]}
            documents.append(self.policy(PLATFORM, kind, "edge", "edge", spec))
        settings = {"headers": {"maxSize": config.max_header_size}} if config.max_header_size else {}
        if config.trusts_cdn:
            settings["clientAddress"] = CDN_SETTINGS
        if config.loads_on_demand and not self.is_kuma:
            settings["tls"] = {"certificateLoading": "OnDemand"}
        if settings:
            documents.append(self.policy(PLATFORM, "ClientTrafficPolicy", "edge", "edge", settings))
        if config.global_traffic:
            spec = {"health": {}}
            if config.global_traffic == "failover":
                spec["failover"] = {"zones": [{"from": [zone], "to": [other(ZONES, zone)]} for zone in ZONES]}
            documents.append(self.policy(PLATFORM, "GlobalTrafficPolicy", "edge", "edge", spec))
        if config.patch:
            documents.append(self.patch(config.patch))
        if config.denies_stock:
            sources, destinations = ([{"match": {"kuma.io/service": tag}}] for tag in ("nobody", self.service_tag(backends.STOCK)))
            documents.append(kuma("TrafficPermission", "stock", sources=sources, destinations=destinations))
        gateway = with_version(self.gateway(secret_name), version)
        sets = [self.move_to_listener_set(gateway)] if "listener-set" in self.options else []
        return [*documents, gateway, *sets, self.tcp_route()]

    def move_to_listener_set(self, gateway):
        """Takes one team's HTTPS listener out of the Gateway, and returns a ListenerSet that has it."""
        [listener] = [entry for entry in gateway["spec"]["listeners"] if entry["name"] == f"https-{LISTENER_SET_TEAM}"]
        gateway["spec"]["listeners"].remove(listener)
        gateway["spec"]["allowedListeners"] = {"namespaces": {"from": "Same"}}
        return self.object(PLATFORM, GATEWAY_API, "ListenerSet", LISTENER_SET_TEAM, spec={"parentRef": {"name": "edge"}, "listeners": [listener]})

    def patch(self, name):
        if name in PATCH_VALUES:
            modification = {"virtualHost": {"operation": "Patch", "match": GENERATED, "value": PATCH_VALUES[name]}}
            return kuma("MeshProxyPatch", "patch", spec={"default": {"appendModifications": [modification]}})
        conf = {"imports": ["default-proxy" if name == "sidecar-profile" else "gateway-proxy"], "modifications": TEMPLATE_MODIFICATIONS[name]}
        return kuma("ProxyTemplate", "patch", selectors=[{"match": self.proxy_tags}], conf=conf)

    def gateway(self, secret_name):
        tls = {"mode": "TERMINATE", "certificates": [{"secret": secret_name}]} if self.is_kuma else {"certificateRefs": [{"name": secret_name}]}
        listeners = {"tcp": {"protocol": "TCP", "port": TCP_PORT}, "vault": {"protocol": "HTTP", "port": VAULT_PORT, "hostname": "*.vault.example.com"}}
        for team in TEAMS:
            listeners[f"https-{team}"] = {"protocol": "HTTPS", "port": 443, "hostname": self.route_hostname(team), "tls": tls}
            if "wildcards" in self.options:
                listeners[f"http-{team}"] = {"protocol": "HTTP", "port": 80, "hostname": self.route_hostname(team)}
            else:
                listeners["http"] = {"protocol": "HTTP", "port": 80}
        if self.is_kuma:
            entries = [{**listener, "tags": {"traffic": "tcp" if name == "tcp" else "web", "listener": name}} for name, listener in listeners.items()]
            return kuma("MeshGateway", "edge", selectors=[{"match": self.proxy_tags}], conf={"listeners": entries})
        entries = [{**listener, "name": name, "allowedRoutes": {"namespaces": {"from": "All"}}} for name, listener in listeners.items()]
        spec = {"gatewayClassName": "torii" if "cluster" in self.options else "torii-global", "listeners": entries}
        return self.object(PLATFORM, GATEWAY_API, "Gateway", "edge", spec=spec)

    def vault_listener(self):
        return {"kind": self.gateway_kind, "name": "edge", **({"tags": {"listener": "vault"}} if self.is_kuma else {"sectionName": "vault"})}

    def tcp_route(self):
        tag = self.service_tag(backends.TCP_SERVICE)
        if self.api == "MeshGatewayRoute":
            conf = {"tcp": {"rules": [{"backends": [{"destination": {"kuma.io/service": tag}}]}]}}
            return kuma(self.api, "tcp", selectors=[{"match": {**self.proxy_tags, "traffic": "tcp"}}], conf=conf)
        if self.api == "MeshHTTPRoute":
            to = [{"targetRef": {"kind": "Mesh"}, "rules": [{"default": {"backendRefs": [{"kind": "MeshService", "name": tag}]}}]}]
            return kuma("MeshTCPRoute", "tcp", spec={"targetRef": {"kind": "MeshGateway", "name": "edge", "tags": {"traffic": "tcp"}}, "to": to})
        spec = {"parentRefs": [{"name": "edge", "sectionName": "tcp"}], "rules": [{"backendRefs": [self.backend(backends.TCP_SERVICE)]}]}
        return self.object(PLATFORM, GATEWAY_API, "TCPRoute", "tcp", spec=spec)

    def services(self):
        return [backends.TCP_SERVICE, backends.VAULT, *(name for team in TEAMS for name in plain_services(team))]

    def backend_service(self, service, zone, has_endpoint=True):
        endpoints = [{"address": backends.ADDRESSES[service, zone], "port": backends.PORT}] if has_endpoint else []
        name = f"{service}.{service.split('-')[0]}"
        return {"type": "BackendService", "name": name, "spec": {"ports": [{"port": 80, "endpoints": endpoints}]}}

    def external_service(self, service, **networking):
        tags = {"kuma.io/service": self.service_tag(service), "kuma.io/protocol": "tcp" if service == backends.TCP_SERVICE else "http"}
        return kuma("ExternalService", service, tags=tags, networking=networking)

    def binding(self, name, team):
        scope = {"namespaces": [team], "hostnames": [f"*.{team}.example.com"]}
        return {"type": "AccessRoleBinding", "name": name, "subjects": [{"type": "User", "name": name}], "roles": ["route-editor", "secret-editor"], "scope": scope}

    def base(self):
        """Returns what no step changes. Kuma's routes reach the applications of east as ExternalServices."""
        tls = {"enabled": True, "caCert": {"inline": base64.b64encode(credentials.ca().path.read_bytes()).decode()}}
        documents = [
            {"type": "AccessRole", "name": "secret-editor", "rules": [{"types": ["OpaqueSecret"], "access": ["READ", "CREATE", "UPDATE", "DELETE"]}]},
            *(self.binding(team, team) for team in TEAMS),
            self.external_service(backends.PARTNER, address=f"{credentials.PARTNER_HOSTNAME}:{backends.TLS_PORT}", tls=tls),
        ]
        for name, stages in STRATEGIES.items():
            documents.append({"type": "RolloutStrategy", "name": name, "spec": {"stages": stages, "baseline": "5s", "minRequests": 5}})
        for service in self.services() if self.is_kuma else []:
            documents.append(self.external_service(service, address=f"{backends.ADDRESSES[service, 'east']}:{backends.PORT}"))
        return documents
