//! The generator with a memory: what it shares, and that it is never wrong. That it gives what the one without gives is
//! a property, see `properties`.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_mesh::{Index, ProxyId};
use torii_proto::torii::status::v1::Severity;
use torii_render::last_known_good::is_needed;
use torii_render::{
    GatewayRequest, Rendered, Renderer, RequestOutcome, TypeUrl, XdsSnapshot, explain,
    render_gateway,
};
use torii_resource::{Resource, ResourceKey};

use crate::support::{changes, resources};

const WORLD: &str = "type: Dataplane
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

struct World {
    index: Index,
    id: ProxyId,
    renderer: Renderer,
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            index: Index::new(""),
            id: ProxyId {
                mesh: "default".to_owned(),
                name: "gw".to_owned(),
            },
            renderer: Renderer::default(),
        };
        world.put(WORLD);
        world
    }

    fn put(&mut self, yaml: &str) {
        self.index.apply(changes(&resources(yaml).0));
    }

    /// With a memory, and it has to be what it is without.
    fn render(&mut self) -> Rendered {
        let view = self.index.view(&self.id).unwrap();
        let expected = render_gateway(&view);
        let rendered = self.renderer.render(&view);
        assert!(rendered.parts.iter().eq(expected.parts.iter()));
        assert_eq!(rendered.errors, expected.errors);
        assert_eq!(rendered.notes, expected.notes);
        rendered
    }
}

#[test]
fn what_a_change_does_not_reach_stays_the_same_part() {
    let mut world = World::new();
    let before = world.render().parts;
    world.put(
        "type: MeshGatewayRoute
name: second
selectors: [{match: {other: 'yes'}}]
conf: {http: {rules: [{matches: [{path: {match: EXACT, value: /c}}], backends: [{destination: {kuma.io/service: b}}]}]}}",
    );
    let after = world.render().parts;
    let differing: Vec<_> = before
        .iter()
        .zip(after.iter())
        .filter(|((_, one), (_, other))| !Arc::ptr_eq(one, other))
        .map(|((_, one), _)| one.name.as_str())
        .collect();
    assert_eq!(differing, ["gw:HTTP:81:*"]);
}

fn first_route() -> Arc<Resource> {
    let mut all = resources(WORLD).0.into_iter();
    all.find(|one| one.key.name == "first").unwrap()
}

/// Such a route can come from a global that is not ours.
#[test]
fn a_route_that_turns_bad_is_served_as_it_last_was_good() {
    let route = |path: &str, service: &str| {
        format!(
            "type: MeshGatewayRoute
name: first
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: {path}}}}}], backends: [{{destination: {{kuma.io/service: {service}}}}}]}}]}}}}"
        )
    };
    let mut world = World::new();
    let good = world.render().parts;
    let first = first_route();
    for bad in ["no-path", "none-either"] {
        let now = resources(&route(bad, "b")).0.remove(0);
        assert!(is_needed(&first, &now));
        let stand_in = (now.key.clone(), Some(first.spec.clone()));
        let change = (now.key.clone(), Some(now));
        world.index.apply_with([stand_in], [change]);
        let rendered = world.render();
        assert_eq!(rendered.parts, good);
        let mut reasons = rendered.errors.iter().map(|error| &*error.reason);
        assert!(reasons.any(|reason| reason == "the version before it is still served"));
        // Whoever asks is told the same.
        let request = GatewayRequest::get("http://example.org/a/b").unwrap();
        let explained = explain(&world.index.view(&world.id).unwrap(), &request);
        let outcome = explained.outcome;
        assert!(
            matches!(outcome, RequestOutcome::Forwarded(_)),
            "{outcome:?}"
        );
    }
    let other = resources(&route("/other", "b")).0.remove(0);
    assert!(!is_needed(&first, &other));
    let change = (other.key.clone(), Some(other));
    world
        .index
        .apply_with([(first.key.clone(), None)], [change]);
    let rendered = world.render();
    assert!(rendered.errors.is_empty());
    assert_ne!(rendered.parts, good);
}

#[test]
fn a_route_that_turns_bad_in_another_place_takes_no_rules_there() {
    let moved = "type: MeshGatewayRoute
name: first
selectors: [{match: {other: 'yes'}}]
conf: {http: {rules: [{matches: [{path: {match: PREFIX, value: no-path}}], backends: [{destination: {kuma.io/service: a}}]}]}}";
    let now = resources(moved).0.remove(0);
    assert!(!is_needed(&first_route(), &now));
}

#[test]
fn a_service_that_comes_and_goes_changes_its_endpoints_and_its_note() {
    let mut world = World::new();
    assert_eq!(world.render().notes.len(), 1);
    let b = "type: Dataplane
name: b
networking: {address: 127.0.1.2, inbound: [{port: 1, tags: {kuma.io/service: b}}]}";
    world.put(b);
    let with = world.render();
    assert!(with.notes.is_empty());
    let table = with.parts.get(ROUTE, "gw:HTTP:81:*").unwrap().clone();
    let key = ResourceKey::new("Dataplane", "default", "b");
    world.index.apply([(key, None::<Arc<Resource>>)]);
    let without = world.render();
    assert_eq!(without.notes.len(), 1);
    assert!(Arc::ptr_eq(
        &table,
        without.parts.get(ROUTE, "gw:HTTP:81:*").unwrap()
    ));
}

