//! Finds the hostnames whose traffic a route or listener can get, for roles that are limited to
//! certain hostnames. When in doubt, the answer is `*`.

use std::collections::BTreeSet;

use prost::Message as _;
use serde::Deserialize;
use torii_proto::kuma::mesh::v1alpha1 as kuma;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;

use crate::edge::ACMECertificate;
use crate::hostname::{covers, normalize};
use crate::json_kind::JsonKind as _;
use crate::kind::Kind as _;
use crate::kinds::{MeshGateway, MeshGatewayRoute, MeshHTTPRoute};
use crate::meta::{Resource, ResourceKey};
use crate::tags::{ANY, Tags};
use crate::targetref::{TargetKind, TargetRef};

/// Normalized hostnames, which may be `*` or start with `*.`.
pub type Hostnames = BTreeSet<String>;

type Finder = fn(&[u8]) -> Option<Vec<String>>;

/// Returns the function that reads the hostnames of a kind, if the kind serves any.
fn finder(kind: &str) -> Option<Finder> {
    Some(match kind {
        "HTTPRoute" | "GRPCRoute" | "TLSRoute" => of_route,
        "Gateway" | "ListenerSet" => of_listeners,
        "ACMECertificate" => of_certificate,
        "MeshGateway" => of_mesh_gateway,
        "MeshGatewayRoute" => of_mesh_gateway_route,
        "MeshHTTPRoute" => of_mesh_http_route,
        // These routes take a whole port, and a patch can change any virtual host.
        "TCPRoute" | "UDPRoute" | "MeshTCPRoute" | "MeshProxyPatch" | "ProxyTemplate" => |_| None,
        _ => return None,
    })
}

/// Returns whether resources of a kind serve hostnames.
pub fn applies_to(kind: &str) -> bool {
    finder(kind).is_some()
}

/// Returns the hostnames that a spec names, which is `*` if it names none. Returns nothing for a
/// kind that serves no hostnames.
pub fn declared(kind: &str, spec: &[u8]) -> Hostnames {
    let Some(find) = finder(kind) else {
        return Hostnames::new();
    };
    let names = find(spec)
        .filter(|names| !names.is_empty())
        .unwrap_or_else(|| vec![ANY.to_owned()]);
    names.iter().map(|name| normalize_or_any(name)).collect()
}

fn normalize_or_any(name: &str) -> String {
    normalize(name).unwrap_or_else(|| ANY.to_owned())
}

fn of_route(spec: &[u8]) -> Option<Vec<String>> {
    #[derive(Deserialize)]
    struct Spec {
        hostnames: Vec<String>,
    }
    Some(serde_json::from_slice::<Spec>(spec).ok()?.hostnames)
}

fn of_certificate(spec: &[u8]) -> Option<Vec<String>> {
    let certificate = ACMECertificate::decode(spec).ok()?;
    Some([certificate.dns_names, certificate.route_hostnames].concat())
}

fn of_listeners(spec: &[u8]) -> Option<Vec<String>> {
    #[derive(Deserialize)]
    struct Spec {
        listeners: Vec<Listener>,
    }
    #[derive(Deserialize)]
    struct Listener {
        hostname: String,
        protocol: String,
    }
    let listeners = serde_json::from_slice::<Spec>(spec).ok()?.listeners;
    let hostname = |listener: Listener| {
        matches!(&*listener.protocol, "HTTP" | "HTTPS" | "TLS").then_some(listener.hostname)
    };
    listeners.into_iter().map(hostname).collect()
}

fn of_mesh_gateway(spec: &[u8]) -> Option<Vec<String>> {
    let listeners = kuma::MeshGateway::decode(spec).ok()?.conf?.listeners;
    let hostname = |listener: kuma::mesh_gateway::Listener| {
        (listener.protocol() != kuma::mesh_gateway::listener::Protocol::Tcp)
            .then_some(listener.hostname)
    };
    listeners.into_iter().map(hostname).collect()
}

fn of_mesh_gateway_route(spec: &[u8]) -> Option<Vec<String>> {
    match kuma::MeshGatewayRoute::decode(spec).ok()?.conf?.route? {
        Route::Http(http) => Some(http.hostnames),
        Route::Tcp(_) => None,
    }
}

fn of_mesh_http_route(spec: &[u8]) -> Option<Vec<String>> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Spec {
        target_ref: TargetRef,
        to: Vec<Item>,
    }
    #[derive(Deserialize)]
    struct Item {
        hostnames: Vec<String>,
    }
    let spec: Spec = serde_json::from_slice(spec).ok()?;
    // Hostnames do not limit a route of sidecars.
    let is_limited = spec.target_ref.kind == TargetKind::MeshGateway
        && spec.to.iter().all(|item| !item.hostnames.is_empty());
    is_limited.then(|| {
        spec.to
            .into_iter()
            .flat_map(|item| item.hostnames)
            .collect()
    })
}

