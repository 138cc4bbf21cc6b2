//! Changes of what a gateway is sent: one sends what it is about, and leaves counters and connections alone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use torii_mesh::{Index, ProxyId};
use torii_render::{
    EcdsRouteTables, GroupRenderer, PerProxyInput, PerProxyRenderer, TypeUrl, XdsSnapshot,
    lasting_sidecar,
};
use torii_resource::{ResourceKey, Revision};

use crate::sidecar;
use crate::support::{changes, of_type, resources};

const WORLD: &str = "type: Dataplane
name: gw
networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}
---
type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 80, protocol: HTTP}, {port: 90, protocol: TCP, tags: {port: tcp}}]}";

/// Gateways of one class, as a zone sends them their parts.
struct World {
    index: Index,
    renderer: GroupRenderer,
    own: PerProxyRenderer,
    tables: EcdsRouteTables,
    created: BTreeMap<ResourceKey, Revision>,
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            index: Index::new(""),
            renderer: GroupRenderer::default(),
            own: PerProxyRenderer::default(),
            tables: EcdsRouteTables::default(),
            created: BTreeMap::new(),
        };
        world.put(WORLD);
        world.put(&route("limited", "/limited", "a: 1"));
        world.put(&tcp("a: 1"));
        world
    }

    /// Writes resources; each is as old as its first version.
    fn put(&mut self, yaml: &str) {
        let mut all = resources(yaml).0;
        for resource in &mut all {
            let next = Revision(self.created.len() as u64 + 1);
            let created = self.created.entry(resource.key.clone()).or_insert(next);
            Arc::make_mut(resource).created.revision = *created;
        }
        self.index.apply(changes(&all));
    }

    fn delete_limit(&mut self, name: &str) {
        let key = ResourceKey::of::<torii_resource::kinds::RateLimit>("default", name);
        self.index.apply([(key, None)]);
    }

    fn sent(&mut self) -> XdsSnapshot {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        let view = self.index.view(&id).unwrap();
        let shared = self.renderer.render(&view.shape);
        let rendered = self
            .own
            .render(&shared, &PerProxyInput::new(view.proxy.clone()));
        assert_eq!(rendered.errors, []);
        let parts = self.own.lasting(&shared, &rendered.parts, &mut self.tables);
        // What is remembered decides nothing.
        let mut anew = (PerProxyRenderer::default(), EcdsRouteTables::default());
        assert_eq!(anew.0.lasting(&shared, &rendered.parts, &mut anew.1), parts);
        parts
    }

    /// Names of the listeners, routes and extensions that a change sends.
    fn sends(&mut self, change: impl FnOnce(&mut Self)) -> BTreeSet<String> {
        let before = self.sent();
        change(self);
        let after = self.sent();
        let types = [TypeUrl::Listener, TypeUrl::Route, TypeUrl::ExtensionConfig];
        let parts = types.into_iter().flat_map(|of| {
            let before = &before;
            after.of_type(of).filter_map(move |part| {
                let known = before.get(of, &part.name);
                let same = known.is_some_and(|known| known.version == part.version);
                (!same).then(|| part.name.clone())
            })
        });
        parts.collect()
    }
}

/// Weights are a flow mapping of services.
fn backends(weights: &str) -> String {
    let one = |pair: &str| {
        let (service, weight) = pair.split_once(": ").unwrap();
        format!("{{weight: {weight}, destination: {{kuma.io/service: {service}}}}}")
    };
    let all: Vec<_> = weights.split(", ").map(one).collect();
    format!("backends: [{}]", all.join(", "))
}

fn route(name: &str, path: &str, weights: &str) -> String {
    let backends = backends(weights);
    format!(
        "type: MeshGatewayRoute\nname: {name}\nselectors: [{{match: {{kuma.io/service: gw}}}}]\n\
         conf: {{http: {{rules: [{{matches: [{{path: {{match: EXACT, value: {path}}}}}], {backends}}}]}}}}"
    )
}

fn tcp(weights: &str) -> String {
    let backends = backends(weights);
    format!(
        "type: MeshGatewayRoute\nname: tcp\nselectors: [{{match: {{port: tcp}}}}]\nconf: {{tcp: {{rules: [{{{backends}}}]}}}}"
    )
}

fn limit(name: &str, service: &str, http: &str) -> String {
    format!(
        "type: RateLimit\nname: {name}\nsources: [{{match: {{kuma.io/service: gw}}}}]\n\
         destinations: [{{match: {{kuma.io/service: {service}}}}}]\nconf: {{http: {{interval: 1h, {http}}}}}"
    )
}

/// The limited route of a path, as it is sent.
fn sent_route(parts: &XdsSnapshot, path: &str) -> Value {
    let tables = of_type(parts, TypeUrl::Route);
    let hosts = tables["gw:HTTP:80:*"]["virtualHosts"].as_array().unwrap();
    let mut routes = hosts
        .iter()
        .flat_map(|host| host["routes"].as_array().unwrap());
    let found = routes.find(|route| route["match"]["path"] == path);
    found.unwrap().clone()
}