#[test]
fn other_tags_of_a_listener_rename_the_clusters_of_routes_that_stay() {
    let mut world = World::new();
    let before = world.render().parts;
    world.put(
        "type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 80, protocol: HTTP, tags: {new: 'yes'}}, {port: 81, protocol: HTTP, tags: {other: 'yes'}}]}",
    );
    let after = world.render().parts;
    let table = |parts: &XdsSnapshot| parts.get(ROUTE, "gw:HTTP:80:*").unwrap().clone();
    assert_ne!(table(&before).clusters, table(&after).clusters);
}

#[test]
fn a_listener_that_goes_takes_its_host_and_its_clusters_along() {
    let mut world = World::new();
    let listeners = |more: &str| {
        format!(
            "type: MeshGateway
name: gw
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{listeners: [{{port: 80, protocol: HTTP}}{more}]}}"
        )
    };
    world.put(&listeners(""));
    let before = world.render().parts;
    for more in [
        ", {port: 80, protocol: HTTP, hostname: a.com, tags: {x: y}}",
        ", {port: 90, protocol: HTTP, tags: {x: y}}",
    ] {
        world.put(&listeners(more));
        assert_ne!(world.render().parts, before);
        world.put(&listeners(""));
        assert_eq!(world.render().parts, before);
    }
}

#[test]
fn of_destinations_with_one_cluster_name_the_first_route_by_name_has_it() {
    // The name of a cluster is a hash of the tags one after the other: `a: bc` and `ab: c` are one.
    let route = |name: &str, path: &str, tag: &str| {
        format!(
            "type: MeshGatewayRoute
name: {name}
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: EXACT, value: {path}}}}}], backends: [{{destination: {{{tag}, kuma.io/service: \
             a}}}}]}}]}}}}"
        )
    };
    let mut world = World::new();
    world.put(
        "type: Dataplane
name: a
networking: {address: 127.0.1.1, inbound: [{port: 1, tags: {kuma.io/service: a, a: bc}}]}",
    );
    world.render();
    for (name, nobody) in [("w", true), ("y", false)] {
        world.put(&route("x", "/mid", "a: bc"));
        world.render();
        world.put(&route(name, "/long", "ab: c"));
        let notes = world.render().notes;
        let noted = notes.iter().any(|note| note.resource.name == name);
        assert_eq!(noted, nobody, "{notes:?}");
        let key = ResourceKey::new("MeshGatewayRoute", "default", name);
        world.index.apply([(key, None::<Arc<Resource>>)]);
    }
}

#[test]
fn a_match_that_no_request_comes_to_is_noted_as_long_as_that_is_so() {
    let route = |name: &str, kind: &str, path: &str| {
        format!(
            "type: MeshGatewayRoute
name: {name}
selectors: [{{match: {{kuma.io/service: gw}}}}]
conf: {{http: {{rules: [{{matches: [{{path: {{match: {kind}, value: '{path}'}}}}], backends: [{{destination: {{kuma.io/service: a}}}}]}}]}}}}"
        )
    };
    let mut world = World::new();
    let hidden = |world: &mut World| {
        let notes = world.render().notes.into_iter();
        notes
            .filter(|note| note.reason.contains("can never match"))
            .map(|note| note.resource.name)
            .collect::<Vec<_>>()
    };
    world.put(&route("numbers", "REGEX", "/n/[0-9]+"));
    assert!(hidden(&mut world).is_empty());
    world.put(&route("everything", "PREFIX", "/"));
    assert_eq!(hidden(&mut world), ["numbers", "numbers"], "on both ports");
    world.put(&route("everything", "PREFIX", "/e"));
    assert!(hidden(&mut world).is_empty());
    world.put(&route("everything", "PREFIX", "/e/../f"));
    assert_eq!(hidden(&mut world), ["everything", "everything"]);
}

#[test]
fn a_route_that_no_listener_has_anything_for_is_noted() {
    let mut world = World::new();
    world.put(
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
        world.put(&route(hostname));
        let notes = world.render().notes;
        let found = notes
            .iter()
            .any(|note| note.reason.starts_with("serves nothing"));
        assert_eq!(found, noted, "{hostname}: {notes:?}");
    }
}

/// An application that fails its `serviceProbe`, say: visitors get errors, and `--wait` must not call that served.
#[test]
fn a_service_that_is_out_of_use_is_an_outage_and_one_that_nobody_has_yet_is_not() {
    let mut world = World::new();
    let severities = |world: &mut World| {
        let notes = world.render().notes;
        let notes = notes
            .iter()
            .map(|note| (note.resource.name.clone(), note.severity));
        // Once for each listener.
        notes.collect::<BTreeSet<_>>()
    };
    let nobody_yet = ("second".to_owned(), Severity::Degraded);
    assert_eq!(severities(&mut world), [nobody_yet.clone()].into());
    world.put(
        "type: Dataplane
name: a
networking: {address: 127.0.1.1, inbound: [{port: 1, state: NotReady, tags: {kuma.io/service: a}}]}",
    );
    let down = ("first".to_owned(), Severity::Outage);
    assert_eq!(severities(&mut world), [down, nobody_yet].into());
}
