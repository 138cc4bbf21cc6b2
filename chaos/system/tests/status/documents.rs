//! Writes the model as resources.

use std::net::{Ipv4Addr, SocketAddr};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use torii_system_tests::route_api::selector;

use crate::certificates::Issued;
use crate::model::{
    App, Deployment, Gateway, HOSTNAME, Hostname, Patch, Protocol, Proxy, Route, RouteId, Service,
    Template,
};

/// The response header with the version of the route.
pub(crate) const VERSION_HEADER: &str = "x-route-version";
/// The mesh of [`Proxy::Unrelated`].
pub(crate) const UNRELATED_MESH: &str = "unrelated";

/// The names and addresses of one mesh.
#[derive(Clone, Copy)]
pub(crate) struct Names {
    /// Third octet of the addresses.
    pub(crate) net: u8,
    pub(crate) index: u8,
}

impl Names {
    pub(crate) fn mesh(self) -> String {
        format!("mesh-{}", self.index)
    }

    pub(crate) fn proxy(self, proxy: Proxy) -> String {
        format!("{proxy:?}-{}", self.index).to_lowercase()
    }

    /// Returns `MESH/NAME`.
    pub(crate) fn proxy_id(self, proxy: Proxy) -> String {
        format!("{}/{}", self.mesh_of(proxy), self.proxy(proxy))
    }

    fn mesh_of(self, proxy: Proxy) -> String {
        match proxy {
            Proxy::Unrelated => UNRELATED_MESH.to_owned(),
            _ => self.mesh(),
        }
    }

    /// Returns the address of a proxy, or of the ExternalServices.
    pub(crate) fn address(self, proxy: Option<Proxy>) -> Ipv4Addr {
        let offset = proxy.map_or(0, |proxy| proxy as u8 + 1);
        Ipv4Addr::new(127, 0, self.net, 30 + self.index * 6 + offset)
    }

    pub(crate) fn app_address(self, app: App) -> SocketAddr {
        (self.address(app.sidecar), 7000 + app.service as u16).into()
    }

    pub(crate) fn dataplane(self, proxy: Proxy) -> Value {
        let mut networking = json!({"address": self.address(Some(proxy))});
        let inbound = |service: Service| {
            let port = 7000 + service as u16;
            json!({"port": port + 100, "servicePort": port, "tags": service_tags(service)})
        };
        match proxy {
            Proxy::Gateway1 | Proxy::Gateway2 => {
                networking["gateway"] = json!({"type": "BUILTIN", "tags": proxy_tags(&[proxy])});
            }
            Proxy::Sidecar1 | Proxy::Sidecar2 => {
                let apps = App::ALL.iter().filter(|app| app.sidecar == Some(proxy));
                networking["inbound"] = apps.map(|app| inbound(app.service)).collect();
            }
            Proxy::Unrelated => networking["inbound"] = json!([inbound(Service::Web)]),
        }
        json!({"type": "Dataplane", "mesh": self.mesh_of(proxy), "name": self.proxy(proxy),
            "networking": networking})
    }

    /// Returns the resources that all scenarios of the mesh share.
    pub(crate) fn base(self) -> Vec<Value> {
        // The short timeout makes requests to a hanging backend fail soon.
        let timeout = json!({"type": "Timeout", "name": "short",
            "sources": selector("edge"), "destinations": selector("*"),
            "conf": {"connectTimeout": "2s", "http": {"requestTimeout": "2s"}}});
        let external = App::ALL.iter().filter(|app| app.sidecar.is_none());
        let external = external.map(|app| {
            json!({"type": "ExternalService", "name": app.service.name(),
                "tags": service_tags(app.service),
                "networking": {"address": self.app_address(*app)}})
        });
        self.with_mesh(false, external.chain([timeout]))
    }

    /// Returns the resources of a deployment, starting with the Mesh. `secrets` has an entry for
    /// each gateway.
    pub(crate) fn resources(self, state: &Deployment, secrets: &[Option<Issued>]) -> Vec<Value> {
        let secrets = secrets.iter().enumerate().filter_map(|(index, issued)| {
            let data = BASE64_STANDARD.encode(&issued.as_ref()?.pem);
            Some(json!({"type": "Secret", "name": gateway_name(index), "data": data}))
        });
        let gateways = (0..state.gateways.len()).map(|index| gateway(state, index));
        let routes = state
            .routes
            .iter()
            .map(|(id, spec)| route(&state.gateways[id.gateway], *id, spec));
        let permissions = state.permissions.iter().map(|(service, allowed)| {
            json!({"type": "TrafficPermission", "name": service.name(),
                "sources": selector(if *allowed { "edge" } else { "nobody" }),
                "destinations": selector(&service.name())})
        });
        let templates = state.template.map(|spec| template(state, spec));
        let all = secrets.chain(gateways).chain(routes).chain(permissions);
        self.with_mesh(state.mtls, all.chain(templates))
    }

