use torii_resource::format::universal;
use torii_resource::tags::{SERVICE, Tags};
use torii_resource::{Resource, ResourceKey, Stamp};

use crate::status::{
    ProblemCode, ProxyState, ReportedGateway, ReportedListener, ReportedProblem, ReportedProxy,
    ReportedProxyType, ReportedZone, Severity, Status, ZoneKind,
};

const RESOURCES: &str = "
type: MeshGateway
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 80, protocol: HTTP}]}
---
type: MeshGatewayRoute
name: shop
selectors: [{match: {kuma.io/service: edge}}]
conf: {tcp: {rules: [{backends: [{destination: {kuma.io/service: shop}}]}]}}
";

fn gateway(name: &str) -> ReportedProxy {
    let tags = Tags::from([(SERVICE.to_owned(), "edge".to_owned())]);
    ReportedProxy {
        id: format!("default/{name}"),
        r#type: ReportedProxyType::BuiltinGateway,
        state: ProxyState::Acknowledged,
        tags: vec![tags.clone()],
        gateway: Some(ReportedGateway {
            name: "edge".to_owned(),
            listeners: vec![ReportedListener {
                tags,
                secrets: Vec::new(),
            }],
        }),
        ..ReportedProxy::default()
    }
}

fn sidecar(id: &str, state: ProxyState) -> ReportedProxy {
    ReportedProxy {
        id: id.to_owned(),
        state,
        services: vec!["web".to_owned()],
        ..ReportedProxy::default()
    }
}

fn zone(proxies: Vec<ReportedProxy>) -> ReportedZone {
    ReportedZone {
        name: "east".to_owned(),
        connected: Some(true),
        proxies,
        ..ReportedZone::default()
    }
}

fn evaluate(zones: Vec<ReportedZone>) -> Status {
    evaluate_with(RESOURCES, zones)
}

fn evaluate_with(resources: &str, zones: Vec<ReportedZone>) -> Status {
    let resources = universal::parse(resources, "test")
        .unwrap()
        .into_iter()
        .map(|document| Resource {
            key: document.resource.key,
            labels: document.resource.labels,
            spec: document.resource.spec,
            created: Stamp::default(),
            modified: Stamp::default(),
        });
    let status = Status {
        zones,
        ..Status::default()
    };
    status.evaluate(&resources.collect::<Vec<_>>())
}

fn errors(status: &Status) -> Vec<String> {
    let errors = status.problems.iter().filter(|problem| problem.is_error());
    errors.map(ReportedProblem::title).collect()
}

#[test]
fn resources_that_no_gateway_serves_are_errors() {
    let web = sidecar("default/web", ProxyState::Acknowledged);
    assert_eq!(
        errors(&evaluate(vec![zone(vec![web])])),
        ["MeshGateway default/edge", "MeshGatewayRoute default/shop"]
    );
    let served_elsewhere = vec![zone(Vec::new()), zone(vec![gateway("a")])];
    assert_eq!(evaluate(served_elsewhere).problems, []);
    let kuma = ReportedZone {
        kind: ZoneKind::Kuma,
        ..zone(Vec::new())
    };
    assert_eq!(evaluate(vec![kuma]).problems, []);
}

#[test]
fn mesh_http_route_needs_gateway_only_if_it_targets_one() {
    for (target, is_unserved) in [
        ("kind: MeshGateway, name: edge", false),
        ("kind: MeshGateway, name: egde", true),
        ("kind: MeshGateway, name: edge, tags: {port: other}", true),
        ("kind: Mesh", false),
    ] {
        let route = format!("{{type: MeshHTTPRoute, name: r, spec: {{targetRef: {{{target}}}}}}}");
        let status = evaluate_with(&route, vec![zone(vec![gateway("a")])]);
        assert_eq!(errors(&status).len(), usize::from(is_unserved), "{target}");
    }
}

#[test]
fn route_without_effect_is_error_only_if_no_gateway_serves_it() {
    let with_other_proxies = |other_proxies| {
        let mut zone = zone(vec![gateway("a"), gateway("b")]);
        zone.problems.push(ReportedProblem {
            code: ProblemCode::NoMatchingListener,
            resource: Some(ResourceKey::new("MeshGatewayRoute", "default", "shop")),
            other_proxies,
            ..ReportedProblem::default()
        });
        evaluate(vec![zone])
    };
    assert_eq!(errors(&with_other_proxies(0)), [""; 0]);
    assert_eq!(
        errors(&with_other_proxies(1)),
        ["MeshGatewayRoute default/shop"]
    );
}

#[test]
fn lost_sidecar_is_error_only_if_its_service_has_no_other() {
    let severity = |other: &str| {
        let lost = sidecar("default/web-1", ProxyState::Disconnected);
        let proxies = vec![gateway("a"), lost, sidecar(other, ProxyState::Acknowledged)];
        evaluate(vec![zone(proxies)]).problems[0].severity
    };
    assert_eq!(severity("default/web-2"), Severity::Warning);
    assert_eq!(severity("other/web-2"), Severity::Error);
}

#[test]
fn mesh_filter_keeps_problems_without_mesh() {
    let ingress = ReportedProxy {
        r#type: ReportedProxyType::Ingress,
        ..sidecar("ZoneIngress/in", ProxyState::Disconnected)
    };
    let lost = sidecar("other/web", ProxyState::Disconnected);
    let mut status = evaluate(vec![zone(vec![gateway("a"), lost, ingress])]);
    assert_eq!(errors(&status), ["Dataplane other/web", "ZoneIngress in"]);
    status.retain_mesh("default");
    assert_eq!(errors(&status), ["ZoneIngress in"]);
}

#[test]
fn security_policy_concerns_a_sidecar_that_already_fails() {
    let selects = |kind: &str| {
        let text = format!("{{type: {kind}, mesh: default, name: p, spec: {{}}}}");
        let parsed = universal::parse(&text, "test").unwrap().remove(0).resource;
        let scope = crate::status::ResourceScope::from_parsed(&parsed);
        scope.selects("east", &sidecar("default/web", ProxyState::Rejected))
    };
    assert!(selects("MeshTLS") && !selects("MeshRetry"));
}
