//! Checks that HTTPRoutes and GRPCRoutes are translated and rendered incrementally.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::select;

use torii_index::{Index, ProxyId};
use torii_pipeline::{GroupRenderer, PerProxyInput, PerProxyRenderer, TableForms};
use torii_render::{Rendered, TypeUrl, XdsSnapshot};

use crate::gateway_api_updates::{gateway, route, secret, service};
use crate::support::{changes, parse_resources};

mod policies;

/// The caches that a zone keeps for a gateway.
#[derive(Default)]
struct Caches {
    proxy: PerProxyRenderer,
    forms: TableForms,
}

struct Zone {
    index: Index,
    group: GroupRenderer,
    caches: Caches,
}

impl Zone {
    fn new(listeners: &str) -> Self {
        let mut zone = Self {
            index: Index::new(""),
            group: GroupRenderer::with_host_tables(),
            caches: Caches::default(),
        };
        let certificate = include_str!("../tls/prime256v1.crt");
        let key = include_str!("../tls/prime256v1.key");
        zone.write(&secret("cert", certificate, key), true);
        zone.write(&service("a", &["7000"]), true);
        zone.write(&gateway(&format!("listeners: [{listeners}]")), true);
        zone
    }

    /// Creates or replaces the documents, or deletes them.
    fn write(&mut self, documents: &str, exists: bool) {
        let (resources, _) = parse_resources(&documents.replace("$IP", "10.0.0.1"));
        let changes = changes(&resources).map(|(key, new)| (key, new.filter(|_| exists)));
        self.index.apply(changes);
    }

    fn render(&mut self) -> Rendered {
        render(&self.index, &mut self.group, &mut self.caches)
    }
}

fn render(index: &Index, group: &mut GroupRenderer, caches: &mut Caches) -> Rendered {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let view = index.view(&id).unwrap();
    let shared = group.render(&view.group);
    let proxy = &mut caches.proxy;
    let rendered = proxy.render(&shared, &PerProxyInput::new(view.proxy.clone()));
    Rendered {
        resources: proxy.encode(&shared, &rendered.resources, &mut caches.forms),
        ..rendered
    }
}

fn changed(before: &XdsSnapshot, after: &XdsSnapshot) -> Vec<String> {
    let names = TypeUrl::ALL.into_iter().flat_map(|type_url| {
        let names = after.changed_since(type_url, before);
        names.map(move |name| format!("{type_url:?} {name}"))
    });
    names.collect()
}

#[test]
fn route_changes_only_table_of_its_host() {
    let mut zone = Zone::new("{name: l0, port: 80, protocol: HTTP}");
    let host = |n: usize, backend: &str| {
        route(
            "HTTPRoute",
            &format!("r{n}"),
            "l0",
            &format!("h{n}.com"),
            &[backend],
        )
    };
    let listeners = |rendered: &Rendered| -> Vec<_> {
        rendered
            .resources
            .of_type(TypeUrl::Listener)
            .cloned()
            .collect()
    };
    let empty = zone.render();
    assert!(listeners(&empty)[0].scoped);
    let hosts: Vec<_> = (0..200).map(|n| host(n, "a")).collect();
    zone.write(&hosts.join("\n---\n"), true);
    let before = zone.render();
    assert_eq!(listeners(&before), listeners(&empty));
    let hosts = |zone: &Zone| -> Vec<_> {
        zone.group
            .gateway()
            .unwrap()
            .route_tables
            .values()
            .flat_map(|table| table.all_hosts())
            .cloned()
            .collect()
    };
    let translated = hosts(&zone);

    zone.write(&host(999, "a"), true);
    let added = zone.render();
    let table = "Route edge.ns:TCP:80:*:h999.com";
    let scope = "ScopedRoute edge.ns/TCP/80/h999.com";
    assert_eq!(changed(&before.resources, &added.resources), [table, scope]);
    let others = hosts(&zone)
        .into_iter()
        .filter(|host| host.domain != "h999.com");
    let mut pairs = translated.iter().zip(others);
    assert!(pairs.all(|(old, new)| Arc::ptr_eq(old, &new)));

    zone.write(&host(999, "missing"), true);
    assert_eq!(changed(&added.resources, &zone.render().resources), [table]);
    zone.write(&host(999, "a"), false);
    assert_eq!(zone.render(), before);
}

