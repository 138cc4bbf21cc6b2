use std::sync::Arc;

use torii_api_types::explain::{
    EditKind, Explanation, Forwarded, GatewayRequest, RequestOutcome, ResponseSource,
};
use torii_index::{Index, ProxyId};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

use super::explain;

const RESOURCES: &str = "
{type: Dataplane, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}}
---
{type: Dataplane, name: blue, networking: {address: 127.0.1.1, inbound: [{port: 80, tags: {kuma.io/service: blue}}]}}
---
{type: MeshGateway, name: edge, selectors: [{match: {kuma.io/service: gw}}], conf: {listeners: [
  {port: 8080, protocol: HTTP, tags: {side: in}}, {port: 8080, protocol: HTTP, hostname: '*.a.com', tags: {side: in}},
  {port: 8080, protocol: HTTP, hostname: empty.com}]}}
---
{type: MeshGatewayRoute, name: api, selectors: [{match: {side: in}}], conf: {http: {rules: [
  {matches: [{path: {match: PREFIX, value: /api}}], filters: [
    {requestHeader: {set: [{name: x-new, value: '%REQ(x-none)%'}], add: [{name: x-a, value: 2}], remove: [x-gone]}},
    {rewrite: {replacePrefixMatch: /v1}}],
   backends: [{weight: 3, destination: {kuma.io/service: blue}}, {weight: 1, destination: {kuma.io/service: missing}}]},
  {matches: [{path: {match: EXACT, value: /api/x}, headers: [{name: x-a, match: ABSENT}]}],
   backends: [{destination: {kuma.io/service: blue}}]},
  {matches: [{path: {match: REGEX, value: '/a.*'}}, {path: {match: PREFIX, value: /old}}],
   filters: [{redirect: {status_code: 302, scheme: https, port: 443, path: {replacePrefixMatch: /new}}}]}]}}}
";

/// Parses a document into a resource for the index.
pub(crate) fn resource(text: &str) -> Arc<Resource> {
    let parsed = universal::parse(text, "test").unwrap().remove(0).resource;
    Arc::new(Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

fn explain_url(url: &str, headers: &[(&str, &str)]) -> Explanation {
    explain_url_with(RESOURCES, url, headers)
}

fn explain_url_with(resources: &str, url: &str, headers: &[(&str, &str)]) -> Explanation {
    let mut index = Index::new("");
    let documents = resources.split("\n---\n").map(resource);
    index.apply(documents.map(|item| (item.key.clone(), Some(item))));
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    let mut request = GatewayRequest::get(url).unwrap();
    let headers = headers.iter();
    request.headers = headers
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    explain(&index.view(&id).unwrap(), &request)
}

fn forwarded(explanation: &Explanation) -> &Forwarded {
    match &explanation.outcome {
        RequestOutcome::Forwarded(forwarded) => forwarded,
        other => panic!("{other:?}"),
    }
}

#[test]
fn external_service_host_is_rewritten_by_filter_or_egress() {
    const EXTERNAL: &str = "
{type: Dataplane, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}}
---
{type: MeshGateway, name: edge, selectors: [{match: {kuma.io/service: gw}}], conf: {listeners: [{port: 8080, protocol: HTTP}]}}
---
{type: ExternalService, name: out, tags: {kuma.io/service: out, kuma.io/protocol: http}, networking: {address: 'out.example.org:80'}}
---
{type: MeshGatewayRoute, name: r, selectors: [{match: {kuma.io/service: gw}}], conf: {http: {rules: [
  {matches: [{path: {match: PREFIX, value: /own}}], filters: [{rewrite: {hostToBackendHostname: true}}],
   backends: [{destination: {kuma.io/service: out}}]},
  {matches: [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: out}}]}]}}}
";
    const EGRESS: &str = "
---
{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}, routing: {zoneEgress: true}}
---
{type: ZoneEgress, name: out, networking: {address: 127.0.0.9, port: 10001}}
";
    let host = |resources: &str, path: &str| {
        let explanation = explain_url_with(resources, &format!("http://a.com{path}"), &[]);
        forwarded(&explanation).host.clone()
    };
    assert_eq!(host(EXTERNAL, "/own"), "out.example.org");
    assert_eq!(host(EXTERNAL, "/"), "a.com");
    let with_egress = format!("{EXTERNAL}{EGRESS}");
    assert_eq!(host(&with_egress, "/"), "out.example.org");
}

