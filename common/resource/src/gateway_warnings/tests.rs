use std::sync::Arc;

use super::{depend_on_change, for_mesh, related};
use crate::format::universal;
use crate::{Resource, Stamp, kinds};

fn gateway(listeners: &str) -> String {
    format!(
        "{{type: MeshGateway, mesh: m, name: gw, selectors: [{{match: {{kuma.io/service: gw}}}}], conf: {{listeners: [{listeners}]}}}}"
    )
}

fn route(name: &str, hostnames: &str, prefix: &str) -> String {
    format!(
        "{{type: MeshGatewayRoute, mesh: m, name: {name}, selectors: [{{match: {{kuma.io/service: gw}}}}], conf: {{http: {{hostnames: [{hostnames}], \
         rules: [{{matches: [{{path: {{match: PREFIX, value: {prefix}}}}}], backends: [{{destination: {{kuma.io/service: app}}}}]}}]}}}}}}"
    )
}

fn policy(kind: &str, source: &str, destination: &str) -> String {
    format!(
        "{{type: {kind}, mesh: m, name: p, sources: [{{match: {{kuma.io/service: {source}}}}}], destinations: [{{match: {{kuma.io/service: {destination}}}}}]}}"
    )
}

fn parse(documents: &[String]) -> Vec<Arc<Resource>> {
    let parsed = documents.iter().map(|text| {
        let parsed = universal::parse(text, "test").unwrap().remove(0).resource;
        Resource {
            key: parsed.key,
            labels: parsed.labels,
            spec: parsed.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        }
    });
    parsed.map(Arc::new).collect()
}

/// Returns `NAME FIELD` for each warning after a write of the resource `written`, or of all.
fn warned_after(documents: &[String], written: Option<&str>) -> Vec<String> {
    let warnings = for_mesh(&parse(documents), &|key| {
        written.is_none_or(|name| key.name == name)
    });
    warnings
        .iter()
        .map(|warning| format!("{} {}", warning.resource.name, warning.field))
        .collect()
}

fn warned(documents: &[String]) -> Vec<String> {
    warned_after(documents, None)
}

const ANY_HOST: &str = "{port: 80, protocol: HTTP}";
const WILDCARD: &str = "{port: 80, protocol: HTTP, hostname: '*.a.com'}";
const CROSS_MESH: &str = "{port: 81, protocol: HTTP, crossMesh: true}";

#[test]
fn route_narrower_than_wildcard_listener_is_reported() {
    for (listener, hostnames, expected) in [
        (WILDCARD, "x.a.com", &["r conf.http.hostnames[0]"][..]),
        (
            WILDCARD,
            "b.com, '*.X.a.com'",
            &["r conf.http.hostnames[1]"],
        ),
        (WILDCARD, "x.a.com, '*.a.com'", &[]),
        (WILDCARD, "'*.com'", &[]),
        (WILDCARD, "", &[]),
        (ANY_HOST, "x.a.com", &[]),
        (
            "{port: 80, protocol: HTTP, hostname: x.a.com}",
            "x.a.com",
            &[],
        ),
    ] {
        let documents = [gateway(listener), route("r", hostnames, "/")];
        assert_eq!(warned(&documents), expected, "{listener} {hostnames}");
    }
}

#[test]
fn route_skipped_for_named_host_is_reported_on_write_of_either_route() {
    let documents = [
        gateway(ANY_HOST),
        route("acme", "", "/.well-known"),
        route("copy", "blog.com", "/.well-known"),
        route("shop", "shop.com", "/"),
    ];
    for written in ["gw", "acme", "shop"] {
        let warnings = warned_after(&documents, Some(written));
        assert_eq!(warnings, ["acme conf.http.hostnames"], "{written}");
    }
    assert!(warned_after(&documents, Some("copy")).is_empty());
}

#[test]
fn route_that_named_host_overrides_or_inherits_is_not_reported() {
    let documents = [
        gateway(ANY_HOST),
        route("default", "", "/"),
        route("shop", "shop.a.com", "/cart"),
        route("sites", "'*.a.com'", "/"),
    ];
    assert!(warned(&documents).is_empty());
}

