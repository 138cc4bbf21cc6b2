//! Tests of MeshHTTPRoute and MeshTCPRoute: which rules a gateway or sidecar serves, and what it
//! reports.

use torii_index::{Index, ProxyId};
use torii_ir::{Action, Diagnostics, RedirectPort, Traffic};
use torii_resource::tags::Tags;
use torii_translate::last_known_good::is_needed;
use torii_translate::outbound::{OutboundResolver, ServedOutbound, WeightedDestination};
use torii_translate::{Translation, Translator};

use crate::support::{changes, parse_resources, problem_lines};

const BASE: &str = "type: Dataplane
name: gw
networking: {address: 10.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}
---
type: MeshGateway
name: gw
selectors: [{match: {kuma.io/service: gw}}]
conf: {listeners: [{port: 80, protocol: HTTP, tags: {l: any}}, {port: 80, protocol: HTTP, hostname: '*.org', tags: {l: org}},
  {port: 90, protocol: TCP, tags: {l: tcp}}]}
---
type: Dataplane
name: apps
networking: {address: 10.0.0.2, inbound: [{port: 1, tags: {kuma.io/service: blue, kuma.io/protocol: http}},
  {port: 2, tags: {kuma.io/service: green, kuma.io/protocol: http}}, {port: 3, tags: {kuma.io/service: cache}},
  {port: 4, tags: {kuma.io/service: rpc, kuma.io/protocol: grpc}}]}
---
type: Dataplane
name: web
networking: {address: 10.0.0.3, inbound: [{port: 1, tags: {kuma.io/service: web}}], outbound: [
  {port: 11, tags: {kuma.io/service: blue}}, {port: 12, tags: {kuma.io/service: green}}, {port: 13, tags: {kuma.io/service: cache}}]}";

const GATEWAY: &str = "kind: MeshGateway, name: gw";
const ANY: &str = "targetRef: {kind: Mesh}";
const SIDECARS: &str = "kind: Dataplane";
const TO_BLUE: &str = "targetRef: {kind: MeshService, name: blue}";

fn route(kind: &str, (name, target, to): (&str, &str, &str), rules: &[String]) -> String {
    let rules = rules.join(", ");
    format!(
        "type: {kind}\nname: {name}\nspec: {{targetRef: {{{target}}}, to: [{{{to}, rules: [{rules}]}}]}}"
    )
}

fn http(header: (&str, &str, &str), rules: &[String]) -> String {
    route("MeshHTTPRoute", header, rules)
}

fn tcp(header: (&str, &str, &str), service: &str) -> String {
    route(
        "MeshTCPRoute",
        header,
        &[format!("{{default: {{{}}}}}", backend(service))],
    )
}

fn rule(prefix: &str, conf: &str) -> String {
    format!("{{matches: [{{path: {{type: PathPrefix, value: {prefix}}}}}], default: {{{conf}}}}}")
}

fn backend(service: &str) -> String {
    format!("backendRefs: [{{kind: MeshService, name: {service}}}]")
}

fn index(documents: &[&str]) -> Index {
    let mut index = Index::new("");
    index.apply(changes(
        &parse_resources(&[&[BASE], documents].concat().join("\n---\n")).0,
    ));
    index
}

fn id(name: &str) -> ProxyId {
    ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    }
}

fn translate(index: &Index) -> Translation {
    Translator::default().translate(&index.view(&id("gw")).unwrap().group)
}

/// Lists the HTTP routes as `DOMAIN RESOURCE/RULE SERVICE`.
fn served(translation: &Translation) -> Vec<String> {
    let hosts = &translation.gateway.route_tables["gw:HTTP:80:*"].hosts;
    let lines = hosts.iter().flat_map(|host| {
        host.routes.iter().map(|route| {
            let target = match &route.rule.action {
                Action::Forward(forward) => forward.backends[0].target.cluster(),
                Action::Redirect(_) => "redirect",
                Action::Respond(_) => "respond",
                Action::Fail(_) => "fail",
            };
            let id = &route.id;
            let service = target.split('-').next().unwrap();
            format!("{} {}/{} {service}", host.domain, id.resource.name, id.rule)
        })
    });
    lines.collect()
}

fn assert_reported(lines: &[String], expected: &str) {
    assert!(
        lines.iter().any(|line| line.contains(expected)),
        "{expected}: {lines:#?}"
    );
}