/// There can be thousands of routes, each with its own reason.
#[test]
fn reasons_truncate_long_hosts_and_paths() {
    let host = "a".repeat(100_000);
    let path = "b".repeat(100_000);
    let host_step = explain_url(&format!("http://{host}/"), &[]).virtual_host;
    let route_step = explain_url(&format!("http://x.a.com/{path}"), &[]).route;
    let hosts = host_step.others.iter().map(|item| &item.reason);
    let routes = route_step.others.iter().map(|item| &item.reason);
    let reasons: Vec<_> = hosts.chain(routes).collect();
    assert!(reasons.len() > 3, "{reasons:?}");
    assert!(reasons.iter().all(|reason| reason.len() < 500));
}

#[test]
fn forwarded_request_reports_route_backends_and_edits() {
    let explanation = explain_url(
        "http://x.a.com/api//y?q=1",
        &[("X-A", "1"), ("x-gone", "1")],
    );
    assert_eq!(explanation.request.path, "/api/y?q=1");
    assert_eq!(
        explanation.listener.chosen.as_ref().unwrap().name,
        "edge:HTTP:8080"
    );
    let host = explanation.virtual_host.chosen.as_ref().unwrap();
    assert_eq!(
        (&*host.name, &*host.reason),
        ("*.a.com", "host x.a.com ends with .a.com")
    );
    let route = explanation.route.chosen.as_ref().unwrap();
    assert_eq!(
        (&*route.route, route.rule, &*route.condition),
        ("MeshGatewayRoute default/api", 0, "prefix /api")
    );
    let forwarded = forwarded(&explanation);
    assert_eq!(forwarded.path, "/v1/y?q=1");
    let backends: Vec<_> = forwarded
        .backends
        .iter()
        .map(|item| {
            (
                &*item.service,
                item.percentage,
                item.problem.as_ref().and_then(|item| item.status),
            )
        })
        .collect();
    assert_eq!(
        backends,
        [("blue", 75.0, None), ("missing", 25.0, Some(503))]
    );
    let lines: Vec<_> = forwarded
        .headers
        .iter()
        .filter(|line| line.name.len() == 3 || line.name == "x-gone")
        .map(|line| (&*line.name, &*line.value))
        .collect();
    assert_eq!(lines, [("x-a", "1"), ("x-a", "2")]);
    let skipped = forwarded
        .request_edits
        .iter()
        .find(|item| item.kind == EditKind::Skip);
    assert_eq!(skipped.unwrap().name, "X-New");
    assert_eq!(explanation.notes.len(), 1, "{:?}", explanation.notes);
}

