use std::sync::Arc;

use torii_mesh::{Index, ProxyId};
use torii_resource::format::universal;
use torii_resource::{Resource, Stamp};

use super::{
    EditKind, Explanation, Forwarded, GatewayRequest, RequestOutcome, ResponseSource, explain,
};

const WORLD: &str = "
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
   backends: [{weight: 3, destination: {kuma.io/service: blue}}, {weight: 1, destination: {kuma.io/service: nobody}}]},
  {matches: [{path: {match: EXACT, value: /api/x}, headers: [{name: x-a, match: ABSENT}]}],
   backends: [{destination: {kuma.io/service: blue}}]},
  {matches: [{path: {match: REGEX, value: '/a.*'}}, {path: {match: PREFIX, value: /old}}],
   filters: [{redirect: {status_code: 302, scheme: https, port: 443, path: {replacePrefixMatch: /new}}}]}]}}}
";

/// A document as an index takes it.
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

fn explained(url: &str, headers: &[(&str, &str)]) -> Explanation {
    explained_in(WORLD, url, headers)
}

fn explained_in(world: &str, url: &str, headers: &[(&str, &str)]) -> Explanation {
    let mut index = Index::new("");
    let all = world.split("\n---\n").map(resource);
    index.apply(all.map(|one| (one.key.clone(), Some(one))));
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
fn a_service_outside_is_asked_for_its_own_name_where_the_route_or_an_egress_sees_to_it() {
    const SITE: &str = "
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
    let host = |world: &str, path: &str| {
        let said = explained_in(world, &format!("http://a.com{path}"), &[]);
        forwarded(&said).host.clone()
    };
    assert_eq!(host(SITE, "/own"), "out.example.org");
    assert_eq!(host(SITE, "/"), "a.com");
    let guarded = format!("{SITE}{EGRESS}");
    assert_eq!(host(&guarded, "/"), "out.example.org");
}

/// Thousands of routes may be there, and each has its reason.
#[test]
fn reasons_do_not_repeat_all_that_a_client_says() {
    let (host, path) = ("a".repeat(100_000), "b".repeat(100_000));
    let of_hosts = explained(&format!("http://{host}/"), &[]).virtual_host;
    let of_routes = explained(&format!("http://x.a.com/{path}"), &[]).route;
    let hosts = of_hosts.others.iter().map(|one| &one.reason);
    let routes = of_routes.others.iter().map(|one| &one.reason);
    let reasons: Vec<_> = hosts.chain(routes).collect();
    assert!(reasons.len() > 3, "{reasons:?}");
    assert!(reasons.iter().all(|reason| reason.len() < 500));
}

#[test]
fn a_forwarded_request_is_told_with_its_way_backends_and_edits() {
    let said = explained(
        "http://x.a.com/api//y?q=1",
        &[("X-A", "1"), ("x-gone", "1")],
    );
    assert_eq!(said.request.path, "/api/y?q=1");
    assert_eq!(
        said.listener.chosen.as_ref().unwrap().name,
        "edge:HTTP:8080"
    );
    let host = said.virtual_host.chosen.as_ref().unwrap();
    assert_eq!(
        (&*host.name, &*host.reason),
        ("*.a.com", "host x.a.com ends with .a.com")
    );
    let route = said.route.chosen.as_ref().unwrap();
    assert_eq!(
        (&*route.route, route.rule, &*route.condition),
        ("MeshGatewayRoute default/api", 0, "path /api or below")
    );
    let forwarded = forwarded(&said);
    assert_eq!(forwarded.path, "/v1/y?q=1");
    let backends: Vec<_> = forwarded
        .backends
        .iter()
        .map(|one| {
            (
                &*one.service,
                one.percentage,
                one.problem.as_ref().and_then(|one| one.status),
            )
        })
        .collect();
    assert_eq!(
        backends,
        [("blue", 75.0, None), ("nobody", 25.0, Some(503))]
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
        .find(|one| one.kind == EditKind::Skip);
    assert_eq!(skipped.unwrap().name, "X-New");
    assert_eq!(said.notes.len(), 1, "{:?}", said.notes);
}

#[test]
fn the_losers_are_told_in_order_each_once_and_with_a_reason() {
    let said = explained("http://x.a.com/api/x", &[("x-a", "1")]);
    let others: Vec<_> = said
        .route
        .others
        .iter()
        .map(|one| (one.rule, one.r#match, &*one.reason))
        .collect();
    assert_eq!(
        others,
        [
            (1, 0, "header x-a is present"),
            (2, 1, "the path /api/x is not /old or below it"),
            (
                2,
                0,
                "it matches too, but comes later: exact paths come before prefixes, and prefixes before regular expressions"
            ),
        ]
    );
}

#[test]
fn a_redirect_says_where_to() {
    let said = explained("http://b.com:8080/old/x?q", &[]);
    let RequestOutcome::Answered(answered) = &said.outcome else {
        panic!("{said:?}");
    };
    assert_eq!((answered.status, answered.by), (302, ResponseSource::Route));
    assert_eq!(answered.location.as_deref(), Some("https://b.com/new/x?q"));
}

#[test]
fn what_nothing_matches_is_envoys_404() {
    let said = explained("http://b.com/nothing", &[]);
    let RequestOutcome::Answered(answered) = &said.outcome else {
        panic!("{said:?}");
    };
    assert_eq!((answered.status, answered.by), (404, ResponseSource::Envoy));
    assert!(said.route.chosen.is_none());
    assert_eq!(said.route.others.len(), 4);
}

#[test]
fn a_host_without_routes_has_the_page_of_the_gateway() {
    let said = explained("http://empty.com/api", &[]);
    let RequestOutcome::Answered(answered) = &said.outcome else {
        panic!("{said:?}");
    };
    assert_eq!(
        (answered.status, answered.by),
        (404, ResponseSource::Gateway)
    );
}

#[test]
fn a_port_that_nobody_listens_on_and_tls_where_there_is_none_are_no_connection() {
    for url in ["http://b.com:9/", "https://b.com:8080/", "https://b.com/"] {
        let said = explained(url, &[]);
        assert!(
            matches!(said.outcome, RequestOutcome::Closed { .. }),
            "{url}: {said:?}"
        );
    }
}

#[test]
fn values_of_headers_are_not_in_debug_output() {
    let said = explained("http://x.a.com/api", &[("authorization", "secret-value")]);
    assert!(!format!("{said:?}").contains("secret-value"));
    let text = serde_json::to_string(&said).unwrap();
    assert!(text.contains("secret-value"), "who asks gets it back");
    let back: Explanation = serde_json::from_str(&text).unwrap();
    assert!(back == said);
}

#[test]
fn urls_become_requests_as_clients_make_them() {
    let request = |url: &str| GatewayRequest::get(url).unwrap();
    let one = request("https://Foo.com:443?x=1#frag");
    assert_eq!(
        (one.tls, one.port, &*one.authority, &*one.target),
        (true, Some(443), "Foo.com", "/?x=1")
    );
    assert_eq!(one.server_name.as_deref(), Some("Foo.com"));
    let one = request("http://[::1]:8080/a");
    assert_eq!(
        (one.port, &*one.authority, one.server_name),
        (Some(8080), "[::1]:8080", None)
    );
    assert_eq!(request("https://127.0.0.1/").server_name, None);
    for bad in [
        "a.com",
        "ftp://a.com",
        "http://",
        "http://:80/",
        "http://a.com:x/",
        "http://u@a.com/",
        "http://a.com/ b",
    ] {
        assert!(GatewayRequest::get(bad).is_err(), "{bad}");
    }
}
