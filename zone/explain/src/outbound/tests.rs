use torii_api_types::explain::BackendTrace;
use torii_api_types::explain::GatewayRequest;
use torii_api_types::explain::{OutboundExplanation, OutboundOutcome, OutboundQuery};
use torii_index::Index;
use torii_pipeline::render_sidecar;
use torii_render::{DataplaneFeatures, TypeUrl};

use super::{OutboundContext, OutboundQueryError, explain_outbound};
use crate::Observations;
use crate::tests::resource;

const CLIENT: &str = "{type: Dataplane, name: web, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: \
    {kuma.io/service: web}}], transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}}}";
const PLAIN: &str = "{type: Dataplane, name: plain, networking: {address: 10.0.0.4, inbound: [{port: 80, tags: \
    {kuma.io/service: plain}}], outbound: [{port: 33033, tags: {kuma.io/service: my_backend}}]}}";
const RESOURCES: &str = "
{type: Dataplane, name: backend, networking: {address: 10.0.0.2, inbound: [{port: 80, tags: {kuma.io/service: my_backend,
  kuma.io/protocol: http, kuma.io/zone: east}}]}}
---
{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
---
{type: Mesh, name: beta, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}
---
{type: TrafficPermission, name: all, sources: [{match: {kuma.io/service: '*'}}], destinations: [{match: {kuma.io/service: '*'}}]}
---
{type: ZoneIngress, name: west-1, zone: west, networking: {address: 10.9.0.1, port: 10001, advertisedAddress: 10.9.0.1,
  advertisedPort: 10001}, availableServices: [{instances: 2, mesh: default, tags: {kuma.io/service: far,
  kuma.io/protocol: http, kuma.io/zone: west}}]}
---
{type: MeshGateway, mesh: beta, name: xgw, selectors: [{match: {kuma.io/service: xgw}}], conf: {listeners: [{port: 9080,
  protocol: HTTP, crossMesh: true, hostname: Default.mesh}]}}
---
{type: Dataplane, mesh: beta, name: xgw-1, networking: {address: 10.0.0.3, gateway: {type: BUILTIN, tags:
  {kuma.io/service: xgw}}}}
";

fn index(extra: &[&str]) -> Index {
    let mut index = Index::new("east").with_placeholders();
    let documents = RESOURCES
        .split("\n---\n")
        .chain([CLIENT, PLAIN])
        .chain(extra.iter().copied())
        .map(resource);
    index.apply(documents.map(|resource| (resource.key.clone(), Some(resource))));
    index
}

fn build_query(proxy: &str, url: &str) -> OutboundQuery {
    let request = GatewayRequest::get(url).unwrap();
    OutboundQuery {
        mesh: "default".to_owned(),
        proxy: proxy.to_owned(),
        host: request.host().to_owned(),
        request,
    }
}

fn explain_url(index: &Index, proxy: &str, url: &str) -> OutboundExplanation {
    let query = build_query(proxy, url);
    let context = OutboundContext::new(index, &query).unwrap();
    explain_outbound(&context, &query, &Observations::default())
}

fn backends_of(explanation: &OutboundExplanation) -> &[BackendTrace] {
    match &explanation.outcome {
        OutboundOutcome::Sent { backends } => backends,
        other => panic!("{other:?}"),
    }
}

fn failure_reason(explanation: &OutboundExplanation) -> &str {
    match &explanation.outcome {
        OutboundOutcome::Refused { reason } => reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn explanation_matches_rendered_sidecar_config() {
    let index = index(&[]);
    let view = index
        .sidecar(&torii_index::ProxyId {
            mesh: "default".to_owned(),
            name: "web".to_owned(),
        })
        .unwrap();
    let resources = render_sidecar(&view, None, &DataplaneFeatures::default()).resources;
    let has_resource = |kind, name: &str| {
        resources
            .of_type(kind)
            .any(|resource| resource.name == name)
    };
    for (url, service, zone) in [
        ("http://MY.backend.mesh./x", "my_backend", ""),
        ("http://my_backend.mesh", "my_backend", ""),
        ("http://far.mesh", "far", "west"),
        ("http://default.mesh:9080", "xgw", ""),
    ] {
        let explanation = explain_url(&index, "web", url);
        let [backend] = backends_of(&explanation) else {
            panic!("{explanation:?}")
        };
        assert_eq!(
            (&*backend.service, &backend.problem),
            (service, &None),
            "{url}"
        );
        assert_eq!(backend.addresses[0].zone, zone);
        assert!(
            has_resource(TypeUrl::Listener, explanation.listener.as_ref().unwrap()),
            "{explanation:?}"
        );
        assert!(
            has_resource(TypeUrl::Cluster, &backend.cluster),
            "{explanation:?}"
        );
        assert!(explanation.outcome.is_served());
    }
}

#[test]
fn unreachable_destination_reports_cause_and_fix() {
    let restricted = CLIENT.replace("name: web", "name: few");
    let restricted = restricted.replace("15001}", "15001, reachableServices: [far]}");
    let index = index(&[&restricted]);
    for (proxy, url, reason) in [
        (
            "web",
            "http://far.mesh:81",
            "the hostname has no port 81; use port 80",
        ),
        (
            "web",
            "http://240.9.9.9",
            "no mesh hostname uses this VIP and port",
        ),
        ("web", "https://my.backend.mesh:80", "use http://"),
        (
            "few",
            "http://my_backend.mesh",
            "not in the proxy's transparentProxying.reachableServices",
        ),
        (
            "plain",
            "http://my_backend.mesh",
            "has no transparentProxying",
        ),
    ] {
        let explanation = explain_url(&index, proxy, url);
        assert!(
            failure_reason(&explanation).contains(reason),
            "{url}: {explanation:?}"
        );
        assert!(!explanation.outcome.is_served());
    }
    let explanation = explain_url(&index, "plain", "http://my_backend.mesh");
    assert_eq!(
        explanation.notes,
        ["127.0.0.1:33033 routes to service my_backend"]
    );
    let explanation = explain_url(&index, "plain", "http://localhost:33033");
    assert_eq!(backends_of(&explanation)[0].endpoints, 1);
    let explanation = explain_url(&index, "web", "http://example.com");
    assert!(
        matches!(explanation.outcome, OutboundOutcome::Passthrough { .. }),
        "{explanation:?}"
    );
}

#[test]
fn external_traffic_is_blocked_without_passthrough() {
    let mesh_without_passthrough =
        "{type: Mesh, name: default, networking: {outbound: {passthrough: false}}}";
    let index = index(&[mesh_without_passthrough]);
    for url in ["http://example.com", "http://10.1.2.3"] {
        let explanation = explain_url(&index, "web", url);
        failure_reason(&explanation);
    }
}

#[test]
fn traffic_permission_denial_is_reported_as_503() {
    let permission = "{type: TrafficPermission, name: only, sources: [{match: {kuma.io/service: plain}}], destinations: \
                [{match: {kuma.io/service: my_backend}}]}";
    let index = index(&[permission]);
    let explanation = explain_url(&index, "web", "http://my_backend.mesh");
    let problem = backends_of(&explanation)[0].problem.as_ref().unwrap();
    assert_eq!(problem.status, Some(503));
    assert!(
        problem.reason.contains("TrafficPermission default/only"),
        "{problem:?}"
    );
    let explanation = explain_url(&index, "plain", "http://127.0.0.1:33033");
    assert!(explanation.outcome.is_served(), "{explanation:?}");
}

#[test]
fn traffic_route_rule_is_selected_by_path() {
    let route = "{type: TrafficRoute, name: split, sources: [{match: {kuma.io/service: '*'}}], destinations: [{match: \
                 {kuma.io/service: my_backend}}], conf: {http: [{match: {path: {prefix: /far}, method: {exact: GET}}, \
                 destination: {kuma.io/service: far}}], destination: {kuma.io/service: '*'}}}";
    let index = index(&[route]);
    for (path, service, rule) in [
        (
            "/far/x?q=/",
            "far",
            "TrafficRoute default/split, conf.http[0]",
        ),
        ("/near", "my_backend", "TrafficRoute default/split"),
    ] {
        let explanation = explain_url(&index, "web", &format!("http://my_backend.mesh{path}"));
        assert_eq!(backends_of(&explanation)[0].service, service);
        assert_eq!(explanation.route.as_deref(), Some(rule));
    }
}

#[test]
fn query_rejects_gateway_and_unknown_proxy() {
    let index = index(&[]);
    let mut gateway = build_query("xgw-1", "http://a");
    gateway.mesh = "beta".to_owned();
    assert!(matches!(
        OutboundContext::new(&index, &gateway),
        Err(OutboundQueryError::Gateway(_))
    ));
    let missing = OutboundContext::new(&index, &build_query("missing", "http://a"));
    assert!(matches!(missing, Err(OutboundQueryError::NotFound(_))));
}

#[test]
fn query_from_a_zone_proxy_names_the_alternatives() {
    for kind in ["ZoneIngress", "ZoneEgress"] {
        let proxy =
            format!("{{type: {kind}, name: own, networking: {{address: 10.0.0.9, port: 10001}}}}");
        let context = OutboundContext::new(&index(&[&proxy]), &build_query("own", "http://a"));
        let error = context.unwrap_err().to_string();
        assert!(
            error.ends_with(&format!("--ir --proxy {kind}/own`")),
            "{error}"
        );
    }
}

#[test]
fn failing_endpoints_and_sidecar_are_not_served() {
    let query = build_query("web", "http://my_backend.mesh");
    let context = OutboundContext::new(&index(&[]), &query).unwrap();
    let dead_backend = Observations {
        endpoint_failure: Some(&|_, _| Some("unreachable".to_owned())),
        ..Observations::default()
    };
    let dead_sidecar = Observations {
        proxy_failure: Some("disconnected".to_owned()),
        ..Observations::default()
    };
    for observed in [dead_backend, dead_sidecar] {
        let explanation = explain_outbound(&context, &query, &observed);
        assert!(!explanation.outcome.is_served(), "{explanation:?}");
    }
}

#[test]
fn cross_mesh_backend_names_listener_and_zone() {
    let remote_gateway = "{type: MeshGateway, mesh: beta, name: far, selectors: [{match: {kuma.io/service: far-gw}}], conf: \
        {listeners: [{port: 81, protocol: HTTP, crossMesh: true, hostname: a.mesh, tags: {side: a}}, \
        {port: 82, protocol: HTTP, crossMesh: true, hostname: b.mesh, tags: {side: b}}]}}";
    let ingress = "{type: ZoneIngress, name: north-1, zone: north, networking: {address: 10.9.0.2, port: 10001, \
        advertisedAddress: 10.9.0.2, advertisedPort: 10001}, availableServices: [{instances: 1, mesh: beta, tags: \
        {kuma.io/service: far-gw, kuma.io/mesh: beta, kuma.io/zone: north, side: b}}]}";
    let index = index(&[remote_gateway, ingress]);
    for (url, expected) in [
        ("http://default.mesh:9080", Some(("xgw", 9080, "east"))),
        ("http://b.mesh:82", Some(("far", 82, "north"))),
        ("http://my_backend.mesh", None),
    ] {
        let explanation = explain_url(&index, "web", url);
        let gateway = backends_of(&explanation)[0].gateway.as_ref();
        let found = gateway.map(|gateway| (&*gateway.name, gateway.port, &*gateway.zone));
        assert_eq!(found, expected, "{explanation:?}");
    }
}

#[test]
fn cross_mesh_backend_finds_gateway_with_wildcard_selector() {
    let any_service = "{type: MeshGateway, mesh: beta, name: xgw, selectors: [{match: {kuma.io/service: '*'}}], \
        conf: {listeners: [{port: 9080, protocol: HTTP, crossMesh: true, hostname: default.mesh}]}}";
    let client = PLAIN.replace("my_backend", "xgw, kuma.io/mesh: beta");
    let index = index(&[any_service, &client]);
    let explanation = explain_url(&index, "plain", "http://127.0.0.1:33033");
    let gateway = backends_of(&explanation)[0].gateway.as_ref();
    let found = gateway.map(|gateway| (&*gateway.name, gateway.port));
    assert_eq!(found, Some(("xgw", 9080)), "{explanation:?}");
}

#[test]
fn cross_mesh_listener_denies_sidecar_that_its_permission_omits() {
    for (source, status) in [
        ("kuma.io/mesh: default, kuma.io/service: web", None),
        ("kuma.io/mesh: '*'", None),
        ("kuma.io/service: plain", None),
        ("kuma.io/mesh: default, kuma.io/service: plain", Some(403)),
        ("kuma.io/mesh: beta", Some(403)),
    ] {
        let permission = format!(
            "{{type: TrafficPermission, mesh: beta, name: p, sources: [{{match: {{{source}}}}}], \
             destinations: [{{match: {{kuma.io/service: xgw}}}}]}}"
        );
        let explanation = explain_url(&index(&[&permission]), "web", "http://default.mesh:9080");
        let problem = backends_of(&explanation)[0].problem.as_ref();
        assert_eq!(
            problem.and_then(|problem| problem.status),
            status,
            "{source}"
        );
    }
}

#[test]
fn mesh_http_route_selects_backend_or_redirects() {
    let route = "{type: MeshHTTPRoute, name: r, spec: {to: [{targetRef: {kind: MeshService, name: my_backend}, rules: [
      {matches: [{queryParams: [{type: Exact, name: far, value: '1'}]}], default: {backendRefs: [{kind: MeshService, name: far}]}},
      {matches: [{path: {type: PathPrefix, value: /old}}], default: {filters: [{type: RequestRedirect,
        requestRedirect: {statusCode: 308, path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}]}}]}]}}";
    let index = index(&[route]);
    let explain = |path| explain_url(&index, "plain", &format!("http://localhost:33033{path}"));

    let far = explain("/x?far=1");
    assert_eq!(backends_of(&far)[0].service, "far");
    let source = "MeshHTTPRoute default/r, spec.to[0].rules[0].matches[0]";
    assert_eq!(far.route.as_deref(), Some(source));
    assert_eq!(backends_of(&explain("/older"))[0].service, "my_backend");
    let redirected = OutboundOutcome::Redirected {
        status: 308,
        location: "http://localhost:33033/new/a?far=1".to_owned(),
    };
    assert_eq!(explain("/x/../old/a?far=1").outcome, redirected);
}

