//! Checks which zones a Service fails over to, what the failover port offers, and what status and
//! `explain` say. Also builds the documents of the test with real Envoys.

mod hosts;
mod rollouts;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use torii_index::{FaultScope, GatewayView, Index, ProxyId};
use torii_ir as ir;
use torii_pipeline::{ConfigDocument, RedactionMode, Renderer, render_gateway};
use torii_render::TypeUrl;
use torii_resource::ResourceKey;
use torii_resource::gateway_api::status::{ApiCondition, FAILOVER, RESOLVED_REFS, find};
use torii_resource::kinds::ZoneDrain;
use torii_translate::Translator;

use crate::gateway_api_updates::service;
use crate::support::{changes, parse_resources, problem_lines};

pub(crate) const MESH: &str =
    "type: Mesh\nname: default\nmtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}";
const CLUSTER: &str = "app_ns_svc_80";
const ZONES: &str = "zones: [{from: [a], to: [c, b]}, {from: [b], to: [a]}]";

/// Returns a zone's copy of a global object of the namespace `ns`.
pub(crate) fn global(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "type: {kind}\nname: {name}.ns_global
labels: {{kuma.io/origin: global, kuma.io/display-name: {name}, k8s.kuma.io/namespace: ns}}
spec: {{{spec}}}"
    )
}

