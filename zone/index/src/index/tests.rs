mod dependencies;
mod gateways;
mod hostnames;
mod service_hostnames;
mod target_refs;
mod tunnel;

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;

use torii_proto::kuma::mesh::v1alpha1::dataplane::Networking;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::inbound::Health;
use torii_proto::kuma::mesh::v1alpha1::dataplane::networking::{Gateway, Inbound};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol as ListenerProtocol;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::{Conf as GatewayConf, Listener};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route as RouteConf;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Rule;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::{Backend, Conf, HttpRoute, TcpRoute};
use torii_proto::kuma::mesh::v1alpha1::{
    Dataplane, MeshGateway, MeshGatewayRoute, Selector, TrafficRoute, VirtualOutbound,
};
use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::tags::Tags;
use torii_resource::{Resource, ResourceKey, Revision, Stamp, kinds};

use super::{AffectedProxies, Index};
use crate::model::ProxyId;
use crate::view::GatewayView;

fn tags(pairs: &[(&str, &str)]) -> Tags {
    pairs
        .iter()
        .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
        .collect()
}

fn selector(pairs: &[(&str, &str)]) -> Vec<Selector> {
    vec![Selector {
        r#match: tags(pairs),
    }]
}

/// Returns a builtin gateway Dataplane of `service`.
fn proxy(name: &str, service: &str) -> Resource {
    let spec = Dataplane {
        networking: Some(Networking {
            address: "127.0.0.1".to_owned(),
            gateway: Some(Gateway {
                tags: tags(&[("kuma.io/service", service)]),
                r#type: 1,
            }),
            ..Networking::default()
        }),
        ..Dataplane::default()
    };
    Resource::new::<kinds::Dataplane>("default", name, &spec)
}

fn backend(name: &str, service: &str, port: u32, ready: bool) -> Resource {
    let spec = Dataplane {
        networking: Some(Networking {
            address: "127.0.1.1".to_owned(),
            inbound: vec![Inbound {
                port,
                tags: tags(&[("kuma.io/service", service), ("kuma.io/protocol", "http")]),
                health: Some(Health { ready }),
                ..Inbound::default()
            }],
            ..Networking::default()
        }),
        ..Dataplane::default()
    };
    Resource::new::<kinds::Dataplane>("default", name, &spec)
}

/// Returns a MeshGateway with one HTTP listener tagged `port: <service>`.
fn mesh_gateway(name: &str, service: &str, created: u64) -> Resource {
    let spec = MeshGateway {
        selectors: selector(&[("kuma.io/service", service)]),
        conf: Some(GatewayConf {
            listeners: vec![Listener {
                port: 80,
                protocol: ListenerProtocol::Http as i32,
                tags: tags(&[("port", service)]),
                ..Listener::default()
            }],
        }),
        ..MeshGateway::default()
    };
    let mut resource = Resource::new::<kinds::MeshGateway>("default", name, &spec);
    resource.created = stamp(created);
    resource
}

fn route(name: &str, selects: &[(&str, &str)], to: &str) -> Resource {
    let spec = MeshGatewayRoute {
        selectors: selector(selects),
        conf: Some(Conf {
            route: Some(RouteConf::Http(HttpRoute {
                rules: vec![Rule {
                    backends: vec![Backend {
                        weight: 1,
                        destination: tags(&[("kuma.io/service", to)]),
                    }],
                    ..Rule::default()
                }],
                ..HttpRoute::default()
            })),
        }),
    };
    Resource::new::<kinds::MeshGatewayRoute>("default", name, &spec)
}

fn stamp(revision: u64) -> Stamp {
    Stamp {
        revision: Revision(revision),
        time: Timestamp::UNIX_EPOCH,
    }
}

fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

/// Applies a resource and returns only the affected gateways.
fn put(index: &mut Index, resource: Resource) -> AffectedProxies {
    AffectedProxies {
        sidecars: BTreeSet::new(),
        problems_changed: false,
        ..index.apply([(resource.key.clone(), Some(Arc::new(resource)))])
    }
}

