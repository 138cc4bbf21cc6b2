//! Tests that a change resends only the affected xDS resources, so that rate limit counters and
//! connections are preserved.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use torii_index::{Index, ProxyId};
use torii_pipeline::{GroupRenderer, PerProxyInput, PerProxyRenderer, TableForms};
use torii_render::{TypeUrl, XdsSnapshot, split_sidecar_listeners};
use torii_resource::{ResourceKey, Revision};

use crate::sidecar;
use crate::support::{changes, parse_resources, resources_as_json};

const RESOURCES: &str = "type: Dataplane
name: gw
networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}
---
type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 80, protocol: HTTP}, {port: 90, protocol: TCP, tags: {port: tcp}}]}";

/// A gateway group, rendered the way a zone sends it.
struct Fixture {
    index: Index,
    renderer: GroupRenderer,
    proxy_renderer: PerProxyRenderer,
    tables: TableForms,
    created: BTreeMap<ResourceKey, Revision>,
}

impl Fixture {
    fn new() -> Self {
        let mut fixture = Self {
            index: Index::new(""),
            renderer: GroupRenderer::default(),
            proxy_renderer: PerProxyRenderer::default(),
            tables: TableForms::new(None, false),
            created: BTreeMap::new(),
        };
        fixture.put(RESOURCES);
        fixture.put(&route("limited", "/limited", "a: 1"));
        fixture.put(&tcp_route("a: 1"));
        fixture
    }

    /// Applies resources. An updated resource keeps its original creation revision.
    fn put(&mut self, yaml: &str) {
        let mut all = parse_resources(yaml).0;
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

    fn snapshot(&mut self) -> XdsSnapshot {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        };
        let view = self.index.view(&id).unwrap();
        let shared = self.renderer.render(&view.group);
        let rendered = self
            .proxy_renderer
            .render(&shared, &PerProxyInput::new(view.proxy.clone()));
        assert_eq!(rendered.errors, []);
        let snapshot = self
            .proxy_renderer
            .encode(&shared, &rendered.resources, &mut self.tables);
        // The cached result must equal an uncached one.
        let mut fresh = (PerProxyRenderer::default(), TableForms::new(None, false));
        assert_eq!(
            fresh.0.encode(&shared, &rendered.resources, &mut fresh.1),
            snapshot
        );
        snapshot
    }

    /// Returns the names of the listeners, route configurations and extensions that a change
    /// resends.
    fn resent_by(&mut self, change: impl FnOnce(&mut Self)) -> BTreeSet<String> {
        let before = self.snapshot();
        change(self);
        let after = self.snapshot();
        let types = [TypeUrl::Listener, TypeUrl::Route, TypeUrl::ExtensionConfig];
        let changed = types.into_iter().flat_map(|type_url| {
            let before = &before;
            after.of_type(type_url).filter_map(move |resource| {
                let previous = before.get(type_url, &resource.name);
                let same = previous.is_some_and(|previous| previous.version == resource.version);
                (!same).then(|| resource.name.clone())
            })
        });
        changed.collect()
    }
}

/// Formats backends from weights written as `service: weight, ...`.
fn backends(weights: &str) -> String {
    let backend = |pair: &str| {
        let (service, weight) = pair.split_once(": ").unwrap();
        format!("{{weight: {weight}, destination: {{kuma.io/service: {service}}}}}")
    };
    let all: Vec<_> = weights.split(", ").map(backend).collect();
    format!("backends: [{}]", all.join(", "))
}

fn route(name: &str, path: &str, weights: &str) -> String {
    let backends = backends(weights);
    format!(
        "type: MeshGatewayRoute\nname: {name}\nselectors: [{{match: {{kuma.io/service: gw}}}}]\n\
         conf: {{http: {{rules: [{{matches: [{{path: {{match: EXACT, value: {path}}}}}], {backends}}}]}}}}"
    )
}

fn tcp_route(weights: &str) -> String {
    let backends = backends(weights);
    format!(
        "type: MeshGatewayRoute\nname: tcp\nselectors: [{{match: {{port: tcp}}}}]\nconf: {{tcp: {{rules: [{{{backends}}}]}}}}"
    )
}

fn rate_limit(name: &str, service: &str, http: &str) -> String {
    format!(
        "type: RateLimit\nname: {name}\nsources: [{{match: {{kuma.io/service: gw}}}}]\n\
         destinations: [{{match: {{kuma.io/service: {service}}}}}]\nconf: {{http: {{interval: 1h, {http}}}}}"
    )
}