#[test]
fn route_of_wildcard_listener_skipped_for_named_host_is_reported() {
    let select =
        |route: String, tag: &str| route.replace("service: gw", &format!("service: gw, l: {tag}"));
    let documents = [
        gateway(
            "{port: 80, protocol: HTTP, tags: {l: any}}, {port: 80, protocol: HTTP, hostname: '*.a.com', tags: {l: wild}}",
        ),
        select(route("shop", "shop.a.com", "/cart"), "any"),
        select(route("sites", "", "/"), "wild"),
    ];
    assert_eq!(warned(&documents), ["sites conf.http.hostnames"]);
}

#[test]
fn cross_mesh_listener_whose_tags_match_another_port_is_reported() {
    let first = "gw conf.listeners[0].tags";
    let second = "gw conf.listeners[1].tags";
    for (tags, port, other_tags, expected) in [
        ("", 82, "", &[first, second][..]),
        ("", 82, "a: b", &[first]),
        ("a: a", 82, "a: b", &[]),
        ("", 81, "", &[]),
    ] {
        let listeners = format!(
            "{{port: 81, protocol: HTTP, crossMesh: true, hostname: a.mesh, tags: {{{tags}}}}}, \
             {{port: {port}, protocol: HTTP, crossMesh: true, tags: {{{other_tags}}}}}"
        );
        assert_eq!(warned(&[gateway(&listeners)]), expected, "{listeners}");
    }
}

#[test]
fn traffic_log_for_part_of_gateway_is_reported() {
    for (source, destination, expected) in [
        ("gw", "app", &["p destinations"][..]),
        ("gw", "other", &["p destinations"]),
        ("'*'", "app", &["p destinations"]),
        ("gw, l: a", "'*'", &["p sources"]),
        ("'*'", "other", &[]),
        ("web", "app", &[]),
        ("gw", "'*'", &[]),
    ] {
        let documents = [
            gateway("{port: 80, protocol: HTTP, tags: {l: a}}"),
            route("r", "", "/"),
            policy("TrafficLog", source, destination),
        ];
        assert_eq!(warned(&documents), expected, "{source} {destination}");
    }
}

#[test]
fn permission_that_does_not_restrict_listener_is_reported() {
    for (listener, source, destination, expected) in [
        (CROSS_MESH, "kong", "gw", &["p sources"][..]),
        (CROSS_MESH, "kong", "'*'", &["p sources"]),
        (CROSS_MESH, "kong, kuma.io/mesh: other", "gw", &[]),
        (CROSS_MESH, "'*'", "'*'", &[]),
        (CROSS_MESH, "gw", "app", &[]),
        (ANY_HOST, "kong", "gw", &["p destinations"]),
        (ANY_HOST, "kong, kuma.io/mesh: m", "gw", &["p destinations"]),
        (ANY_HOST, "gw", "'*'", &[]),
    ] {
        let permission = policy("TrafficPermission", source, destination);
        let warnings = warned(&[gateway(listener), permission]);
        assert_eq!(warnings, expected, "{listener} {source} {destination}");
    }
}

#[test]
fn write_for_exact_host_skips_routes_of_other_hosts() {
    let resources = parse(&[
        route("all", "", "/"),
        route("one", "a.com", "/"),
        route("other", "b.com", "/"),
        route("same", "c.com, A.com", "/"),
        route("wild", "'*.com'", "/"),
    ]);
    let related_to = |written: &str| -> Vec<String> {
        let routes = related::routes(&resources, &|key| key.name == written);
        routes.iter().map(|route| route.key.name.clone()).collect()
    };
    assert_eq!(related_to("one"), ["all", "one", "same", "wild"]);
    assert_eq!(related_to("wild").len(), resources.len());
    assert_eq!(related_to("all").len(), resources.len());
}

#[test]
fn warnings_depend_on_hostnames_matches_and_destinations() {
    let conf = |document: String| {
        let spec = parse(&[document])[0].decode::<kinds::MeshGatewayRoute>();
        spec.unwrap().conf.unwrap().route.unwrap()
    };
    let original = route("r", "a.com", "/a");
    for (from, to, expected) in [
        ("a.com", "b.com", true),
        ("/a", "/b", true),
        ("app", "other", true),
        ("{destination", "{weight: 5, destination", false),
    ] {
        let changed = conf(original.replace(from, to));
        assert_eq!(
            depend_on_change(&conf(original.clone()), &changed),
            expected,
            "{to}"
        );
    }
}