#[test]
fn unselected_matches_are_listed_in_order_with_reasons() {
    let explanation = explain_url("http://x.a.com/api/x", &[("x-a", "1")]);
    let others: Vec<_> = explanation
        .route
        .others
        .iter()
        .map(|item| (item.rule, item.r#match, &*item.reason))
        .collect();
    assert_eq!(
        others,
        [
            (1, 0, "header x-a is present"),
            (2, 1, "the path /api/x does not match prefix /old"),
            (
                2,
                0,
                "also matches, but has lower precedence: exact paths come before prefixes, and prefixes before regular expressions"
            ),
        ]
    );
}

#[test]
fn redirect_reports_location() {
    let explanation = explain_url("http://b.com:8080/old/x?q", &[]);
    let RequestOutcome::Answered(reply) = &explanation.outcome else {
        panic!("{explanation:?}");
    };
    assert_eq!((reply.status, reply.by), (302, ResponseSource::Route));
    assert_eq!(reply.location.as_deref(), Some("https://b.com/new/x?q"));
}

#[test]
fn unmatched_request_gets_envoy_404() {
    let explanation = explain_url("http://b.com/nothing", &[]);
    let RequestOutcome::Answered(reply) = &explanation.outcome else {
        panic!("{explanation:?}");
    };
    assert_eq!((reply.status, reply.by), (404, ResponseSource::Envoy));
    assert!(explanation.route.chosen.is_none());
    assert_eq!(explanation.route.others.len(), 4);
}

#[test]
fn host_without_routes_gets_gateway_404() {
    let explanation = explain_url("http://empty.com/api", &[]);
    let RequestOutcome::Answered(reply) = &explanation.outcome else {
        panic!("{explanation:?}");
    };
    assert_eq!((reply.status, reply.by), (404, ResponseSource::Gateway));
}

#[test]
fn unknown_port_or_tls_mismatch_closes_connection() {
    for url in ["http://b.com:9/", "https://b.com:8080/", "https://b.com/"] {
        let explanation = explain_url(url, &[]);
        assert!(
            matches!(explanation.outcome, RequestOutcome::Closed { .. }),
            "{url}: {explanation:?}"
        );
    }
}

#[test]
fn debug_output_omits_header_values() {
    let explanation = explain_url("http://x.a.com/api", &[("authorization", "secret-value")]);
    assert!(!format!("{explanation:?}").contains("secret-value"));
    let text = serde_json::to_string(&explanation).unwrap();
    assert!(
        text.contains("secret-value"),
        "the serialized explanation keeps header values"
    );
    let decoded: Explanation = serde_json::from_str(&text).unwrap();
    assert!(decoded == explanation);
}

#[test]
fn url_is_parsed_like_typical_client() {
    let request = |url: &str| GatewayRequest::get(url).unwrap();
    let parsed = request("https://Foo.com:443?x=1#frag");
    assert_eq!(
        (parsed.tls, parsed.port, &*parsed.authority, &*parsed.target),
        (true, Some(443), "Foo.com", "/?x=1")
    );
    assert_eq!(parsed.server_name.as_deref(), Some("Foo.com"));
    let parsed = request("http://[::1]:8080/a");
    assert_eq!(
        (parsed.port, &*parsed.authority, parsed.server_name),
        (Some(8080), "[::1]:8080", None)
    );
    assert_eq!(request("https://127.0.0.1/").server_name, None);
    for invalid_url in [
        "a.com",
        "ftp://a.com",
        "http://",
        "http://:80/",
        "http://a.com:x/",
        "http://u@a.com/",
        "http://a.com/ b",
    ] {
        assert!(GatewayRequest::get(invalid_url).is_err(), "{invalid_url}");
    }
}

#[test]
fn mesh_http_route_is_explained_with_its_order() {
    let route = |name: &str, condition: &str| {
        format!(
            "{{type: MeshHTTPRoute, name: {name}, spec: {{targetRef: {{kind: MeshGateway, name: edge}}, to: [{{targetRef: \
             {{kind: Mesh}}, rules: [{{matches: [{{headers: [{condition}]}}], default: {{backendRefs: [{{kind: MeshService, \
             name: blue}}]}}}}]}}]}}}}"
        )
    };
    let first = route("a", "{type: Prefix, name: x-a, value: can}");
    let second = route("b", "{type: Present, name: x-a}");
    let resources = [RESOURCES, &second, &first].join("\n---\n");
    let step =
        |value| explain_url_with(&resources, "http://b.com:8080/api", &[("x-a", value)]).route;

    let both = step("canary");
    assert_eq!(both.chosen.unwrap().route, "MeshHTTPRoute default/a");
    assert!(
        both.others[0].reason.ends_with("the first by name"),
        "{:?}",
        both.others
    );
    let other = step("stable");
    assert_eq!(other.chosen.unwrap().route, "MeshHTTPRoute default/b");
    assert_eq!(other.others[0].reason, "header x-a does not start with can");
}

#[test]
fn limits_name_target_ref_policy_of_each_value() {
    let resources = format!(
        "{RESOURCES}---
{{type: MeshTimeout, name: all, spec: {{to: [{{targetRef: {{kind: Mesh}},
  default: {{connectionTimeout: 3s, http: {{requestTimeout: 4s}}}}}}]}}}}
---
{{type: MeshTimeout, name: edge, spec: {{targetRef: {{kind: MeshGateway, name: edge}},
  to: [{{targetRef: {{kind: Mesh}}, default: {{http: {{requestTimeout: 30s}}}}}}]}}}}
---
{{type: MeshHealthCheck, name: blue, spec: {{to: [{{targetRef: {{kind: MeshService, name: blue}},
  default: {{interval: 5s, http: {{path: /up}}}}}}]}}}}"
    );
    let explanation = explain_url_with(&resources, "http://b.com:8080/api", &[]);
    let limits = &forwarded(&explanation).limits;
    assert_eq!(limits.request_timeout.as_deref(), Some("30s"));
    assert_eq!(limits.upstream, ["blue: health check GET /up every 5s"]);
    assert_eq!(
        limits.set_by,
        [
            "MeshHealthCheck default/blue, spec.to[0]: http.path, interval",
            "MeshTimeout default/all, spec.to[0]: connectionTimeout",
            "MeshTimeout default/edge, spec.to[0]: http.requestTimeout",
        ]
    );
}

#[test]
fn url_without_port_prefers_http_listener_to_tcp_listener() {
    let listeners = "listeners: [{port: 5432, protocol: TCP, tags: {side: db}},";
    let resources = RESOURCES.replace("listeners: [", listeners) + "---
{type: MeshGatewayRoute, name: db, selectors: [{match: {side: db}}], conf: {tcp: {rules: [{backends: [{destination: {kuma.io/service: blue}}]}]}}}";
    for (url, port) in [("http://x.com/api", "8080"), ("tcp://x.com:5432", "5432")] {
        let chosen = explain_url_with(&resources, url, &[])
            .listener
            .chosen
            .unwrap();
        assert!(chosen.name.contains(port), "{url}");
    }
    assert!(GatewayRequest::get("tcp://x.com").is_err());
}