/// Returns the rendered route for `path`.
fn rendered_route(snapshot: &XdsSnapshot, path: &str) -> Value {
    let tables = resources_as_json(snapshot, TypeUrl::Route);
    let hosts = tables["gw:HTTP:80:*"]["virtualHosts"].as_array().unwrap();
    let mut routes = hosts
        .iter()
        .flat_map(|host| host["routes"].as_array().unwrap());
    let found = routes.find(|route| route["match"]["path"] == path);
    found.unwrap().clone()
}

/// Returns the name of the rate limit filter that is enabled for a route, and the route's rate
/// limit metadata.
fn rate_limit_filter(route: &Value) -> (String, Value) {
    let filters = route["typedPerFilterConfig"].as_object().unwrap();
    let mut enabled = filters
        .iter()
        .filter(|(_, config)| config.get("config").is_some());
    let (filter, _) = enabled.next().expect("route should enable a filter");
    assert!(enabled.next().is_none());
    let names = &route["metadata"]["filterMetadata"]["envoy.filters.http.local_ratelimit"];
    (filter.clone(), names.clone())
}

#[test]
fn route_or_policy_change_preserves_other_rate_limit_counters() {
    let mut fixture = Fixture::new();
    fixture.put(&rate_limit("first", "a", "requests: 5"));
    let (filter, names) = rate_limit_filter(&rendered_route(&fixture.snapshot(), "/limited"));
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
        assert_eq!(
            fixture.resent_by(|fixture| fixture.put(&change)),
            table,
            "{change}"
        );
        let now = rate_limit_filter(&rendered_route(&fixture.snapshot(), "/limited"));
        assert_eq!(now, (filter.clone(), names.clone()), "{change}");
    }
    // A second policy gets its own filter, and changing that policy resends only this filter.
    let second = |requests| rate_limit("second", "b", &format!("requests: {requests}"));
    let sent = fixture.resent_by(|fixture| fixture.put(&second(1)));
    assert_eq!(sent.len(), 1, "{sent:?}");
    assert!(!sent.contains(&filter), "{sent:?}");
    assert_eq!(fixture.resent_by(|fixture| fixture.put(&second(2))), sent);
    let resent = fixture.resent_by(|fixture| fixture.put(&rate_limit("first", "a", "requests: 6")));
    assert!(
        resent.contains(&filter) && resent.is_disjoint(&sent),
        "{resent:?}"
    );
}

#[test]
fn tcp_weight_change_does_not_resend_listener() {
    let mut fixture = Fixture::new();
    let target = BTreeSet::from(["gw:TCP:90:*".to_owned()]);
    let sent = fixture.resent_by(|fixture| fixture.put(&tcp_route("a: 1, b: 3")));
    assert_eq!(sent, target);
    let snapshot = fixture.snapshot();
    let listener = snapshot.get(TypeUrl::Listener, "gw:TCP:90").unwrap();
    assert_eq!(listener.extensions, ["gw:TCP:90:*".into()]);
    assert_eq!(listener.clusters, Vec::<Arc<str>>::new());
    let target = snapshot
        .get(TypeUrl::ExtensionConfig, "gw:TCP:90:*")
        .unwrap();
    assert_eq!(target.clusters.len(), 2);
}