fn delete(index: &mut Index, resource: &Resource) -> AffectedProxies {
    AffectedProxies {
        sidecars: BTreeSet::new(),
        problems_changed: false,
        ..index.apply([(resource.key.clone(), None)])
    }
}

fn view(index: &Index, name: &str) -> GatewayView {
    index.view(&id(name)).unwrap()
}

fn only(names: &[&str]) -> AffectedProxies {
    AffectedProxies {
        proxies: names.iter().map(|name| id(name)).collect(),
        ..AffectedProxies::default()
    }
}

/// Returns an index with proxies `a` and `b`, each with a MeshGateway, and a route from `a` to
/// service `blue`.
fn two_gateways() -> Index {
    let mut index = Index::new("east");
    for name in ["a", "b"] {
        put(&mut index, proxy(name, name));
        put(&mut index, mesh_gateway(&format!("mg-{name}"), name, 1));
    }
    put(
        &mut index,
        route("of-a", &[("kuma.io/service", "a")], "blue"),
    );
    put(&mut index, backend("blue-1", "blue", 80, true));
    index
}

#[test]
fn route_affects_only_gateways_with_matching_listener_tags() {
    let mut index = two_gateways();
    let route_b = route("new", &[("kuma.io/service", "b"), ("port", "b")], "blue");
    assert_eq!(put(&mut index, route_b), only(&["b"]));
    let route_all = route("new", &[("kuma.io/service", "*")], "blue");
    assert_eq!(put(&mut index, route_all), only(&["a", "b"]));
    let route_none = route(
        "new",
        &[("kuma.io/service", "a"), ("port", "other")],
        "blue",
    );
    assert_eq!(
        put(&mut index, route_none.clone()),
        only(&["a", "b"]),
        "the route is detached from both"
    );
    assert!(delete(&mut index, &route_none).is_empty());
    assert_eq!(view(&index, "a").group.listeners[0].routes.len(), 1);
}

#[test]
fn endpoint_affects_only_gateways_routing_to_its_service() {
    let mut index = two_gateways();
    assert_eq!(
        put(&mut index, backend("blue-2", "blue", 81, true)),
        only(&["a"])
    );
    assert!(put(&mut index, backend("green-1", "green", 80, true)).is_empty());
    assert_eq!(
        put(&mut index, backend("blue-2", "green", 81, true)),
        only(&["a"])
    );
    let service = &view(&index, "a").group.upstreams.services["blue"];
    assert_eq!((service.endpoints.len(), service.inbound_count), (1, 1));
}

#[test]
fn unready_endpoint_is_counted_but_not_used() {
    let mut index = two_gateways();
    assert_eq!(
        put(&mut index, backend("blue-1", "blue", 80, false)),
        only(&["a"])
    );
    let service = &view(&index, "a").group.upstreams.services["blue"];
    assert_eq!((service.endpoints.len(), service.inbound_count), (0, 1));
    assert!(
        service.protocol.is_some(),
        "the protocol does not flap with health"
    );
}

#[test]
fn unreferenced_service_affects_no_gateway() {
    let mut index = two_gateways();
    assert_eq!(
        put(
            &mut index,
            route("of-a", &[("kuma.io/service", "a")], "green")
        ),
        only(&["a"])
    );
    assert!(put(&mut index, backend("blue-2", "blue", 81, true)).is_empty());
    assert_eq!(
        put(&mut index, backend("green-1", "green", 81, true)),
        only(&["a"])
    );
}

#[test]
fn identical_write_affects_no_gateway() {
    let mut index = two_gateways();
    for mut same in [
        proxy("a", "a"),
        mesh_gateway("mg-a", "a", 1),
        route("of-a", &[("kuma.io/service", "a")], "blue"),
        backend("blue-1", "blue", 80, true),
    ] {
        same.modified = stamp(99);
        assert!(put(&mut index, same.clone()).is_empty(), "{}", same.key);
    }
}