/// Returns the hostnames that a MeshGateway or its route affects besides those that it names. `list`
/// returns the resources of a kind in the same mesh.
///
/// As in Kuma, a MeshGatewayRoute on a wildcard listener serves all of the listener's hosts, a
/// MeshHTTPRoute turns off the MeshGatewayRoutes of its listeners, and a proxy serves only one of the
/// MeshGateways that select it. The two kinds of routes conflict in whichever order they are written.
pub fn also_affected<'a, I: Iterator<Item = &'a Resource>>(
    key: &ResourceKey,
    spec: &[u8],
    list: impl Fn(&str) -> I,
) -> Hostnames {
    let kind = key.kind.as_str();
    let gateways = || list(MeshGateway::DESCRIPTOR.name);
    if kind == MeshGateway::DESCRIPTOR.name {
        let others =
            gateways().filter(|other| other.key != *key && may_share_proxy(spec, &other.spec));
        return others
            .flat_map(|other| declared(kind, &other.spec))
            .collect();
    }
    let all_listeners = || gateways().flat_map(listeners).collect::<Vec<_>>();
    if kind == MeshGatewayRoute::DESCRIPTOR.name {
        let listeners = all_listeners();
        let mut affected = served_on(spec, &listeners);
        affected.retain(|name| name.starts_with("*."));
        for route in list(MeshHTTPRoute::DESCRIPTOR.name) {
            if !served_on(spec, taken_by(&route.spec, &listeners)).is_empty() {
                affected.extend(declared(MeshHTTPRoute::DESCRIPTOR.name, &route.spec));
            }
        }
        return affected;
    }
    if kind != MeshHTTPRoute::DESCRIPTOR.name {
        return Hostnames::new();
    }
    let listeners = all_listeners();
    let taken = taken_by(spec, &listeners);
    list(MeshGatewayRoute::DESCRIPTOR.name)
        .flat_map(|route| served_on(&route.spec, taken.iter().copied()))
        .collect()
}

/// Returns the listeners on which a MeshHTTPRoute may turn off MeshGatewayRoutes.
fn taken_by<'a>(route: &[u8], listeners: &'a [Listener<'a>]) -> Vec<&'a Listener<'a>> {
    let target = MeshHTTPRoute::decode(route)
        .ok()
        .and_then(|spec| spec.target_ref);
    let Some(target) = target.filter(|target| target.kind == TargetKind::MeshGateway) else {
        return Vec::new();
    };
    let taken = listeners.iter().filter(|Listener { gateway, tags, .. }| {
        ["", &gateway.key.name, gateway.display_name()].contains(&target.name.as_str())
            && may_match(&target.tags, tags)
    });
    taken.collect()
}

/// Returns whether two MeshGateways can select the same proxy.
fn may_share_proxy(left: &[u8], right: &[u8]) -> bool {
    let [left, right] = [left, right].map(|spec| {
        kuma::MeshGateway::decode(spec)
            .unwrap_or_default()
            .selectors
    });
    left.iter().any(|left| {
        right
            .iter()
            .any(|right| may_match(&left.r#match, &right.r#match))
    })
}

/// A listener of a MeshGateway, with the tags that are known without its proxies.
struct Listener<'a> {
    gateway: &'a Resource,
    hostname: String,
    tags: Tags,
}

fn listeners(gateway: &Resource) -> Vec<Listener<'_>> {
    let spec = gateway.decode::<MeshGateway>().unwrap_or_default();
    let mut found = Vec::new();
    for listener in spec.conf.iter().flat_map(|conf| &conf.listeners) {
        for selector in &spec.selectors {
            let tags = [&selector.r#match, &spec.tags, &listener.tags]
                .into_iter()
                .flatten();
            found.push(Listener {
                gateway,
                hostname: normalize_or_any(&listener.hostname),
                tags: tags
                    .map(|(key, value)| (key.clone(), value.clone()))
                    .collect(),
            });
        }
    }
    found
}

/// Returns the hostnames that a MeshGatewayRoute may serve on `listeners`.
fn served_on<'a>(route: &[u8], listeners: impl IntoIterator<Item = &'a Listener<'a>>) -> Hostnames {
    let selectors = kuma::MeshGatewayRoute::decode(route)
        .unwrap_or_default()
        .selectors;
    let named = declared(MeshGatewayRoute::DESCRIPTOR.name, route);
    let selected = listeners.into_iter().filter(|listener| {
        let mut selectors = selectors.iter();
        selectors.any(|selector| may_match(&selector.r#match, &listener.tags))
    });
    let mut served = Hostnames::new();
    for Listener { hostname, .. } in selected {
        if hostname == ANY {
            served.extend(named.iter().cloned());
        } else if named
            .iter()
            .any(|name| covers(hostname, name) || covers(name, hostname))
        {
            served.insert(hostname.clone());
        }
    }
    served
}

/// Returns whether a selector can match a listener, whose proxies may have further tags.
fn may_match(selector: &Tags, known: &Tags) -> bool {
    selector.iter().all(|(key, wanted)| {
        let value = known.get(key);
        value.is_none_or(|value| value == wanted || value == ANY || wanted == ANY)
    })
}