#[test]
fn host_gets_rules_of_covering_hostnames_from_its_own_listener() {
    let any = (&*format!("{GATEWAY}, tags: {{l: any}}"), ANY);
    let shop = format!("{ANY}, hostnames: [shop.com, shop.org]");
    let translation = translate(&index(&[
        &http(
            ("a", any.0, any.1),
            &[
                rule("/same", &backend("blue")),
                rule("/all", &backend("blue")),
            ],
        ),
        &http(("z", any.0, &shop), &[rule("/same", &backend("green"))]),
    ]));
    let expected = [
        "shop.com z/0 green",
        "shop.com a/1 blue",
        "* a/0 blue",
        "* a/1 blue",
    ];
    assert_eq!(served(&translation), expected);
}

#[test]
fn equal_matches_take_filters_and_backends_from_strongest_route_that_has_them() {
    let header = |value| {
        format!(
            "filters: [{{type: ResponseHeaderModifier, responseHeaderModifier: {{set: [{{name: x, value: {value}}}]}}}}]"
        )
    };
    let translation = translate(&index(&[
        &http(("a", GATEWAY, ANY), &[rule("/", &backend("blue"))]),
        &http(
            ("b", GATEWAY, ANY),
            &[rule("/", &format!("{}, {}", header("b"), backend("green")))],
        ),
        &http(
            ("c", GATEWAY, ANY),
            &[rule("/", &format!("{}, {}", header("c"), backend("green")))],
        ),
    ]));
    assert_eq!(served(&translation), ["*.org a/0 blue", "* a/0 blue"]);
    let host = &translation.gateway.route_tables["gw:HTTP:80:*"].hosts[0];
    assert_eq!(host.routes[0].rule.response.values[0].value(), "b");
}

#[test]
fn only_selected_listeners_stop_serving_mesh_gateway_routes() {
    let old = "type: MeshGatewayRoute\nname: old\nselectors: [{match: {kuma.io/service: gw}}]\nconf: {http: {rules: \
        [{matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: blue}}]}]}}";
    let rules = [rule("/", &backend("green"))];
    let org = http(
        ("new", &format!("{GATEWAY}, tags: {{l: org}}"), ANY),
        &rules,
    );
    let translation = translate(&index(&[old, &org]));
    assert_eq!(served(&translation), ["*.org new/0 green", "* old/0 blue"]);
    let expected =
        "default/old: selectors: is not served on port 80 because MeshHTTPRoute default/new";
    assert_reported(&problem_lines(&translation.notes), expected);

    // The route names a host of the listener that is not selected, but is not attached to it.
    let named = old.replace("{kuma.io/service: gw}", "{l: any}");
    let named = named.replace("{http: {", "{http: {hostnames: [shop.org], ");
    let any = http(
        ("new", &format!("{GATEWAY}, tags: {{l: any}}"), ANY),
        &rules,
    );
    assert_eq!(
        served(&translate(&index(&[&named, &any]))),
        ["* new/0 green"]
    );

    let mesh_wide = http(("new", "kind: Mesh", TO_BLUE), &rules);
    let translation = translate(&index(&[old, &mesh_wide]));
    assert_eq!(served(&translation), ["*.org old/0 blue", "* old/0 blue"]);
    assert_reported(
        &problem_lines(&translation.notes),
        "also selects a builtin gateway",
    );
}

#[test]
fn invalid_rule_and_missing_service_are_reported_and_leave_other_rules() {
    let rules = [
        rule("relative", &backend("blue")),
        rule("/missing", &backend("nobody, port: 80")),
        rule("/", &backend("blue")),
    ];
    let translation = translate(&index(&[&http(
        ("r", GATEWAY, &format!("{ANY}, hostnames: [a.com]")),
        &rules,
    )]));
    assert_eq!(
        served(&translation),
        ["a.com r/1 kuma.io/unresolved", "a.com r/2 blue"]
    );
    let expected = "spec.to[0].rules[0].matches[0].path.value: must be an absolute path";
    assert_reported(&problem_lines(&translation.errors), expected);
    let mut errors = translation.notes;
    errors.retain(torii_ir::Diagnostic::is_error);
    let expected =
        "spec.to[0].rules[1].default.backendRefs[0]: MeshService 'nobody' does not exist";
    assert_reported(&problem_lines(&errors), expected);
}

