//! Generates MeshHTTPRoutes, MeshTCPRoutes and the MeshServices that they refer to.

use proptest::prelude::*;
use proptest::sample::select;

/// Generates a route for the listeners of the MeshGateways `mg-a` and `mg-b`.
pub(super) fn for_gateways() -> impl Strategy<Value = String> {
    let targets = vec![
        "{kind: MeshGateway, name: mg-a}",
        "{kind: MeshGateway, name: mg-a, tags: {t: x}}",
        "{kind: MeshGateway, name: mg-b, tags: {t: y}}",
    ];
    let destinations = vec![
        "targetRef: {kind: Mesh}",
        "targetRef: {kind: Mesh}, hostnames: [a.com]",
        "targetRef: {kind: Mesh}, hostnames: ['*.com', b.a.com, a..b]",
    ];
    prop_oneof![8 => route(targets, destinations), 1 => for_sidecars()]
}

/// Generates a route for the outbounds to `svc-a` and `svc-b`, or a MeshService.
pub(super) fn for_sidecars() -> impl Strategy<Value = String> {
    let targets = vec!["{kind: Mesh}", "{kind: Dataplane, name: app}"];
    let destinations = vec![
        "targetRef: {kind: MeshService, name: svc-a}",
        "targetRef: {kind: MeshService, name: svc-b}",
    ];
    route(targets, destinations)
}

fn route(
    targets: Vec<&'static str>,
    destinations: Vec<&'static str>,
) -> impl Strategy<Value = String> {
    let service = (1..3u8).prop_map(|port| {
        format!(
            "{{type: MeshService, name: real, spec: {{selector: {{dataplaneTags: {{kuma.io/service: svc-a}}}}, \
             ports: [{{port: {port}, targetPort: 1, appProtocol: http}}]}}}}"
        )
    });
    let [http, tcp] = ["MeshHTTPRoute", "MeshTCPRoute"].map(|kind| {
        let rules = prop::collection::vec(rule(kind == "MeshHTTPRoute"), 1..3);
        let item = (select(destinations.clone()), rules)
            .prop_map(|(to, rules)| format!("{{{to}, rules: [{}]}}", rules.join(", ")));
        let items = prop::collection::vec(item, 1..3);
        ("r-[abc]", select(targets.clone()), items).prop_map(move |(name, target, items)| {
            let items = items.join(", ");
            format!("{{type: {kind}, name: {name}, spec: {{targetRef: {target}, to: [{items}]}}}}")
        })
    });
    prop_oneof![6 => http, 2 => tcp, 1 => service]
}

fn rule(is_http: bool) -> impl Strategy<Value = String> {
    let matches = vec![
        "{path: {type: PathPrefix, value: /}}",
        "{path: {type: PathPrefix, value: /a}}",
        "{path: {type: PathPrefix, value: /a}}, {path: {type: PathPrefix, value: /}}",
        "{headers: [{type: Prefix, name: a, value: b}]}",
        "{path: {type: RegularExpression, value: '('}}",
    ];
    let filters = vec![
        "",
        "",
        "filters: [{type: RequestRedirect, requestRedirect: {}}],",
        "filters: [{type: RequestMirror, requestMirror: {backendRef: {kind: MeshService, name: svc-b}}}],",
    ];
    let backends = vec![
        "",
        "backendRefs: [{kind: MeshService, name: svc-a}]",
        "backendRefs: [{kind: MeshService, name: svc-b}, {kind: MeshService, name: svc-c, weight: 0}]",
        "backendRefs: [{kind: MeshServiceSubset, name: svc-a, tags: {version: v1}}]",
        "backendRefs: [{kind: MeshService, name: real, port: 1}]",
    ];
    (select(matches), select(filters), select(backends)).prop_map(
        move |(matches, filters, backends)| {
            if is_http {
                format!("{{matches: [{matches}], default: {{{filters} {backends}}}}}")
            } else {
                format!("{{default: {{{backends}}}}}")
            }
        },
    )
}