/// Name of the filter that counts for a route, and what it asks it for.
fn counted(route: &Value) -> (String, Value) {
    let filters = route["typedPerFilterConfig"].as_object().unwrap();
    let mut on = filters
        .iter()
        .filter(|(_, config)| config.get("config").is_some());
    let (filter, _) = on.next().expect("a filter is switched on");
    assert!(on.next().is_none());
    let names = &route["metadata"]["filterMetadata"]["envoy.filters.http.local_ratelimit"];
    (filter.clone(), names.clone())
}

#[test]
fn a_change_of_a_route_or_policy_touches_no_counter_of_others() {
    let mut world = World::new();
    world.put(&limit("first", "a", "requests: 5"));
    let (filter, names) = counted(&sent_route(&world.sent(), "/limited"));
    assert_eq!(names["policy"], "first");
    let table = BTreeSet::from(["gw:HTTP:80:*".to_owned()]);
    let changes = [
        route("other", "/other", "a: 1"),
        route("limited", "/limited", "a: 2, b: 1"),
        "type: Timeout\nname: t\nsources: [{match: {kuma.io/service: '*'}}]\n\
         destinations: [{match: {kuma.io/service: '*'}}]\nconf: {http: {requestTimeout: 7s}}"
            .to_owned(),
    ];
    for change in changes {
        assert_eq!(world.sends(|world| world.put(&change)), table, "{change}");
        let now = counted(&sent_route(&world.sent(), "/limited"));
        assert_eq!(now, (filter.clone(), names.clone()), "{change}");
    }
    // Another policy has a filter of its own, and so has its change.
    let second = |requests| limit("second", "b", &format!("requests: {requests}"));
    let sent = world.sends(|world| world.put(&second(1)));
    assert_eq!(sent.len(), 1, "{sent:?}");
    assert!(!sent.contains(&filter), "{sent:?}");
    assert_eq!(world.sends(|world| world.put(&second(2))), sent);
    let own = world.sends(|world| world.put(&limit("first", "a", "requests: 6")));
    assert!(own.contains(&filter) && own.is_disjoint(&sent), "{own:?}");
}

#[test]
fn new_weights_of_a_tcp_route_leave_the_listener_alone() {
    let mut world = World::new();
    let target = BTreeSet::from(["gw:TCP:90:*".to_owned()]);
    let sent = world.sends(|world| world.put(&tcp("a: 1, b: 3")));
    assert_eq!(sent, target);
    let parts = world.sent();
    let listener = parts.get(TypeUrl::Listener, "gw:TCP:90").unwrap();
    assert_eq!(listener.extensions, ["gw:TCP:90:*".into()]);
    assert_eq!(listener.clusters, Vec::<Arc<str>>::new());
    let target = parts.get(TypeUrl::ExtensionConfig, "gw:TCP:90:*").unwrap();
    assert_eq!(target.clusters.len(), 2);
}

#[test]
fn each_of_many_policies_is_counted_and_those_with_one_answer_share_a_filter() {
    let mut world = World::new();
    let names: Vec<String> = (0..20).map(|n| format!("limit-{n}")).collect();
    let mut before = BTreeMap::new();
    for (n, name) in names.iter().enumerate() {
        let service = format!("s{n}");
        world.put(&limit(name, &service, "requests: 5"));
        world.put(&route(&service, &format!("/{n}"), &format!("{service}: 1")));
        let parts = world.sent();
        let filters: BTreeMap<usize, _> = (0..=n)
            .map(|n| (n, counted(&sent_route(&parts, &format!("/{n}")))))
            .collect();
        for (n, known) in &before {
            assert_eq!(filters[n], *known, "a new policy moves none");
        }
        if n < 4 {
            let different: BTreeSet<_> = filters.values().map(|(filter, _)| filter).collect();
            assert_eq!(different.len(), n + 1);
        }
        before = filters;
    }
    // One with an answer of its own finds no filter: its route counts by itself.
    let answer = "requests: 5, onRateLimit: {status: 503}";
    world.put(&limit("answer", "other", answer));
    world.put(&route("other", "/other", "other: 1"));
    let own = sent_route(&world.sent(), "/other");
    let own = &own["typedPerFilterConfig"]["envoy.filters.http.local_ratelimit"];
    assert_eq!(own["tokenBucket"]["maxTokens"], 5);
    world.delete_limit("limit-0");
    let sent = world.sent();
    let free = sent_route(&sent, "/0");
    assert!(free.get("typedPerFilterConfig").is_none(), "{free}");
    counted(&sent_route(&sent, "/19"));
}

/// A proxy beside an application, with an outbound for bytes, one for HTTP, and an inbound.
const SIDECAR: &str = "type: Dataplane
name: client
networking:
  address: 127.0.0.1
  inbound: [{port: 80, servicePort: 8080, tags: {kuma.io/service: client, kuma.io/protocol: http}}]
  outbound:
  - {port: 1, tags: {kuma.io/service: bytes}}
  - {port: 2, tags: {kuma.io/service: pages}}
---
type: Dataplane
name: server
networking:
  address: 127.0.0.2
  inbound:
  - {port: 1, tags: {kuma.io/service: bytes, kuma.io/protocol: tcp, version: v2}}
  - {port: 2, tags: {kuma.io/service: pages, kuma.io/protocol: http, version: v2}}