#[test]
fn mesh_traffic_permission_names_deciding_item() {
    let explain = |client: &str, action: &str| {
        let permission = format!(
            "{{type: MeshTrafficPermission, name: p, spec: {{targetRef: {{kind: Dataplane, name: backend}},
  from: [{{targetRef: {{kind: MeshService, name: {client}}}, default: {{action: {action}}}}}]}}}}"
        );
        explain_url(&index(&[&permission]), "plain", "http://127.0.0.1:33033/")
    };
    let allowed = explain("plain", "Allow");
    assert_eq!(backends_of(&allowed)[0].problem, None);
    assert_eq!(
        allowed.notes,
        ["allowed by spec.from[0] of MeshTrafficPermission default/p"]
    );
    for (client, action, reason) in [
        (
            "plain",
            "Deny",
            "denied by spec.from[0] of MeshTrafficPermission default/p",
        ),
        ("web", "Allow", "denied because no MeshTrafficPermission"),
    ] {
        let denied = explain(client, action);
        let problem = backends_of(&denied)[0].problem.as_ref().unwrap();
        assert_eq!(problem.status, Some(403));
        assert!(problem.reason.starts_with(reason), "{problem:?}");
    }
}

#[test]
fn mesh_passthrough_refuses_unlisted_destinations() {
    let index = index(&["{type: MeshPassthrough, name: p, spec: {default: {appendMatch: [
  {type: Domain, value: '*.example.com', protocol: tls}, {type: CIDR, value: 192.0.2.0/24, port: 81}]}}}"]);
    for (url, is_allowed) in [
        ("https://api.example.com/", true),
        ("http://api.example.com/", false),
        ("https://example.org/", false),
        ("http://192.0.2.1:81/", true),
        ("http://192.0.3.1:81/", false),
    ] {
        let outcome = explain_url(&index, "web", url).outcome;
        let is_refused = matches!(outcome, OutboundOutcome::Refused { .. });
        assert_eq!(is_refused, !is_allowed, "{url}: {outcome:?}");
    }
}