#[test]
fn rate_limit_policies_with_same_response_share_filters() {
    let mut fixture = Fixture::new();
    let names: Vec<String> = (0..20).map(|n| format!("limit-{n}")).collect();
    let mut before = BTreeMap::new();
    for (n, name) in names.iter().enumerate() {
        let service = format!("s{n}");
        fixture.put(&rate_limit(name, &service, "requests: 5"));
        fixture.put(&route(&service, &format!("/{n}"), &format!("{service}: 1")));
        let snapshot = fixture.snapshot();
        let filters: BTreeMap<usize, _> = (0..=n)
            .map(|n| {
                (
                    n,
                    rate_limit_filter(&rendered_route(&snapshot, &format!("/{n}"))),
                )
            })
            .collect();
        for (n, previous) in &before {
            assert_eq!(
                filters[n], *previous,
                "a new policy must not move existing policies"
            );
        }
        if n < 4 {
            let different: BTreeSet<_> = filters.values().map(|(filter, _)| filter).collect();
            assert_eq!(different.len(), n + 1);
        }
        before = filters;
    }
    // No filter is left for a policy with a custom response, so its route has its own token bucket.
    let custom_response = "requests: 5, onRateLimit: {status: 503}";
    fixture.put(&rate_limit("answer", "other", custom_response));
    fixture.put(&route("other", "/other", "other: 1"));
    let local_limit = rendered_route(&fixture.snapshot(), "/other");
    let local_limit = &local_limit["typedPerFilterConfig"]["envoy.filters.http.local_ratelimit"];
    assert_eq!(local_limit["tokenBucket"]["maxTokens"], 5);
    fixture.delete_limit("limit-0");
    let sent = fixture.snapshot();
    let unlimited = rendered_route(&sent, "/0");
    assert!(
        unlimited.get("typedPerFilterConfig").is_none(),
        "{unlimited}"
    );
    rate_limit_filter(&rendered_route(&sent, "/19"));
}

/// A sidecar with a TCP outbound, an HTTP outbound and an inbound.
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
fn sidecar_destination_change_does_not_resend_listeners() {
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
        split_sidecar_listeners(&rendered.resources)
    };
    let before = sent("");
    let after = sent(", version: v2");
    let changed_names = |type_url| -> Vec<_> {
        let changed = before.of_type(type_url).filter(|resource| {
            let after = after.get(type_url, &resource.name).unwrap();
            after.version != resource.version
        });
        changed.map(|resource| resource.name.clone()).collect()
    };
    assert_eq!(changed_names(TypeUrl::Listener), Vec::<String>::new());
    let moved = ["outbound:127.0.0.1:1:*", "outbound:127.0.0.1:2:*"];
    let tables = changed_names(TypeUrl::Route);
    assert_eq!(
        [changed_names(TypeUrl::ExtensionConfig), tables].concat(),
        moved
    );

    // Each resource is referenced by a listener and declares the clusters that it routes to.
    let listener = |name| before.get(TypeUrl::Listener, name).unwrap();
    let tcp_listener = listener("outbound:127.0.0.1:1");
    assert_eq!(tcp_listener.extensions, ["outbound:127.0.0.1:1:*".into()]);
    let pages = listener("outbound:127.0.0.1:2");
    assert_eq!(pages.routes, ["outbound:127.0.0.1:2:*".into()]);
    let types = [TypeUrl::ExtensionConfig, TypeUrl::Route];
    for ((type_url, name), service) in types.into_iter().zip(moved).zip(["bytes", "pages"]) {
        let clusters =
            |snapshot: &XdsSnapshot| snapshot.get(type_url, name).unwrap().clusters.clone();
        assert_eq!(clusters(&before), [service.into()]);
        assert_eq!(clusters(&after).len(), 1);
        assert_ne!(clusters(&after), clusters(&before));
    }
    // The inbound's TLS and plaintext filter chains share one route configuration.
    let inbound = listener("inbound:127.0.0.1:80");
    assert_eq!(inbound.routes, ["inbound:127.0.0.1:80:*".into()]);
    let tables = resources_as_json(&before, TypeUrl::Route);
    let table = &tables["inbound:127.0.0.1:80:*"];
    assert_eq!(table["name"], "inbound:127.0.0.1:80:*");
    let chains =
        &resources_as_json(&before, TypeUrl::Listener)["inbound:127.0.0.1:80"]["filterChains"];
    for chain in chains.as_array().unwrap() {
        let manager = &chain["filters"].as_array().unwrap().last().unwrap()["typedConfig"];
        assert_eq!(manager["rds"]["routeConfigName"], table["name"], "{chain}");
        assert!(manager.get("routeConfig").is_none(), "{chain}");
    }
}

/// Covers both inbound and outbound policies.
#[test]
fn sidecar_policy_changes_do_not_resend_listeners() {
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
        let sent = split_sidecar_listeners(&rendered.resources);
        let listeners = sent.of_type(TypeUrl::Listener);
        let versions: Vec<_> = listeners
            .map(|resource| (resource.name.clone(), resource.version.clone()))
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
        let tables = |snapshot: &XdsSnapshot| resources_as_json(snapshot, TypeUrl::Route);
        assert_ne!(tables(&sent), tables(&plain), "{change}");
    }
}