---
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin, mode: PERMISSIVE}]}
";

#[test]
fn new_destinations_of_an_application_leave_its_listeners_alone() {
    let sent = |tags: &str| {
        let routes = ["bytes", "pages"].map(|service| {
            format!(
                "type: TrafficRoute\nname: {service}\nsources: [{{match: {{kuma.io/service: client}}}}]\n\
                 destinations: [{{match: {{kuma.io/service: {service}}}}}]\n\
                 conf: {{destination: {{kuma.io/service: {service}{tags}}}}}\n"
            )
        });
        let rendered = sidecar::rendered(&[SIDECAR, &routes[0], &routes[1]]);
        assert_eq!(rendered.errors, []);
        lasting_sidecar(&rendered.parts)
    };
    let (before, after) = (sent(""), sent(", version: v2"));
    let differ = |of| -> Vec<_> {
        let parts = before.of_type(of).filter(|part| {
            let after = after.get(of, &part.name).unwrap();
            after.version != part.version
        });
        parts.map(|part| part.name.clone()).collect()
    };
    assert_eq!(differ(TypeUrl::Listener), Vec::<String>::new());
    let moved = ["outbound:127.0.0.1:1:*", "outbound:127.0.0.1:2:*"];
    let tables = differ(TypeUrl::Route);
    assert_eq!([differ(TypeUrl::ExtensionConfig), tables].concat(), moved);

    // Everything is asked for by somebody, and sends where it says.
    let listener = |name| before.get(TypeUrl::Listener, name).unwrap();
    let bytes = listener("outbound:127.0.0.1:1");
    assert_eq!(bytes.extensions, ["outbound:127.0.0.1:1:*".into()]);
    let pages = listener("outbound:127.0.0.1:2");
    assert_eq!(pages.routes, ["outbound:127.0.0.1:2:*".into()]);
    let places = [TypeUrl::ExtensionConfig, TypeUrl::Route];
    for ((of, name), service) in places.into_iter().zip(moved).zip(["bytes", "pages"]) {
        let clusters = |parts: &XdsSnapshot| parts.get(of, name).unwrap().clusters.clone();
        assert_eq!(clusters(&before), [service.into()]);
        assert_eq!(clusters(&after).len(), 1);
        assert_ne!(clusters(&after), clusters(&before));
    }
    // Its chains, with TLS and without, have one table.
    let inbound = listener("inbound:127.0.0.1:80");
    assert_eq!(inbound.routes, ["inbound:127.0.0.1:80:*".into()]);
    let tables = of_type(&before, TypeUrl::Route);
    let table = &tables["inbound:127.0.0.1:80:*"];
    assert_eq!(table["name"], "inbound:127.0.0.1:80:*");
    let chains = &of_type(&before, TypeUrl::Listener)["inbound:127.0.0.1:80"]["filterChains"];
    for chain in chains.as_array().unwrap() {
        let manager = &chain["filters"].as_array().unwrap().last().unwrap()["typedConfig"];
        assert_eq!(manager["rds"]["routeConfigName"], table["name"], "{chain}");
        assert!(manager.get("routeConfig").is_none(), "{chain}");
    }
}

/// Of those who ask the application, and of those whom it asks.
#[test]
fn policies_of_other_clients_and_new_times_leave_an_applications_listeners_alone() {
    let policy = |kind: &str, source: &str, destination: &str, conf: &str| {
        format!(
            "type: {kind}\nname: new\nsources: [{{match: {{kuma.io/service: '{source}'}}}}]\n\
             destinations: [{{match: {{{destination}}}}}]\nconf: {{{conf}}}\n"
        )
    };
    let application = "kuma.io/service: client, kuma.io/protocol: http";
    let pages = "kuma.io/service: pages";
    let listeners = |documents: &[&str]| {
        let rendered = sidecar::rendered(documents);
        assert_eq!(rendered.errors, []);
        let sent = lasting_sidecar(&rendered.parts);
        let listeners = sent.of_type(TypeUrl::Listener);
        let versions: Vec<_> = listeners
            .map(|part| (part.name.clone(), part.version.clone()))
            .collect();
        assert_eq!(versions.len(), 3);
        (versions, sent)
    };
    let (before, plain) = listeners(&[SIDECAR]);
    for change in [
        policy(
            "RateLimit",
            "other",
            application,
            "http: {requests: 1, interval: 1h}",
        ),
        policy(
            "FaultInjection",
            "other",
            application,
            "abort: {httpStatus: 500, percentage: 100}",
        ),
        policy(
            "Timeout",
            "client",
            pages,
            "http: {requestTimeout: 7s, streamIdleTimeout: 7s}",
        ),
        policy("Retry", "client", pages, "http: {numRetries: 7}"),
    ] {
        let (after, sent) = listeners(&[SIDECAR, &change]);
        assert_eq!(after, before, "{change}");
        let tables = |parts: &XdsSnapshot| of_type(parts, TypeUrl::Route);
        assert_ne!(tables(&sent), tables(&plain), "{change}");
    }
}