#[test]
fn route_with_invalid_rule_falls_back_to_last_known_good_version() {
    let version = |to: &str, prefix| {
        let document = http(("r", GATEWAY, to), &[rule(prefix, &backend("blue"))]);
        parse_resources(&document).0.remove(0)
    };
    let good = version(ANY, "/");
    let bad = version(ANY, "relative");
    assert!(is_needed(&good, &bad));
    assert!(!is_needed(&bad, &good));
    assert!(!is_needed(
        &good,
        &version(&format!("{ANY}, hostnames: [a.com]"), "relative")
    ));

    let mut index = index(&[]);
    index.apply_with(
        [(good.key.clone(), Some(good.spec.clone()))],
        changes(&[bad]),
    );
    let problems: Vec<_> = index.problems().map(|problem| problem.reason).collect();
    assert_reported(
        &problems,
        "must be an absolute path; the last known good version",
    );
    assert_eq!(served(&translate(&index)), ["*.org r/0 blue", "* r/0 blue"]);
}

#[test]
fn redirect_keeps_listener_port_unless_scheme_changes() {
    for (spec, expected) in [
        ("hostname: b.com", RedirectPort::Number(80)),
        ("scheme: https", RedirectPort::SchemeDefault),
        ("scheme: https, port: 443", RedirectPort::Number(443)),
    ] {
        let conf = format!("filters: [{{type: RequestRedirect, requestRedirect: {{{spec}}}}}]");
        let translation = translate(&index(&[&http(("r", GATEWAY, ANY), &[rule("/", &conf)])]));
        let host = &translation.gateway.route_tables["gw:HTTP:80:*"].hosts[0];
        let action = &host.routes[0].rule.action;
        assert!(
            matches!(action, Action::Redirect(to) if to.port == expected),
            "{action:?}"
        );
    }
}

#[test]
fn gateway_reports_warnings_of_its_clusters() {
    let strategy = "type: MeshLoadBalancingStrategy\nname: near\nspec: {targetRef: {kind: Mesh}, to: [{targetRef: \
        {kind: Mesh}, default: {localityAwareness: {localZone: {affinityTags: [{key: rack}]}}}}]}";
    let route = http(("r", GATEWAY, ANY), &[rule("/", &backend("blue"))]);
    let notes = translate(&index(&[strategy, &route])).notes;
    assert_reported(&problem_lines(&notes), "'rack' has no effect");
}

#[test]
fn redirect_to_own_listener_is_reported_as_loop() {
    let conf = "filters: [{type: RequestRedirect, requestRedirect: {scheme: http}}]";
    let translation = translate(&index(&[&http(("r", GATEWAY, ANY), &[rule("/", conf)])]));
    assert_reported(&problem_lines(&translation.notes), "redirect loop");
}

#[test]
fn strongest_tcp_route_sets_backends_of_tcp_listener() {
    let documents = [
        tcp(("b", GATEWAY, ANY), "blue"),
        tcp(("a", GATEWAY, ANY), "cache"),
    ];
    let translation = translate(&index(&[&documents[0], &documents[1]]));
    let Traffic::Tcp(route) = &translation.gateway.listeners[1].chains[0].traffic else {
        panic!("{translation:?}")
    };
    let sources = route
        .backends
        .iter()
        .map(|backend| &*backend.source.resource.name);
    assert_eq!(sources.collect::<Vec<_>>(), ["a"]);
}

/// Describes each outbound of `web` as its protocol, the services of its rules and its default
/// service. Also returns the warnings.
fn outbounds(documents: &[&str]) -> (Vec<String>, Vec<String>) {
    let view = index(documents).sidecar(&id("web")).unwrap();
    let tag_sets: Vec<&Tags> = view.proxy.tag_sets();
    let resolver = OutboundResolver::new(&view, &tag_sets).unwrap();
    let mut report = Diagnostics::default();
    let lines = (0..3).map(|i| {
        let outbound = ServedOutbound::from_dataplane(&view.proxy, i).unwrap();
        let target = resolver.target(outbound, &mut report).unwrap();
        let rules = target.rules.iter().flat_map(|rule| &rule.destinations);
        let all = rules.chain(&target.default_destinations);
        let mut services: Vec<_> = all.map(WeightedDestination::service).collect();
        services.dedup();
        format!(
            "{} {}",
            resolver.protocol(&target).as_str(),
            services.join(" ")
        )
    });
    (lines.collect(), problem_lines(&report.finish().1))
}