#[test]
fn shadowed_gateway_reports_existing_proxy() {
    let mut index = two_gateways();
    put(&mut index, mesh_gateway("newer", "a", 2));
    put(&mut index, proxy("a-2", "a"));
    let reported_proxy = |index: &Index| {
        let mut shadowed = index.shadowed_gateways();
        shadowed
            .next()
            .map(|entry| entry.proxy.name.clone())
            .unwrap()
    };
    assert_eq!(reported_proxy(&index), "a");
    delete(&mut index, &proxy("a", "a"));
    assert_eq!(reported_proxy(&index), "a-2");
    put(&mut index, proxy("a", "a"));
    assert_eq!(
        reported_proxy(&index),
        "a",
        "the result matches a freshly built index"
    );
}

#[test]
fn deleted_or_converted_gateway_is_reported_removed() {
    let mut index = two_gateways();
    let removed = |name: &str| AffectedProxies {
        removed: BTreeSet::from([id(name)]),
        ..AffectedProxies::default()
    };
    assert_eq!(delete(&mut index, &proxy("a", "a")), removed("a"));
    assert_eq!(
        put(&mut index, backend("b", "other", 80, true)),
        removed("b")
    );
    assert_eq!(index.proxies().count(), 0);
    assert!(index.view(&id("a")).is_none());
}

#[test]
fn proxy_removed_and_added_in_one_batch_is_reported_changed() {
    let mut index = two_gateways();
    let restored = proxy("a", "a");
    let affected = index.apply([
        (restored.key.clone(), None),
        (restored.key.clone(), Some(Arc::new(restored))),
    ]);
    assert_eq!(affected, only(&["a"]));
}

#[test]
fn proxy_can_be_added_after_its_dependencies() {
    let mut index = Index::new("east");
    put(&mut index, backend("blue-1", "blue", 80, true));
    put(
        &mut index,
        route("of-a", &[("kuma.io/service", "a")], "blue"),
    );
    put(&mut index, mesh_gateway("mg-a", "a", 1));
    assert_eq!(put(&mut index, proxy("a", "a")), only(&["a"]));
    let view = view(&index, "a");
    assert_eq!(view.group.listeners[0].routes.len(), 1);
    assert_eq!(view.group.upstreams.services["blue"].endpoints.len(), 1);
    assert_eq!(view.group.listeners[0].tags["port"], "a");
}

#[test]
fn tcp_route_does_not_attach_to_http_listener() {
    let mut index = two_gateways();
    let spec = MeshGatewayRoute {
        selectors: selector(&[("kuma.io/service", "a")]),
        conf: Some(Conf {
            route: Some(RouteConf::Tcp(TcpRoute::default())),
        }),
    };
    let tcp = Resource::new::<kinds::MeshGatewayRoute>("default", "tcp", &spec);
    // The gateway is translated again, so that it can report the route.
    assert_eq!(put(&mut index, tcp), only(&["a"]));
    assert_eq!(view(&index, "a").group.listeners[0].routes.len(), 1);
}

#[test]
fn undecodable_resource_is_reported_and_ignored() {
    let mut index = two_gateways();
    let mut broken = route("of-a", &[("kuma.io/service", "a")], "blue");
    broken.spec = vec![0xff; 3].into();
    assert_eq!(put(&mut index, broken.clone()), only(&["a"]));
    let problems: Vec<_> = index.problems().map(|problem| problem.key).collect();
    assert_eq!(problems, [broken.key]);
    assert!(view(&index, "a").group.listeners[0].routes.is_empty());

    put(
        &mut index,
        route("of-a", &[("kuma.io/service", "a")], "blue"),
    );
    assert_eq!(index.problems().count(), 0);
    assert_eq!(view(&index, "a").group.listeners[0].routes.len(), 1);
}

