//! Tests what the caching renderer reuses, and that its output is never stale. Equivalence with
//! uncached rendering is also a property test in `properties`.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_api_types::explain::{GatewayRequest, RequestOutcome};
use torii_explain::explain;
use torii_index::{Index, ProxyId};
use torii_pipeline::{Renderer, render_gateway};
use torii_render::{Rendered, TypeUrl, XdsSnapshot};
use torii_resource::{Resource, ResourceKey};
use torii_status_proto::status::v1::Severity;
use torii_translate::last_known_good::is_needed;

use crate::support::{changes, parse_resources};

const RESOURCES: &str = "type: Dataplane
name: gw
networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}
---
type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 80, protocol: HTTP}, {port: 81, protocol: HTTP, tags: {other: 'yes'}}]}
---
type: Dataplane
name: a
networking: {address: 127.0.1.1, inbound: [{port: 1, tags: {kuma.io/service: a}}]}
---
type: MeshGatewayRoute
name: first
selectors: [{match: {kuma.io/service: gw}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: /a}}], backends: [{destination: {kuma.io/service: a}}]}]}}
---
type: MeshGatewayRoute
name: second
selectors: [{match: {other: 'yes'}}]
conf: {http: {rules: [{matches: [{path: {match: EXACT, value: /b}}], backends: [{destination: {kuma.io/service: b}}]}]}}";

const ROUTE: TypeUrl = TypeUrl::Route;

struct Fixture {
    index: Index,
    id: ProxyId,
    renderer: Renderer,
}

impl Fixture {
    fn new() -> Self {
        let mut fixture = Self {
            index: Index::new(""),
            id: ProxyId {
                mesh: "default".to_owned(),
                name: "gw".to_owned(),
            },
            renderer: Renderer::default(),
        };
        fixture.put(RESOURCES);
        fixture
    }

    fn put(&mut self, yaml: &str) {
        self.index.apply(changes(&parse_resources(yaml).0));
    }

    /// Renders with the cache and asserts that the result equals an uncached render.
    fn render(&mut self) -> Rendered {
        let view = self.index.view(&self.id).unwrap();
        let expected = render_gateway(&view);
        let rendered = self.renderer.render(&view);
        assert!(rendered.resources.iter().eq(expected.resources.iter()));
        assert_eq!(rendered.errors, expected.errors);
        assert_eq!(rendered.notes, expected.notes);
        rendered
    }
}

#[test]
fn unaffected_resources_are_reused() {
    let mut fixture = Fixture::new();
    let before = fixture.render().resources;
    fixture.put(
        "type: MeshGatewayRoute
name: second
selectors: [{match: {other: 'yes'}}]
conf: {http: {rules: [{matches: [{path: {match: EXACT, value: /c}}], backends: [{destination: {kuma.io/service: b}}]}]}}",
    );
    let after = fixture.render().resources;
    let differing: Vec<_> = before
        .iter()
        .zip(after.iter())
        .filter(|((_, item), (_, other))| !Arc::ptr_eq(item, other))
        .map(|((_, item), _)| item.name.as_str())
        .collect();
    assert_eq!(differing, ["gw:HTTP:81:*"]);
}

fn first_route() -> Arc<Resource> {
    parse_resources(RESOURCES)
        .0
        .into_iter()
        .find(|item| item.key.name == "first")
        .unwrap()
}