#[test]
fn header_value_that_names_filter_fills_no_slot() {
    let mut zone = Zone::new("{name: l0, port: 80, protocol: HTTP}");
    let matches = "matches: [{headers: [{name: x, value: torii.policy.login}]}], backendRefs";
    zone.write(
        &route("HTTPRoute", "r", "l0", "a.com", &["a"]).replace("backendRefs", matches),
        true,
    );
    for (_, resource) in zone.render().resources.iter() {
        assert!(resource.filters.is_empty(), "{resource:?}");
    }
}

#[test]
fn patch_of_hosts_changes_no_listener_or_scope() {
    let mut zone = Zone::new(
        "{name: l0, port: 80, protocol: HTTP}, {name: l1, port: 443, protocol: HTTPS, hostname: '*.com', tls: {certificateRefs: [{name: cert}]}}",
    );
    for listener in ["l0", "l1"] {
        zone.write(
            &route("HTTPRoute", listener, listener, "a.com", &["a"]),
            true,
        );
    }
    let before = zone.render();
    let patch = "type: MeshProxyPatch\nname: p\nspec: {default: {appendModifications: [{virtualHost: {operation: Patch, value: 'includeRequestAttemptCount: true'}}]}}";
    zone.write(patch, true);
    let after = zone.render().resources;
    for (type_url, old) in before.resources.iter() {
        let new = after.get(type_url, &old.name).unwrap();
        assert_eq!(
            new.version != old.version,
            type_url == TypeUrl::Route,
            "{old:?}"
        );
    }
    zone.write(patch, false);
    assert_eq!(zone.render(), before);
}

#[test]
fn table_of_host_has_tags_only_while_route_stays_in_mesh() {
    let mut zone = Zone::new("{name: l0, port: 80, protocol: HTTP}");
    for (backend, expected) in [
        ("{name: a, port: 80}", false),
        (
            "{group: kuma.io, kind: MeshService, name: c_ns_svc_80}",
            true,
        ),
        ("{name: a, port: 80}", false),
    ] {
        let spec = format!(
            "{{parentRefs: [{{name: edge}}], hostnames: [a.com], rules: [{{backendRefs: [{backend}]}}]}}"
        );
        zone.write(&format!("type: HTTPRoute\nname: r.ns\nspec: {spec}"), true);
        let resources = zone.render().resources;
        let table = resources
            .get(TypeUrl::Route, "edge.ns:TCP:80:*:a.com")
            .unwrap();
        let text = String::from_utf8_lossy(&table.body);
        assert_eq!(text.contains("&kuma.io/service="), expected, "{text}");
    }
}

#[test]
fn hosts_share_matches_of_narrowest_covering_hostname_of_route() {
    let mut zone = Zone::new("{name: l0, port: 80, protocol: HTTP}");
    for (name, hostnames) in [("both", "'*.com', a.b.com"), ("between", "'*.b.com'")] {
        zone.write(&route("HTTPRoute", name, "l0", hostnames, &["a"]), true);
    }
    zone.render();
    let table = &zone.group.gateway().unwrap().route_tables["edge.ns:TCP:80:*"];
    let routes = |domain: &str| {
        let host = table.all_hosts().find(|host| host.domain == domain);
        &host.unwrap().routes
    };
    for (domain, expected) in [
        ("a.b.com", ["both.ns", "between.ns"]),
        ("*.b.com", ["between.ns", "both.ns"]),
    ] {
        let names = routes(domain).iter().map(|route| &*route.id.resource.name);
        assert_eq!(Vec::from_iter(names), expected, "{domain}");
    }
    assert!(Arc::ptr_eq(&routes("*.com")[0], &routes("*.b.com")[1]));
    let [exact, wildcard] = ["a.b.com", "*.com"].map(|domain| &routes(domain)[0].rule);
    assert!(Arc::ptr_eq(exact, wildcard));
}