#[test]
fn meshes_are_isolated() {
    let mut index = two_gateways();
    let mut other_route = route("elsewhere", &[("kuma.io/service", "a")], "blue");
    other_route.key.mesh = "other".to_owned();
    assert!(put(&mut index, other_route).is_empty());
    let mut backend = backend("blue-9", "blue", 80, true);
    backend.key.mesh = "other".to_owned();
    assert!(put(&mut index, backend).is_empty());
}

#[test]
fn unused_kinds_are_ignored() {
    let mut index = Index::new("east");
    let affected = index.apply([(ResourceKey::new("ServiceInsight", "default", "x"), None)]);
    assert!(affected.is_empty());
}

#[test]
fn gateway_level_policy_applies_to_selected_gateways() {
    let gateway_policies = |index: &Index, name: &str| -> Vec<ResourceKey> {
        let shared = view(index, name).group;
        let keys = shared.policies.iter().map(|policy| policy.key().clone());
        keys.collect()
    };
    let mut index = two_gateways();
    assert!(gateway_policies(&index, "a").is_empty());
    let route = TrafficRoute {
        sources: selector(&[("kuma.io/service", "a")]),
        destinations: selector(&[("kuma.io/service", "*")]),
        conf: None,
    };
    let route = Resource::new::<kinds::TrafficRoute>("default", "split", &route);
    assert_eq!(put(&mut index, route.clone()), only(&["a"]));
    let outbound = VirtualOutbound {
        selectors: selector(&[("kuma.io/service", "*")]),
        conf: None,
    };
    let outbound = Resource::new::<kinds::VirtualOutbound>("default", "names", &outbound);
    assert_eq!(put(&mut index, outbound.clone()), only(&["a", "b"]));
    assert_eq!(
        gateway_policies(&index, "a"),
        [route.key.clone(), outbound.key.clone()]
    );
    assert_eq!(gateway_policies(&index, "b"), [outbound.key]);
    assert_eq!(delete(&mut index, &route), only(&["a"]));
}

#[test]
fn replace_affects_only_changed_proxies() {
    let mut index = two_gateways();
    let retained = [proxy("a", "a"), mesh_gateway("mg-a", "a", 1)];
    let affected = index.replace(retained.map(Arc::new));
    assert_eq!(
        affected.proxies,
        BTreeSet::from([id("a")]),
        "its route and endpoints were removed"
    );
    assert_eq!(affected.removed, BTreeSet::from([id("b"), id("blue-1")]));
    assert!(view(&index, "a").group.upstreams.services.is_empty());
}

#[test]
fn replace_drops_removed_resources() {
    let mut index = Index::new("");
    let secret = Resource::new::<kinds::GlobalSecret>("", "key", &Secret::default());
    index.replace([Arc::new(secret)]);
    assert_eq!(index.egress_inputs.keys().count(), 1);
    index.replace([]);
    assert_eq!(index.egress_inputs.keys().count(), 0);
}

#[test]
fn invalid_regex_is_detected_when_route_is_decoded() {
    use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
    use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::Path;

    let path = |value: &str| Match {
        path: Some(Path {
            r#match: 2,
            value: value.to_owned(),
        }),
        ..Match::default()
    };
    let spec = MeshGatewayRoute {
        selectors: selector(&[("kuma.io/service", "a")]),
        conf: Some(Conf {
            route: Some(RouteConf::Http(HttpRoute {
                rules: vec![Rule {
                    matches: vec![path("/fine.*"), path("/[")],
                    ..Rule::default()
                }],
                ..HttpRoute::default()
            })),
        }),
    };
    let mut index = two_gateways();
    put(
        &mut index,
        Resource::new::<kinds::MeshGatewayRoute>("default", "bad", &spec),
    );
    let rejected = &view(&index, "a").group.listeners[0].routes[0].invalid_patterns;
    let found: Vec<_> = rejected
        .iter()
        .map(|(position, violation)| (*position, violation.field.as_str()))
        .collect();
    assert_eq!(
        found,
        [((0, 1), "conf.http.rules[0].matches[1].path.value")]
    );
}