/// A Kuma global control plane can send such a route.
#[test]
fn invalid_route_is_served_from_last_known_good_version() {
    let route = |path: &str, service: &str| {
        format!(
            "type: MeshGatewayRoute
name: first
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: {path}}}}}], backends: [{{destination: {{kuma.io/service: {service}}}}}]}}]}}}}"
        )
    };
    let mut fixture = Fixture::new();
    let valid = fixture.render().resources;
    let first = first_route();
    for invalid_path in ["no-path", "none-either"] {
        let updated = parse_resources(&route(invalid_path, "b")).0.remove(0);
        assert!(is_needed(&first, &updated));
        let last_known_good = (updated.key.clone(), Some(first.spec.clone()));
        let change = (updated.key.clone(), Some(updated));
        fixture.index.apply_with([last_known_good], [change]);
        let rendered = fixture.render();
        assert_eq!(rendered.resources, valid);
        let mut reasons = rendered.errors.iter().map(|error| &*error.reason);
        assert!(
            reasons.any(|reason| reason == "the last known good version is still being served")
        );
        // `explain` uses the same version.
        let request = GatewayRequest::get("http://example.org/a/b").unwrap();
        let explained = explain(&fixture.index.view(&fixture.id).unwrap(), &request);
        let outcome = explained.outcome;
        assert!(
            matches!(outcome, RequestOutcome::Forwarded(_)),
            "{outcome:?}"
        );
    }
    let other = parse_resources(&route("/other", "b")).0.remove(0);
    assert!(!is_needed(&first, &other));
    let change = (other.key.clone(), Some(other));
    fixture
        .index
        .apply_with([(first.key.clone(), None)], [change]);
    let rendered = fixture.render();
    assert!(rendered.errors.is_empty());
    assert_ne!(rendered.resources, valid);
}

#[test]
fn last_known_good_route_is_dropped_when_selectors_change() {
    let moved = "type: MeshGatewayRoute
name: first
selectors: [{match: {other: 'yes'}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: no-path}}], backends: [{destination: {kuma.io/service: a}}]}]}}";
    let updated = parse_resources(moved).0.remove(0);
    assert!(!is_needed(&first_route(), &updated));
}

#[test]
fn adding_and_removing_service_changes_only_endpoints_and_note() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.render().notes.len(), 1);
    let b = "type: Dataplane
name: b
networking: {address: 127.0.1.2, inbound: [{port: 1, tags: {kuma.io/service: b}}]}";
    fixture.put(b);
    let with_service = fixture.render();
    assert!(with_service.notes.is_empty());
    let table = with_service
        .resources
        .get(ROUTE, "gw:HTTP:81:*")
        .unwrap()
        .clone();
    let key = ResourceKey::new("Dataplane", "default", "b");
    fixture.index.apply([(key, None::<Arc<Resource>>)]);
    let without_service = fixture.render();
    assert_eq!(without_service.notes.len(), 1);
    assert!(Arc::ptr_eq(
        &table,
        without_service
            .resources
            .get(ROUTE, "gw:HTTP:81:*")
            .unwrap()
    ));
}

#[test]
fn listener_tag_change_renames_clusters_of_unchanged_routes() {
    let mut fixture = Fixture::new();
    let before = fixture.render().resources;
    fixture.put(
        "type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 80, protocol: HTTP, tags: {new: 'yes'}}, {port: 81, protocol: HTTP, tags: {other: 'yes'}}]}",
    );
    let after = fixture.render().resources;
    let table = |snapshot: &XdsSnapshot| snapshot.get(ROUTE, "gw:HTTP:80:*").unwrap().clone();
    assert_ne!(table(&before).clusters, table(&after).clusters);
}

#[test]
fn removing_listener_removes_its_virtual_host_and_clusters() {
    let mut fixture = Fixture::new();
    let listeners = |more: &str| {
        format!(
            "type: MeshGateway
name: gw
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{listeners: [{{port: 80, protocol: HTTP}}{more}]}}"
        )
    };
    fixture.put(&listeners(""));
    let before = fixture.render().resources;
    for more in [
        ", {port: 80, protocol: HTTP, hostname: a.com, tags: {x: y}}",
        ", {port: 90, protocol: HTTP, tags: {x: y}}",
    ] {
        fixture.put(&listeners(more));
        assert_ne!(fixture.render().resources, before);
        fixture.put(&listeners(""));
        assert_eq!(fixture.render().resources, before);
    }
}

#[test]
fn cluster_name_collision_is_won_by_first_route_by_name() {
    // A cluster name is a hash of the concatenated tags, so `a: bc` and `ab: c` collide.
    let route = |name: &str, path: &str, tag: &str| {
        format!(
            "type: MeshGatewayRoute
name: {name}
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: EXACT, value: {path}}}}}], backends: [{{destination: {{{tag}, kuma.io/service: \
             a}}}}]}}]}}}}"
        )
    };
    let mut fixture = Fixture::new();
    fixture.put(
        "type: Dataplane
name: a
networking: {address: 127.0.1.1, inbound: [{port: 1, tags: {kuma.io/service: a, a: bc}}]}",
    );
    fixture.render();
    for (name, expect_note) in [("w", true), ("y", false)] {
        fixture.put(&route("x", "/mid", "a: bc"));
        fixture.render();
        fixture.put(&route(name, "/long", "ab: c"));
        let notes = fixture.render().notes;
        let noted = notes.iter().any(|note| note.resource.name == name);
        assert_eq!(noted, expect_note, "{notes:?}");
        let key = ResourceKey::new("MeshGatewayRoute", "default", name);
        fixture.index.apply([(key, None::<Arc<Resource>>)]);
    }
}

