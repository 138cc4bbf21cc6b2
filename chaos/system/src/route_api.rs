//! Writes the same gateway and route in each of the three route APIs, in the mesh `default`.

use std::net::Ipv4Addr;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

/// The namespace of the Gateway API objects.
pub const NAMESPACE: &str = "shop";
pub const HTTP_PORT: u16 = 8080;
pub const HTTPS_PORT: u16 = 8443;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::enum_variant_names, reason = "these are the names of kinds")]
pub enum RouteApi {
    MeshGatewayRoute,
    MeshHTTPRoute,
    HTTPRoute,
}

/// A route with one rule, on all listeners of a gateway.
pub struct RouteSpec<'a> {
    pub name: &'a str,
    pub gateway: &'a str,
    pub hostname: &'a str,
    pub prefix: &'a str,
    /// The name of an [`external_service`].
    pub backend: &'a str,
}

impl RouteApi {
    pub const ALL: [Self; 3] = [Self::MeshGatewayRoute, Self::MeshHTTPRoute, Self::HTTPRoute];

    /// Returns the Dataplane of a gateway's proxy. It has the name of the gateway.
    pub fn dataplane(self, name: &str, address: Ipv4Addr) -> Value {
        let tags = match self {
            Self::HTTPRoute => json!({"kuma.io/service": format!("{name}_{NAMESPACE}_gateway"),
                "torii.io/gateway": format!("{NAMESPACE}/{name}")}),
            _ => json!({"kuma.io/service": name}),
        };
        json!({"type": "Dataplane", "mesh": "default", "name": name,
            "networking": {"address": address, "gateway": {"type": "BUILTIN", "tags": tags}}})
    }

    /// Returns a gateway. Its HTTPS listener uses the [`Self::secret`] of the same name.
    pub fn gateway(self, name: &str, has_https: bool) -> Value {
        let count = 1 + usize::from(has_https);
        if self == Self::HTTPRoute {
            let listeners = [
                json!({"name": "http", "port": HTTP_PORT, "protocol": "HTTP"}),
                json!({"name": "https", "port": HTTPS_PORT, "protocol": "HTTPS",
                    "tls": {"certificateRefs": [{"name": name}]}}),
            ];
            let spec = json!({"gatewayClassName": "torii-global", "listeners": listeners[..count]});
            return api_object("Gateway", name, &spec);
        }
        let listeners = [
            json!({"port": HTTP_PORT, "protocol": "HTTP"}),
            json!({"port": HTTPS_PORT, "protocol": "HTTPS",
                "tls": {"mode": "TERMINATE", "certificates": [{"secret": name}]}}),
        ];
        json!({"type": "MeshGateway", "mesh": "default", "name": name,
            "selectors": selector(name), "conf": {"listeners": listeners[..count]}})
    }

    /// Returns a Secret. `pem` has a certificate chain, followed by its key.
    pub fn secret(self, name: &str, pem: &str) -> Value {
        if self == Self::HTTPRoute {
            let (chain, key) = pem.split_at(pem.rfind("-----BEGIN").unwrap());
            return json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
                "metadata": {"name": name, "namespace": NAMESPACE},
                "stringData": {"tls.crt": chain, "tls.key": key}});
        }
        let data = BASE64_STANDARD.encode(pem);
        json!({"type": "Secret", "mesh": "default", "name": name, "data": data})
    }

    pub fn route(self, route: &RouteSpec<'_>) -> Value {
        let RouteSpec {
            name,
            gateway,
            hostname,
            prefix,
            backend,
        } = *route;
        let matches = json!([{"path": {"type": "PathPrefix", "value": prefix}}]);
        match self {
            Self::MeshGatewayRoute => {
                let rule = json!({"matches": [{"path": {"match": "PREFIX", "value": prefix}}],
                    "backends": [{"destination": {"kuma.io/service": backend}}]});
                json!({"type": "MeshGatewayRoute", "mesh": "default", "name": name,
                    "selectors": selector(gateway),
                    "conf": {"http": {"hostnames": [hostname], "rules": [rule]}}})
            }
            Self::MeshHTTPRoute => {
                let rule = json!({"matches": matches,
                    "default": {"backendRefs": [{"kind": "MeshService", "name": backend}]}});
                json!({"type": "MeshHTTPRoute", "mesh": "default", "name": name, "spec": {
                    "targetRef": {"kind": "MeshGateway", "name": gateway},
                    "to": [{"targetRef": {"kind": "Mesh"}, "hostnames": [hostname], "rules": [rule]}]}})
            }
            Self::HTTPRoute => {
                let backend =
                    json!({"group": "kuma.io", "kind": "ExternalService", "name": backend});
                let spec = json!({"parentRefs": [{"name": gateway}], "hostnames": [hostname],
                    "rules": [{"matches": matches, "backendRefs": [backend]}]});
                api_object("HTTPRoute", name, &spec)
            }
        }
    }
}

/// Returns an HTTP backend at `HOST:PORT`.
pub fn external_service(name: &str, address: &str) -> Value {
    json!({"type": "ExternalService", "mesh": "default", "name": name,
        "tags": {"kuma.io/service": name, "kuma.io/protocol": "http"},
        "networking": {"address": address}})
}

/// Returns the selectors that match one service.
pub fn selector(service: &str) -> Value {
    json!([{"match": {"kuma.io/service": service}}])
}

fn api_object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind,
        "metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec})
}