/// Returns the global Gateway `ns/edge` with these listeners, and its proxy `gw`.
pub(crate) fn gateway(listeners: &str) -> String {
    let spec = format!("gatewayClassName: torii-global, listeners: [{listeners}]");
    format!(
        "type: Dataplane
name: gw
networking: {{address: $IP, gateway: {{type: BUILTIN, tags: {{kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}}}}}
---
{}",
        global("Gateway", "edge", &spec)
    )
}

/// Returns a global HTTPRoute from `/NAME` to a Service. `more` has further fields of its rule.
pub(crate) fn route(name: &str, service: &str, more: &str) -> String {
    let rule = format!(
        "matches: [{{path: {{type: PathPrefix, value: /{name}}}}}], backendRefs: [{{name: {service}, port: 80}}], {more}"
    );
    let spec = format!("parentRefs: [{{name: edge}}], rules: [{{{rule}}}]");
    global("HTTPRoute", name, &spec)
}

/// Returns a policy with the name of its target and these fields of `failover`.
pub(crate) fn policy(kind: &str, name: &str, failover: &str) -> String {
    let spec = format!("targetRefs: [{{kind: {kind}, name: {name}}}], failover: {{{failover}}}");
    global("GlobalTrafficPolicy", name, &spec)
}

/// Returns the FailoverPort of another zone, with the names of Services and whether each is ready.
pub(crate) fn offer(zone: &str, address: &str, port: u16, services: &[(&str, bool)]) -> String {
    let services: Vec<_> = services
        .iter()
        .map(|(name, ready)| json!({"name": format!("ns/{name}"), "port": 80, "ready": ready}))
        .collect();
    let spec =
        json!({"gateway": "ns/edge", "addresses": [address], "port": port, "services": services});
    format!(
        "type: FailoverPort\nmesh: default\nname: edge-{zone}\nlabels: {{kuma.io/origin: global, kuma.io/zone: {zone}}}\nspec: {spec}"
    )
}

/// The zone `a`. Each change checks that the incremental results equal those from scratch.
struct Zone {
    index: Index,
    renderer: Renderer,
    history: Vec<(bool, String)>,
}

impl Zone {
    /// Has the route `app`, a local endpoint, the policy [`ZONES`], and three other zones that are ready.
    fn new() -> Self {
        let mut zone = Self {
            index: Index::new("a"),
            renderer: Renderer::default(),
            history: Vec::new(),
        };
        let ready = [("app", true), ("remote", true)];
        let documents = [
            MESH.to_owned(),
            gateway("{name: http, port: 8080, protocol: HTTP}"),
            route("app", "app", ""),
            service("app", &["7000"]),
            offer("b", "10.2.0.1", 15_443, &ready),
            offer("c", "10.3.0.1", 15_443, &ready),
            offer("unlisted", "10.4.0.1", 15_443, &ready),
        ];
        zone.put(&documents.join("\n---\n"));
        zone.put(&policy("Gateway", "edge", ZONES));
        zone
    }

    fn put(&mut self, text: &str) {
        self.change(true, text);
    }

    fn change(&mut self, is_added: bool, text: &str) {
        let parse = |(is_added, text): &(bool, String)| {
            let (resources, unknown) = parse_resources(&text.replace("$IP", "10.1.0.1"));
            assert!(unknown.is_empty(), "{unknown:?}");
            let all =
                changes(&resources).map(|(key, resource)| (key, resource.filter(|_| *is_added)));
            Vec::from_iter(all)
        };
        let step = (is_added, text.to_owned());
        self.index.apply(parse(&step));
        self.history.push(step);
        let mut fresh = Index::new("a");
        fresh.apply(self.history.iter().flat_map(parse));
        let statuses = |index: &Index| index.gateway_api_statuses().clone();
        assert_eq!(statuses(&self.index), statuses(&fresh), "{text}");
        let incremental = self.renderer.render(&view(&self.index));
        assert!(incremental == render_gateway(&view(&fresh)), "{text}");
    }

    fn ir(&self) -> ir::Gateway {
        Translator::default()
            .translate(&view(&self.index).group)
            .gateway
    }

    /// Returns `ZONE=PRIORITY` for each endpoint of the route with this name.
    fn priorities(&self, route: &str) -> String {
        let gateway = self.ir();
        let name = format!("{route}.ns_global");
        let mut backends = gateway.backends();
        let backend = backends.find(|backend| *backend.source.resource.name == *name);
        let all = &gateway.endpoints[backend.unwrap().target.cluster()];
        let entries = all.endpoints.iter().map(|endpoint| match endpoint.zone() {
            Some(zone) => format!(
                "{zone}={}",
                all.localities.as_ref().unwrap().priorities[zone]
            ),
            None => "local".to_owned(),
        });
        entries.collect::<Vec<_>>().join(" ")
    }

    fn condition(&self, kind: &str, name: &str, r#type: &str) -> Option<ApiCondition> {
        let key = ResourceKey::new(kind, "", &format!("{name}.ns_global"));
        let status = &self.index.gateway_api_statuses()[&key];
        find(&status.parents[0].conditions, r#type).cloned()
    }

    fn fault(&self) -> String {
        let fault = self.condition("GlobalTrafficPolicy", "edge", FAILOVER);
        fault.map_or_else(String::new, |condition| {
            format!("{}: {}", condition.reason, condition.message)
        })
    }

    fn offered(&self) -> BTreeSet<String> {
        let port = self.ir().failover_port;
        let names = port.iter().flat_map(|port| port.clusters.keys());
        names.map(ToString::to_string).collect()
    }
}

fn view(index: &Index) -> GatewayView {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    index.view(&id).unwrap()
}

#[test]
fn configuration_matches_golden_file() {
    let mut index = Index::new("a").with_placeholders();
    for (_, text) in Zone::new().history {
        index.apply(changes(
            &parse_resources(&text.replace("$IP", "10.1.0.1")).0,
        ));
    }
    let rendered = render_gateway(&view(&index));
    assert_eq!(problem_lines(&rendered.errors), [""; 0]);
    let document =
        ConfigDocument::from_snapshot(&rendered.resources, RedactionMode::Masked).unwrap();
    let listener = &document.listeners["edge.ns:failover:15443"];
    let mut settings = insta::Settings::new();
    settings.set_snapshot_path("../golden/failover");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.set_sort_maps(true);
    let sections = json!({
        "clusters": document.clusters, "endpoints": document.endpoints, "listener": listener,
        "routes": document.routes, "secrets": document.secrets,
    });
    settings.bind(|| insta::assert_yaml_snapshot!("gateway", sections));
}

#[test]
fn listed_zones_follow_local_endpoints_while_they_are_ready() {
    let mut zone = Zone::new();
    let serving = |zone: &Zone| {
        let endpoints = &zone.ir().endpoints[CLUSTER];
        endpoints.failover_zone(|_| false).map(str::to_owned)
    };
    assert_eq!(zone.priorities("app"), "local b=2 c=1");
    assert_eq!((serving(&zone), zone.fault()), (None, String::new()));
    zone.put(&service("app", &["7000, isTerminating: true"]));
    assert_eq!(zone.priorities("app"), "b=2 c=1");
    assert_eq!(serving(&zone).unwrap(), "c");
    zone.put(&offer("c", "10.3.0.1", 15_443, &[("app", false)]));
    assert_eq!(zone.priorities("app"), "b=1");
    zone.change(false, &offer("b", "10.2.0.1", 15_443, &[]));
    assert_eq!(zone.priorities("app"), "local");
    assert!(
        zone.fault()
            .contains("UnknownZone: spec.failover.zones: the Gateway has no failover port in b:")
    );
    zone.put(&policy("Gateway", "edge", "zones: [{from: [a], to: Any}]"));
    assert_eq!(zone.priorities("app"), "unlisted=1");
    zone.put(&policy("Gateway", "edge", "zones: [{from: [b], to: Any}]"));
    assert_eq!(zone.priorities("app"), "local");
}

#[test]
fn tcp_backend_is_checked_unless_policy_disables_that() {
    let mut zone = Zone::new();
    zone.change(false, &route("app", "app", ""));
    zone.put(&gateway("{name: tcp, port: 8080, protocol: TCP}"));
    let spec = "parentRefs: [{name: edge}], rules: [{backendRefs: [{name: app, port: 80}]}]";
    zone.put(&global("TCPRoute", "stream", spec));
    let checked = |gateway: ir::Gateway| {
        gateway
            .clusters
            .values()
            .filter(|cluster| cluster.probe().is_some())
            .count()
    };
    // The cluster of the route, and the one behind the failover port.
    assert_eq!(checked(zone.ir()), 2);
    zone.put("type: MeshHealthCheck\nmesh: default\nname: unchecked\nspec: {targetRef: {kind: Mesh}, to: [{targetRef: {kind: Mesh}, default: {tcp: {disabled: true}}}]}");
    assert_eq!(checked(zone.ir()), 0);
}

#[test]
fn drained_zone_gets_nothing() {
    let mut zone = Zone::new();
    let drain = ZoneDrain {
        reason: String::new(),
        close_connections_after: 60,
    };
    let drain = drain.to_config("c");
    let key = drain.key.clone();
    zone.index.apply([(key.clone(), Some(drain.into()))]);
    assert_eq!(zone.priorities("app"), "local b=1");
    zone.index.apply([(key, None)]);
    assert_eq!(zone.priorities("app"), "local b=2 c=1");
}

#[test]
fn route_can_only_narrow_zones_and_only_its_own() {
    let mut zone = Zone::new();
    zone.put(&route("tenant", "app", ""));
    for (zones, expected) in [
        ("[{from: [a], to: [unlisted, b]}]", "local b=1"),
        ("[{from: [a], to: Any}]", "local b=2 c=1"),
        ("[{from: [b], to: [a]}]", "local"),
        ("[{from: [a], to: ['not a zone']}]", "local"),
    ] {
        zone.put(&policy("HTTPRoute", "tenant", &format!("zones: {zones}")));
        assert_eq!(zone.priorities("tenant"), expected, "{zones}");
        assert_eq!(zone.priorities("app"), "local b=2 c=1");
    }
}

#[test]
fn missing_service_fails_over_while_a_listed_zone_has_it() {
    let mut zone = Zone::new();
    zone.put(&route("other", "remote", ""));
    let references = |zone: &Zone| zone.condition("HTTPRoute", "other", RESOLVED_REFS).unwrap();
    assert_eq!(zone.priorities("other"), "b=2 c=1");
    assert!(references(&zone).holds());
    assert_eq!(references(&zone).reason, "FailingOver");
    assert_eq!(zone.offered().len(), 1, "one hop at most");
    for (name, address) in [("b", "10.2.0.1"), ("c", "10.3.0.1")] {
        zone.put(&offer(name, address, 15_443, &[("app", true)]));
    }
    assert_eq!(references(&zone).reason, "BackendNotFound");
}

#[test]
fn port_offers_only_services_of_routes_with_only_local_endpoints() {
    let mut zone = Zone::new();
    zone.put(&service("auth", &["7001"]));
    zone.put(&service("unused", &["7002"]));
    let external = "targetRefs: [{kind: Gateway, name: edge}], external: {protocol: HTTP, backendRef: {name: auth, port: 80}}";
    zone.put(&global("AuthorizationPolicy", "auth", external));
    let gateway = zone.ir();
    assert!(
        gateway
            .clusters
            .keys()
            .any(|name| name.starts_with("auth_"))
    );
    assert_eq!(
        Vec::from_iter(zone.offered()),
        ["app_ns_svc_80{mesh=default}"]
    );
    for cluster in gateway.failover_port.unwrap().clusters.values() {
        let endpoints = &gateway.endpoints[cluster].endpoints;
        assert_eq!(
            Vec::from_iter(endpoints.iter().map(|endpoint| endpoint.port)),
            [7000]
        );
    }
    zone.change(false, &route("app", "app", ""));
    assert!(zone.offered().is_empty());
    zone.put(&policy("Gateway", "edge", "zones: [{from: [a], to: [b]}]"));
    assert_eq!(zone.ir().failover_port, None);
}

#[test]
fn own_route_of_zone_neither_fails_over_nor_is_offered() {
    let mut zone = Zone::new();
    zone.change(false, &route("app", "app", ""));
    zone.put("type: HTTPRoute\nname: own.ns\nspec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: app, port: 80}, {name: remote, port: 80}]}]}");
    let gateway = zone.ir();
    let endpoints = gateway.endpoints.values().flat_map(|all| &all.endpoints);
    let ports: BTreeSet<_> = endpoints.map(|endpoint| endpoint.port).collect();
    assert_eq!(ports, BTreeSet::from([7000]));
    assert!(zone.offered().is_empty());
}

#[test]
fn mesh_service_that_stands_for_service_stays_in_listed_zones() {
    let mut zone = Zone::new();
    zone.put(
        "type: ZoneIngress
name: b
zone: b
networking: {address: 10.2.0.2, port: 10001, advertisedAddress: 10.2.0.2, advertisedPort: 10001}
availableServices: [{mesh: default, instances: 1, tags: {kuma.io/service: cart_ns_svc_80, kuma.io/zone: b}}]",
    );
    zone.put(&route("cart", "cart", ""));
    for (zones, expected) in [
        ("[a], to: [b]", 1),
        ("[a], to: [c]", 0),
        ("[b], to: [a]", 0),
    ] {
        zone.put(&policy(
            "Gateway",
            "edge",
            &format!("zones: [{{from: {zones}}}]"),
        ));
        let gateway = zone.ir();
        let mut all = gateway.endpoints.iter();
        let (_, cart) = all.find(|(name, _)| name.starts_with("cart_")).unwrap();
        assert_eq!(cart.endpoints.len(), expected, "{zones}");
        assert!(zone.fault().ends_with("through the mesh"), "{zones}");
    }
}

#[test]
fn service_with_backend_tls_policy_fails_over_and_is_offered_with_tls() {
    let mut zone = Zone::new();
    let before = (zone.priorities("app"), zone.offered());
    zone.put("type: BackendTLSPolicy\nname: tls.ns\nspec: {targetRefs: [{group: '', kind: Service, name: app}], validation: {hostname: app.example.com, wellKnownCACertificates: System}}");
    assert_eq!((zone.priorities("app"), zone.offered()), before);
    let gateway = zone.ir();
    let offered = gateway
        .failover_port
        .as_ref()
        .unwrap()
        .clusters
        .values()
        .next()
        .unwrap();
    assert!(matches!(
        gateway.clusters[offered].upstream,
        torii_ir::Upstream::Service { tls: Some(_), .. }
    ));
}

#[test]
fn bad_input_is_reported_and_no_change_of_policy_touches_another_listener() {
    let mut zone = Zone::new();
    let listener = |zone: &Zone, name: &str| {
        let rendered = render_gateway(&view(&zone.index));
        let found = rendered.resources.get(TypeUrl::Listener, name);
        found.map(|listener| listener.body.clone())
    };
    let http = "edge.ns:TCP:8080";
    let port = "edge.ns:failover:15443";
    let before = [http, port].map(|name| listener(&zone, name).unwrap());
    zone.put(&policy(
        "Gateway",
        "edge",
        "zones: [{from: [a, b, c], to: Any}]",
    ));
    assert_eq!(
        [http, port].map(|name| listener(&zone, name).unwrap()),
        before
    );

    zone.put(&policy("Gateway", "edge", &format!("port: 8080, {ZONES}")));
    assert!(zone.fault().starts_with("PortInUse"), "{}", zone.fault());
    assert_eq!(zone.ir().failover_port, None);
    assert_eq!(listener(&zone, http).unwrap(), before[0]);

    zone.put(&policy("Gateway", "edge", ZONES));
    zone.put("type: Mesh\nname: default");
    let notes = problem_lines(&render_gateway(&view(&zone.index)).notes).join("\n");
    assert!(
        notes.contains("set mtls.enabledBackend in Mesh default"),
        "{notes}"
    );
    assert_eq!(
        (zone.priorities("app"), listener(&zone, port)),
        ("local".to_owned(), None)
    );

    zone.put(MESH);
    zone.change(false, &policy("Gateway", "edge", ZONES));
    assert_eq!(listener(&zone, http).unwrap(), before[0]);
    assert_eq!(zone.ir().clusters.len(), 1);
}

#[test]
fn own_retry_of_rule_keeps_its_attempts_and_gains_only_unsent_conditions() {
    let mut zone = Zone::new();
    let retry = |zone: &Zone| {
        let gateway = zone.ir();
        let mut actions = gateway.routes().map(|route| &route.rule.action);
        let forward = actions.find_map(|action| match action {
            ir::Action::Forward(forward) => forward.traffic.retry.clone(),
            _ => None,
        });
        let retry = forward.unwrap();
        (retry.retries.unwrap(), retry.retry_on.join(","))
    };
    let unsent = "connect-failure,refused-stream,reset-before-request";
    zone.put(&route("app", "app", "retry: {attempts: 0, codes: [500]}"));
    assert_eq!(retry(&zone), (5, unsent.to_owned()));
    zone.put(&route("app", "app", "retry: {attempts: 1, codes: [500]}"));
    assert_eq!(retry(&zone), (1, unsent.to_owned()));
}

#[test]
fn two_gateways_on_one_host_with_same_failover_port_conflict() {
    let mut zone = Zone::new();
    let second = gateway("{name: http, port: 8081, protocol: HTTP}");
    zone.put(&second.replace("edge", "other").replace("gw", "second"));
    let ports = |zone: &Zone| {
        let conflicts = zone.index.port_conflicts(|_| true);
        conflicts
            .iter()
            .map(|conflict| conflict.port)
            .collect::<Vec<_>>()
    };
    assert_eq!(ports(&zone), [0; 0]);
    zone.put(&policy("Gateway", "other", ZONES));
    assert_eq!(ports(&zone), [15_443]);
}

#[test]
fn metrics_port_conflicts_with_listener_of_other_gateway_on_host() {
    let mut zone = Zone::new();
    let second = gateway("{name: http, port: 8081, protocol: HTTP}");
    zone.put(&second.replace("edge", "other").replace("gw", "second"));
    let spec = "targetRefs: [{kind: Gateway, name: other}], metricsPort: 8080";
    zone.put(&global("ClientTrafficPolicy", "metrics", spec));
    assert_eq!(zone.index.port_conflicts(|_| true)[0].port, 8080);
}

#[test]
fn health_endpoint_checks_responses_only_while_another_zone_is_healthy() {
    let mut zone = Zone::new();
    let spec = "parentRefs: [{name: edge}], rules: [{backendRefs: [{name: app, port: 80}]}]";
    zone.put(&global("HTTPRoute", "root", spec));
    let probe = format!("{}{CLUSTER}", ir::name::PROBE_PREFIX);
    let mut translator = Translator::default();
    for (cluster, is_same) in [("other", false), (CLUSTER, true), ("other", false)] {
        let affected = zone
            .index
            .set_backend_faults(&BTreeMap::from([(cluster.into(), FaultScope::ThisZone)]));
        assert!(!affected.proxies.is_empty());
        let gateway = translator.translate(&view(&zone.index).group).gateway;
        let check = |name: &str| gateway.clusters[name].probe().cloned().unwrap();
        assert_eq!(check(&probe) == check(CLUSTER), is_same);
        assert_eq!(gateway.endpoints_of(&probe).len(), 1);
    }
    let shared = BTreeMap::from([(CLUSTER.into(), FaultScope::AllZones)]);
    assert!(!zone.index.set_backend_faults(&shared).proxies.is_empty());
    let gateway = translator.translate(&view(&zone.index).group).gateway;
    assert!(gateway.clusters[probe.as_str()].probe().is_some());
    let checked = gateway.endpoints_of(&probe);
    assert_eq!(checked.len(), 2);
    assert!(checked.iter().all(|endpoint| endpoint.port == 15_443));
}

#[test]
fn listener_set_of_another_namespace_cannot_take_the_failover_port() {
    let mut zone = Zone::new();
    let shared = "gatewayClassName: torii-global, listeners: [{name: http, port: 8080, protocol: HTTP}], allowedListeners: {namespaces: {from: All}}";
    zone.put(&global("Gateway", "edge", shared));
    let set = "parentRef: {name: edge, namespace: ns}, listeners: [{name: own, port: 15443, protocol: HTTP}]";
    let set = global("ListenerSet", "team", set).replacen("ns_global", "shop_global", 1);
    zone.put(&set.replacen("namespace: ns", "namespace: shop", 1));
    for (port, listeners) in [(15_443, 1), (15_444, 2), (15_443, 1)] {
        zone.put(&policy(
            "Gateway",
            "edge",
            &format!("port: {port}, {ZONES}"),
        ));
        let gateway = zone.ir();
        assert_eq!(gateway.failover_port.map(|found| found.port), Some(port));
        assert_eq!(gateway.listeners.len(), listeners, "{port}");
    }
}