#[test]
fn unreachable_match_is_reported_while_shadowed() {
    let route = |name: &str, kind: &str, path: &str| {
        format!(
            "type: MeshGatewayRoute
name: {name}
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: {kind}, value: '{path}'}}}}], backends: [{{destination: {{kuma.io/service: a}}}}]}}]}}}}"
        )
    };
    let mut fixture = Fixture::new();
    let shadowed = |fixture: &mut Fixture| {
        fixture
            .render()
            .notes
            .into_iter()
            .filter(|note| note.reason.contains("can never match"))
            .map(|note| note.resource.name)
            .collect::<Vec<_>>()
    };
    fixture.put(&route("numbers", "REGEX", "/n/[0-9]+"));
    assert!(shadowed(&mut fixture).is_empty());
    fixture.put(&route("everything", "PREFIX", "/"));
    assert_eq!(
        shadowed(&mut fixture),
        ["numbers", "numbers"],
        "on both ports"
    );
    fixture.put(&route("everything", "PREFIX", "/e"));
    assert!(shadowed(&mut fixture).is_empty());
    fixture.put(&route("everything", "PREFIX", "/e/../f"));
    assert_eq!(shadowed(&mut fixture), ["everything", "everything"]);
}

#[test]
fn route_without_matching_listener_is_reported() {
    let mut fixture = Fixture::new();
    fixture.put(
        "type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 80, protocol: HTTP, hostname: '*.a.com'}, {port: 81, protocol: TCP}]}",
    );
    let route = |hostname: &str| {
        format!(
            "type: MeshGatewayRoute
name: first
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{hostnames: [{hostname}], rules: [{{matches: [{{method: GET}}], backends: [{{destination: {{kuma.io/service: a}}}}]}}]}}}}"
        )
    };
    for (hostname, noted) in [("x.a.com", false), ("'*.com'", false), ("b.com", true)] {
        fixture.put(&route(hostname));
        let notes = fixture.render().notes;
        let found = notes.iter().any(|note| {
            note.reason
                .starts_with("has no effect: no selected listener")
        });
        assert_eq!(found, noted, "{hostname}: {notes:?}");
    }
}

/// For example, an application fails its `serviceProbe`. Clients get errors, so `--wait` must not
/// report the change as served.
#[test]
fn unready_and_missing_services_are_errors() {
    let mut fixture = Fixture::new();
    let severities = |fixture: &mut Fixture| {
        let notes = fixture.render().notes;
        let notes = notes
            .iter()
            .map(|note| (note.resource.name.clone(), note.severity));
        // Notes are reported once per listener.
        notes.collect::<BTreeSet<_>>()
    };
    let missing = ("second".to_owned(), Severity::Error);
    assert_eq!(severities(&mut fixture), [missing.clone()].into());
    fixture.put(
        "type: Dataplane
name: a
networking: {address: 127.0.1.1, inbound: [{port: 1, state: NotReady, tags: {kuma.io/service: a}}]}",
    );
    let down = ("first".to_owned(), Severity::Error);
    assert_eq!(severities(&mut fixture), [down, missing].into());
}