#[test]
fn shadowed_stream_route_names_route_that_takes_its_traffic() {
    for (protocol, kind, hostnames, scope) in [
        ("TCP", "TCPRoute", "", ""),
        ("UDP", "UDPRoute", "", ""),
        (
            "TLS, tls: {mode: Passthrough}",
            "TLSRoute",
            "a.com",
            " for a.com",
        ),
    ] {
        let mut zone = Zone::new(&format!("{{name: l0, port: 53, protocol: {protocol}}}"));
        for name in ["first", "second"] {
            zone.write(&route(kind, name, "l0", hostnames, &["a"]), true);
        }
        let notes = zone.render().notes;
        let notes = notes
            .iter()
            .map(|note| format!("{}: {}", note.resource.name, note.reason));
        let expected = format!(
            "second.ns: gets no traffic{scope} on listener l0: shadowed by {kind} ns/first, which has higher precedence"
        );
        assert_eq!(Vec::from_iter(notes), [expected]);
    }
}

#[test]
fn mirror_of_rule_without_backends_is_reported() {
    let mut zone = Zone::new("{name: l0, port: 80, protocol: HTTP}");
    let mirror =
        "filters: [{type: RequestMirror, requestMirror: {backendRef: {name: a, port: 80}}}]";
    let route = route("HTTPRoute", "r", "l0", "", &[]);
    zone.write(&route.replace("backendRefs: []", mirror), true);
    let notes = zone.render().notes;
    assert!(notes[0].reason.contains("RequestMirror"), "{notes:?}");
}

#[test]
fn hostnames_that_no_certificate_matches_are_reported_until_it_is_replaced() {
    let tls = "tls: {certificateRefs: [{name: cert}]}";
    let mut zone = Zone::new(&format!(
        "{{name: l0, port: 443, protocol: HTTPS, {tls}}}, \
         {{name: l1, port: 444, protocol: HTTPS, hostname: rsa-2048.example.com, {tls}}}, \
         {{name: l2, port: 445, protocol: TLS, hostname: rsa-2048.example.com, tls: {{mode: Terminate, certificateRefs: [{{name: cert}}]}}}}"
    ));
    for name in ["prime256v1", "rsa-2048"] {
        let hostname = format!("{name}.example.com");
        zone.write(&route("HTTPRoute", name, "l0", &hostname, &["a"]), true);
    }
    let reported = |zone: &mut Zone| -> Vec<String> {
        zone.render()
            .notes
            .into_iter()
            .filter(|note| note.is_error() && note.reason.starts_with("no certificate"))
            .map(|note| format!("{} {}", note.resource.name, note.field))
            .collect()
    };
    let expected = [
        "rsa-2048.ns spec.hostnames",
        "edge.ns spec.listeners[1].tls.certificateRefs",
        "edge.ns spec.listeners[2].tls.certificateRefs",
    ];
    assert_eq!(reported(&mut zone), expected);

    let certificate = include_str!("../tls/rsa-2048.crt");
    let key = include_str!("../tls/rsa-2048.key");
    zone.write(&secret("cert", certificate, key), true);
    assert_eq!(reported(&mut zone), ["prime256v1.ns spec.hostnames"]);
}

const HOSTNAMES: [&str; 6] = [
    "a.b.com",
    "c.b.com",
    "'*.b.com'",
    "'*.a.b.com'",
    "'*.com'",
    "d.org",
];

fn listeners() -> impl Strategy<Value = String> {
    let hostname = prop::option::of(select(&HOSTNAMES[..]));
    prop::collection::vec((hostname, any::<bool>()), 1..4).prop_map(|listeners| {
        let listeners: Vec<_> = listeners
            .iter()
            .enumerate()
            .map(|(n, (hostname, secure))| {
                let hostname = hostname.map(|name| format!(", hostname: {name}"));
                let port = if *secure {
                    "port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}"
                } else {
                    "port: 80, protocol: HTTP"
                };
                format!("{{name: l{n}, {port}{}}}", hostname.unwrap_or_default())
            })
            .collect();
        gateway(&format!("listeners: [{}]", listeners.join(", ")))
    })
}

