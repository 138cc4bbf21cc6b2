use torii_mesh::Index;

use super::{
    OutboundExplanation, OutboundOutcome, OutboundQuery, OutboundQueryError, explain_client,
};
use crate::dp_features::DataplaneFeatures;
use crate::explain::request::GatewayRequest;
use crate::explain::tests::resource;
use crate::explain::trace::BackendTrace;
use crate::proxy::sidecar::render_sidecar;
use crate::resource::TypeUrl;

const CLIENT: &str = "{type: Dataplane, name: web, networking: {address: 10.0.0.1, inbound: [{port: 80, tags: \
    {kuma.io/service: web}}], transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}}}";
const PLAIN: &str = "{type: Dataplane, name: plain, networking: {address: 10.0.0.4, inbound: [{port: 80, tags: \
    {kuma.io/service: plain}}], outbound: [{port: 33033, tags: {kuma.io/service: my_backend}}]}}";
const SITE: &str = "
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

fn index(more: &[&str]) -> Index {
    let mut index = Index::new("east").with_placeholders();
    let all = SITE.split("\n---\n").chain([CLIENT, PLAIN]);
    let all = all.chain(more.iter().copied()).map(resource);
    index.apply(all.map(|one| (one.key.clone(), Some(one))));
    index
}

fn question(proxy: &str, url: &str) -> OutboundQuery {
    let request = GatewayRequest::get(url).unwrap();
    OutboundQuery {
        mesh: "default".to_owned(),
        proxy: proxy.to_owned(),
        host: request.host().to_owned(),
        request,
    }
}

fn asked(index: &Index, proxy: &str, url: &str) -> OutboundExplanation {
    let question = question(proxy, url);
    explain_client(&question.scene(index).unwrap(), &question)
}

fn sent(explanation: &OutboundExplanation) -> &[BackendTrace] {
    match &explanation.outcome {
        OutboundOutcome::Sent { backends } => backends,
        other => panic!("{other:?}"),
    }
}

fn refused(explanation: &OutboundExplanation) -> &str {
    match &explanation.outcome {
        OutboundOutcome::Refused { reason } => reason,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_way_of_a_name_is_that_of_the_proxys_configuration() {
    let index = index(&[]);
    let view = index.sidecar(&question("web", "http://a/").id()).unwrap();
    let parts = render_sidecar(&view, None, &DataplaneFeatures::default()).parts;
    let has = |kind, name: &str| parts.of_type(kind).any(|part| part.name == name);
    for (url, service, zone) in [
        ("http://MY.backend.mesh./x", "my_backend", ""),
        ("http://my_backend.mesh", "my_backend", ""),
        ("http://far.mesh", "far", "west"),
        ("http://default.mesh:9080", "xgw", ""),
    ] {
        let said = asked(&index, "web", url);
        let [backend] = sent(&said) else {
            panic!("{said:?}")
        };
        assert_eq!(
            (&*backend.service, &backend.problem),
            (service, &None),
            "{url}"
        );
        assert_eq!(backend.addresses[0].zone, zone);
        assert!(
            has(TypeUrl::Listener, said.listener.as_ref().unwrap()),
            "{said:?}"
        );
        assert!(has(TypeUrl::Cluster, &backend.cluster), "{said:?}");
        assert!(said.outcome.answers());
    }
}

#[test]
fn what_leads_nowhere_says_why_and_what_to_do() {
    let few = CLIENT.replace("name: web", "name: few");
    let few = few.replace("15001}", "15001, reachableServices: [far]}");
    let index = index(&[&few]);
    for (proxy, url, reason) in [
        (
            "web",
            "http://far.mesh:81",
            "the name has no port 81: ask port 80",
        ),
        (
            "web",
            "http://240.9.9.9",
            "no name has this address with this port",
        ),
        ("web", "https://my.backend.mesh:80", "ask with http://"),
        (
            "few",
            "http://my_backend.mesh",
            "reachableServices leave out",
        ),
        (
            "plain",
            "http://my_backend.mesh",
            "has no transparentProxying",
        ),
    ] {
        let said = asked(&index, proxy, url);
        assert!(refused(&said).contains(reason), "{url}: {said:?}");
        assert!(!said.outcome.answers());
    }
    let said = asked(&index, "plain", "http://my_backend.mesh");
    assert_eq!(said.notes, ["127.0.0.1:33033 leads to service my_backend"]);
    let said = asked(&index, "plain", "http://localhost:33033");
    assert_eq!(sent(&said)[0].endpoints, 1);
    let said = asked(&index, "web", "http://example.com");
    assert!(
        matches!(said.outcome, OutboundOutcome::Past { .. }),
        "{said:?}"
    );
}

#[test]
fn a_mesh_without_passthrough_lets_nobody_out() {
    let closed = "{type: Mesh, name: default, networking: {outbound: {passthrough: false}}}";
    let index = index(&[closed]);
    for url in ["http://example.com", "http://10.1.2.3"] {
        let said = asked(&index, "web", url);
        refused(&said);
    }
}

#[test]
fn an_instance_that_lets_nobody_in_is_no_way() {
    let only = "{type: TrafficPermission, name: only, sources: [{match: {kuma.io/service: plain}}], destinations: \
                [{match: {kuma.io/service: my_backend}}]}";
    let index = index(&[only]);
    let said = asked(&index, "web", "http://my_backend.mesh");
    let problem = sent(&said)[0].problem.as_ref().unwrap();
    assert_eq!(problem.status, Some(503));
    assert!(
        problem.reason.contains("TrafficPermission default/only"),
        "{problem:?}"
    );
    let said = asked(&index, "plain", "http://127.0.0.1:33033");
    assert!(said.outcome.answers(), "{said:?}");
}

#[test]
fn a_traffic_route_decides_by_path() {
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
        let said = asked(&index, "web", &format!("http://my_backend.mesh{path}"));
        assert_eq!(sent(&said)[0].service, service);
        assert_eq!(said.route.as_deref(), Some(rule));
    }
}

#[test]
fn only_a_proxy_beside_an_application_is_asked() {
    let index = index(&[]);
    let mut gateway = question("xgw-1", "http://a");
    gateway.mesh = "beta".to_owned();
    assert!(matches!(
        gateway.scene(&index),
        Err(OutboundQueryError::Gateway(_))
    ));
    let nobody = question("nobody", "http://a").scene(&index);
    assert!(matches!(nobody, Err(OutboundQueryError::Nobody(_))));
}