/// Returns `NAME FIELD` of each problem that is an error.
fn error_locations(fixture: &mut Fixture) -> Vec<String> {
    let Rendered { errors, notes, .. } = fixture.render();
    let all = errors.iter().chain(&notes);
    let errors = all
        .filter(|problem| problem.severity != Severity::Warning)
        .map(|error| format!("{} {}", error.resource.name, error.field));
    // The second route never has endpoints.
    let errors =
        errors.filter(|error| !(error.starts_with("second") && error.ends_with("destination")));
    errors.collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn whatever_patches_remove_is_reported() {
    let listeners = [
        "all conf.modifications",
        "gw conf.listeners[0]",
        "gw conf.listeners[1]",
    ];
    let rows: [(&str, &[&str]); 10] = [
        (
            "{listener: {operation: patch, value: 'address: {socket_address: {address: 0.0.0.0}}'}}",
            &[],
        ),
        (
            "{listener: {operation: patch, value: 'address: {socket_address: {address: 127.0.0.9}}'}}",
            &listeners,
        ),
        (
            "{cluster: {operation: patch, value: 'connect_timeout: 3s'}}",
            &[],
        ),
        (
            "{listener: {operation: patch, value: 'tcp_backlog_size: 7'}}",
            &[],
        ),
        ("{listener: {operation: remove}}", &listeners),
        (
            "{listener: {operation: patch, value: 'address: {socket_address: {port_value: 99}}'}}",
            &listeners,
        ),
        ("{networkFilter: {operation: remove}}", &listeners),
        (
            "{httpFilter: {operation: remove, match: {name: envoy.filters.http.router}}}",
            &listeners,
        ),
        (
            "{virtualHost: {operation: remove}}",
            &[
                "all conf.modifications",
                "first conf.http.rules[0].matches[0]",
                "second conf.http.rules[0].matches[0]",
            ],
        ),
        (
            "{cluster: {operation: remove}}",
            &[
                "all conf.modifications",
                "first conf.http.rules[0].backends[0]",
                "second conf.http.rules[0].backends[0]",
            ],
        ),
    ];
    let template = |conf: &str| {
        let mut fixture = Fixture::new();
        fixture.put(&format!(
            "type: ProxyTemplate\nname: all\nselectors: [{{match: {{kuma.io/service: '*'}}}}]\nconf: {conf}"
        ));
        error_locations(&mut fixture)
    };
    for (modification, expected) in rows {
        let conf = format!("{{imports: [gateway-proxy], modifications: [{modification}]}}");
        assert_eq!(template(&conf), expected, "{modification}");
    }
    assert_eq!(
        template("{imports: [default-proxy]}"),
        ["all conf.imports", listeners[1], listeners[2]]
    );
}

#[test]
fn backend_that_denies_gateway_is_reported_until_it_is_allowed() {
    let mut fixture = Fixture::new();
    fixture.put("type: Mesh\nname: default\nmtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}");
    let mut errors = |source: Option<&str>| {
        if let Some(source) = source {
            fixture.put(&format!(
                "type: TrafficPermission\nname: to-a\nsources: [{{match: {{kuma.io/service: {source}}}}}]\n\
                 destinations: [{{match: {{kuma.io/service: a}}}}]"
            ));
        }
        let mut errors = error_locations(&mut fixture);
        // The fixture has no CA.
        errors.retain(|error| !error.starts_with("default"));
        errors
    };
    let backend = "first conf.http.rules[0].backends[0].destination";
    assert_eq!(errors(None), [backend]);
    assert_eq!(errors(Some("other")), [backend, "to-a sources"]);
    assert_eq!(errors(Some("gw")), [""; 0]);
}

#[test]
fn route_hostname_that_no_certificate_covers_is_reported() {
    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tls");
    let pem = ["prime256v1.crt", "prime256v1.key"]
        .map(|name| std::fs::read_to_string(format!("{dir}/{name}")).unwrap());
    let mut fixture = Fixture::new();
    fixture.put(&format!(
        "type: MeshGateway\nname: gw\nselectors: [{{match: {{kuma.io/service: gw}}}}]\nconf: {{listeners: [{{port: 443, \
         protocol: HTTPS, tls: {{mode: TERMINATE, certificates: [{{inlineString: {:?}}}]}}}}]}}",
        pem.concat()
    ));
    assert_eq!(error_locations(&mut fixture), [""; 0]);
    fixture.put(
        "type: MeshGatewayRoute\nname: first\nselectors: [{match: {kuma.io/service: gw}}]\nconf: {http: {hostnames: [uncertified.test], \
         rules: [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: a}}]}]}}",
    );
    assert_eq!(
        error_locations(&mut fixture),
        [
            "first conf.http.hostnames[0]",
            "gw conf.listeners[0].tls.certificates"
        ]
    );
}