    /// Returns the Mesh, followed by `resources` in that mesh.
    fn with_mesh(self, mtls: bool, resources: impl Iterator<Item = Value>) -> Vec<Value> {
        let mesh = json!({"type": "Mesh", "name": self.mesh(), "mtls": {
            "enabledBackend": if mtls { "ca" } else { "" },
            "backends": [{"name": "ca", "type": "builtin"}]}});
        let resources = resources.map(|mut resource| {
            resource["mesh"] = self.mesh().into();
            resource
        });
        [mesh].into_iter().chain(resources).collect()
    }
}

pub(crate) fn gateway_name(index: usize) -> String {
    format!("edge-{index}")
}

/// Returns the URL of a route's requests.
pub(crate) fn url(route: RouteId) -> String {
    let scheme = match route.protocol {
        Protocol::Https => "https",
        Protocol::Http | Protocol::Tcp => "http",
    };
    let (port, index) = (route.protocol.port(), route.index);
    format!("{scheme}://{HOSTNAME}:{port}/route-{index}")
}

fn service_tags(service: Service) -> Value {
    let protocol = if service.is_tcp() { "tcp" } else { "http" };
    json!({"kuma.io/service": service.name(), "kuma.io/protocol": protocol})
}

/// Returns the tags that these gateway proxies have in common.
fn proxy_tags(proxies: &[Proxy]) -> Value {
    match proxies {
        [proxy] => json!({"kuma.io/service": "edge", "instance": format!("{proxy:?}")}),
        _ => json!({"kuma.io/service": "edge"}),
    }
}

fn gateway(state: &Deployment, index: usize) -> Value {
    let (name, spec) = (gateway_name(index), &state.gateways[index]);
    let listeners = state.protocols(index).map(|protocol| {
        let mut listener = json!({"port": protocol.port(), "protocol": protocol.name(),
            "tags": {"listener": protocol.name()}});
        match (protocol, spec.hostname) {
            (Protocol::Tcp, _) | (_, Hostname::OnRoutes) => {}
            (_, Hostname::OnListeners) => listener["hostname"] = HOSTNAME.into(),
            (_, Hostname::WildcardOnListeners) => listener["hostname"] = "*.example.com".into(),
        }
        if protocol == Protocol::Https {
            listener["tls"] = json!({"mode": "TERMINATE", "certificates": [{"secret": name}]});
        }
        listener
    });
    json!({"type": "MeshGateway", "name": name, "selectors": [{"match": proxy_tags(&spec.proxies)}],
        "conf": {"listeners": listeners.collect::<Value>()}})
}

fn route(gateway: &Gateway, id: RouteId, spec: &Route) -> Value {
    let backends: Value = spec
        .backends
        .iter()
        .map(|service| json!({"weight": 1, "destination": {"kuma.io/service": service.name()}}))
        .collect();
    let conf = match id.protocol {
        Protocol::Tcp => json!({"tcp": {"rules": [{"backends": backends}]}}),
        Protocol::Http | Protocol::Https => {
            let hostnames = (gateway.hostname == Hostname::OnRoutes).then_some(HOSTNAME);
            let version = json!({"name": VERSION_HEADER, "value": spec.version.to_string()});
            json!({"http": {"hostnames": hostnames.as_slice(), "rules": [{
                "matches": [{"path": {"match": "PREFIX", "value": format!("/route-{}", id.index)}}],
                "filters": [{"responseHeader": {"set": [version]}}],
                "backends": backends}]}})
        }
    };
    let mut tags = proxy_tags(&gateway.proxies);
    tags["listener"] = id.protocol.name().into();
    let name = format!("route-{}-{:?}-{}", id.gateway, id.protocol, id.index).to_lowercase();
    json!({"type": "MeshGatewayRoute", "name": name, "selectors": [{"match": tags}], "conf": conf})
}

fn template(state: &Deployment, Template { patch, target }: Template) -> Value {
    let protocol = target.protocol;
    let gateway = gateway_name(target.gateway);
    let listener = json!({"name": format!("{gateway}:{}:{}", protocol.name(), protocol.port())});
    let generated = json!({"origin": "gateway"});
    let modifications = match patch {
        Patch::Harmless => json!([{"cluster": {"operation": "patch", "match": generated,
            "value": "perConnectionBufferLimitBytes: 65536"}}]),
        Patch::RemoveListener => json!([{"listener": {"operation": "remove", "match": listener}}]),
        Patch::MoveListener => json!([{"listener": {"operation": "patch", "match": listener,
            "value": "address: {socketAddress: {portValue: 9999}}"}}]),
        Patch::RemoveVirtualHosts => {
            json!([{"virtualHost": {"operation": "remove", "match": generated}}])
        }
        Patch::RemoveClusters => json!([{"cluster": {"operation": "remove", "match": generated}}]),
        Patch::RemoveNetworkFilters => {
            json!([{"networkFilter": {"operation": "remove", "match": generated}}])
        }
        Patch::SidecarProfileForAll => json!([]),
    };
    let (selectors, profile) = match patch {
        Patch::SidecarProfileForAll => (selector("*"), "default-proxy"),
        _ => {
            let tags = proxy_tags(&state.gateways[target.gateway].proxies);
            (json!([{"match": tags}]), "gateway-proxy")
        }
    };
    json!({"type": "ProxyTemplate", "name": "patch", "selectors": selectors,
        "conf": {"imports": [profile], "modifications": modifications}})
}