#[test]
fn sidecar_route_replaces_traffic_routes_for_all_services_of_its_protocol() {
    let old = "type: TrafficRoute\nname: old\nsources: [{match: {kuma.io/service: '*'}}]\n\
        destinations: [{match: {kuma.io/service: '*'}}]\nconf: {destination: {kuma.io/service: other}}";
    let new = http(("new", SIDECARS, TO_BLUE), &[rule("/a", &backend("green"))]);
    let (targets, notes) = outbounds(&[old, &new]);
    assert_eq!(targets, ["http green blue", "http green", "tcp other"]);
    assert_reported(
        &notes,
        "default/old: destinations: is ignored for some services",
    );

    let new = tcp(("new", SIDECARS, TO_BLUE), "green");
    assert_eq!(
        outbounds(&[old, &new]).0,
        ["tcp green", "tcp other", "tcp cache"]
    );
}

#[test]
fn sidecar_prefers_http_route_and_skips_rules_without_http_backends() {
    let rules = ["cache", "nobody", "nobody, port: 80"].map(backend);
    let rules: Vec<_> = rules
        .iter()
        .zip(["/a", "/b", "/c"])
        .map(|(conf, prefix)| rule(prefix, conf))
        .collect();
    let (targets, notes) = outbounds(&[
        &http(("a", SIDECARS, TO_BLUE), &rules),
        &tcp(("a", SIDECARS, TO_BLUE), "green"),
        &http(
            ("b", SIDECARS, "targetRef: {kind: MeshService, name: cache}"),
            &[rule("/", &backend("blue"))],
        ),
    ]);
    assert_eq!(targets, ["http blue", "http green", "tcp cache"]);
    for expected in [
        "rules[0].default.backendRefs[0]: service 'cache' is not an HTTP service",
        "rules[1].default.backendRefs[0]: service 'nobody' has no instances",
        "rules[2].default.backendRefs[0]: MeshService 'nobody' does not exist",
        "default/b: spec.to[0].targetRef: has no effect",
    ] {
        assert_reported(&notes, expected);
    }
}

#[test]
fn sidecar_keeps_http_rules_whose_backends_use_another_http_version() {
    let route = http(("r", SIDECARS, TO_BLUE), &[rule("/a", &backend("rpc"))]);
    assert_eq!(outbounds(&[&route]).0[0], "http rpc blue");
}

#[test]
fn sidecar_rule_whose_labels_select_nothing_goes_to_called_service() {
    let by_labels = "backendRefs: [{kind: MeshService, labels: {a: b}, port: 80}]";
    let rules = [rule("/a/b", by_labels), rule("/a", &backend("green"))];
    let (targets, notes) = outbounds(&[&http(("r", SIDECARS, TO_BLUE), &rules)]);
    assert_eq!(targets[0], "http blue green blue");
    assert_reported(&notes, "no MeshService has these labels");
}

#[test]
fn gateway_sends_nothing_to_backends_whose_weights_are_all_zero() {
    let zeros = backend("blue, weight: 0}, {kind: MeshService, name: green, weight: 0");
    let rules = [rule("/a", &zeros), rule("/", &backend("rpc"))];
    let translation = translate(&index(&[
        &http(("h", GATEWAY, ANY), &rules),
        &tcp(("t", GATEWAY, ANY), "cache, weight: 0"),
    ]));
    assert_eq!(served(&translation)[2..], ["* h/0 fail", "* h/1 rpc"]);
    assert_eq!(translation.gateway.listeners[1].chains, []);
    let mut clusters = translation.gateway.clusters.values();
    assert!(clusters.all(|cluster| cluster.service == "rpc"));
    for outcome in ["requests fail with 500", "connections fail"] {
        let expected =
            format!("backendRefs[0]: all backends of the rule have weight 0, so its {outcome}");
        assert_reported(&problem_lines(&translation.notes), &expected);
    }
}

#[test]
fn sidecar_reports_backends_whose_weights_are_all_zero() {
    let zero = "green, weight: 0";
    for route in [
        http(("r", SIDECARS, TO_BLUE), &[rule("/a", &backend(zero))]),
        tcp(("r", SIDECARS, TO_BLUE), zero),
    ] {
        let (_, notes) = outbounds(&[&route]);
        assert_reported(&notes, "all backends of the rule have weight 0");
    }
}