fn routes() -> impl Strategy<Value = String> {
    let rules = [
        "backendRefs: [{name: a, port: 80}]",
        "backendRefs: [{name: a, port: 80}, {name: b, port: 80}]",
        "backendRefs: [{group: kuma.io, kind: MeshService, name: c_ns_svc_80}]",
        "matches: [{headers: [{name: x, value: z}]}], backendRefs: [{name: b, port: 80}]",
        "filters: [{type: ExtensionRef, extensionRef: {group: x.io, kind: X, name: x}}]",
    ];
    let parts = (
        select(&["HTTPRoute", "HTTPRoute", "GRPCRoute"][..]),
        0..4,
        select(&["", "", ", sectionName: l0", ", sectionName: l1"][..]),
        prop::sample::subsequence(&HOSTNAMES[..], 0..3),
        select(rules.to_vec()),
    );
    parts.prop_map(|(kind, n, section, hostnames, rule)| {
        format!(
            "type: {kind}\nname: r{n}.ns\nspec: {{parentRefs: [{{name: edge{section}}}], hostnames: [{}], rules: [{{{rule}}}]}}",
            hostnames.join(", ")
        )
    })
}

fn others() -> impl Strategy<Value = String> {
    let all = "[{match: {kuma.io/service: '*'}}]";
    let policy = |kind: &str, conf: &str| {
        format!("type: {kind}\nname: p\nsources: {all}\ndestinations: {all}\nconf: {conf}")
    };
    let large_page = |route: &str| {
        format!(
            "type: ErrorPagePolicy\nname: {route}.ns\nspec: {{targetRefs: [{{kind: HTTPRoute, name: {route}}}], pages: [{{statuses: [404], body: {{inline: {}}}}}]}}",
            route.repeat(1024)
        )
    };
    select(vec![
        large_page("r0"),
        large_page("r1"),
        [large_page("r2"), large_page("r3")].join("\n---\n"),
        service("b", &["7001"]),
        policy("Timeout", "{http: {requestTimeout: 1s}}"),
        policy("Retry", "{http: {numRetries: 2}}"),
        policy("RateLimit", "{http: {requests: 1, interval: 1s}}"),
        policies::timeout("ns", "Gateway, name: edge, sectionName: l1", "Mesh", 2),
        policies::timeout("ns", "HTTPRoute, name: r0", "Mesh", 3),
        policies::timeout("ns", "HTTPRoute, name: r1", "Mesh", 3),
        policies::timeout("ns", "GRPCRoute, name: r1", "Mesh", 4),
        policies::timeout("ns", "Mesh", "Service, name: a", 5),
        "type: ExternalService\nname: c\ntags: {kuma.io/service: c_ns_svc_80, kuma.io/protocol: http}\nnetworking: {address: 'c.com:80'}".to_owned(),
        format!("type: ProxyTemplate\nname: p\nselectors: {all}\nconf: {{imports: [gateway-proxy], modifications: [{{virtualHost: {{operation: patch, value: 'includeRequestAttemptCount: true'}}}}]}}"),
    ])
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn incremental_rendering_equals_fresh_rendering(
        writes in prop::collection::vec(
            prop_oneof![
                1 => (listeners(), Just(true)),
                4 => (routes(), prop::bool::weighted(0.8)),
                2 => (others(), prop::bool::weighted(0.6)),
            ],
            1..25,
        ),
    ) {
        let mut zone = Zone::new("{name: l0, port: 80, protocol: HTTP}");
        for (documents, exists) in writes {
            zone.write(&documents, exists);
            let (mut group, mut caches) = (GroupRenderer::with_host_tables(), Caches::default());
            let fresh = render(&zone.index, &mut group, &mut caches);
            let incremental = zone.render();
            prop_assert_eq!(zone.group.gateway(), group.gateway());
            prop_assert_eq!(&incremental, &fresh);
            for (_, resource) in fresh.resources.iter() {
                for table in &resource.routes {
                    prop_assert!(fresh.resources.get(TypeUrl::Route, table).is_some(), "{table} is missing");
                }
            }
        }
    }
}
