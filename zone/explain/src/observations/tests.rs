use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use torii_api_types::explain::{GatewayRequest, RequestOutcome};
use torii_index::{GatewayView, Index};
use torii_ir::Endpoint;
use torii_pipeline::render_gateway;
use torii_resource::ResourceKey;

use crate::tests::resource;
use crate::{Destination, Observations, explain, explain_observed};

const RESOURCES: [&str; 4] = [
    "{type: Dataplane, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: gw}}}}",
    "{type: Dataplane, name: web-1, networking: {address: 127.0.1.1, inbound: [{port: 80, tags: {kuma.io/service: web}}]}}",
    "{type: Dataplane, name: web-2, networking: {address: 127.0.1.2, inbound: [{port: 80, tags: {kuma.io/service: web}}]}}",
    "{type: MeshGatewayRoute, name: all, selectors: [{match: {kuma.io/service: gw}}], conf: {http: {rules: [{matches: \
     [{path: {match: PREFIX, value: /}}], backends: [{destination: {kuma.io/service: web}}]}]}}}",
];
const HTTP: &str = "{port: 80, protocol: HTTP}";
const MTLS: &str = "{type: Mesh, name: default, mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}}";

fn view(listener: &str, extra: &[&str]) -> GatewayView {
    let gateway = format!(
        "{{type: MeshGateway, name: edge, selectors: [{{match: {{kuma.io/service: gw}}}}], conf: {{listeners: [{listener}]}}}}"
    );
    let documents = RESOURCES.into_iter().chain([&*gateway]);
    view_of(documents.chain(extra.iter().copied()))
}

/// Like [`view`], with a Gateway and an HTTPRoute.
fn gateway_api_view(listener: &str, extra: &[&str]) -> GatewayView {
    let gateway = format!(
        "{{type: Gateway, name: edge.shop, spec: {{gatewayClassName: torii, listeners: [{listener}]}}}}"
    );
    let documents = [
        "{type: Mesh, name: default}",
        "{type: GatewayClass, name: torii, spec: {controllerName: torii.io/gateway-controller}}",
        "{type: Dataplane, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge_shop_gateway, torii.io/gateway: shop/edge}}}}",
        "{type: HTTPRoute, name: all.shop, spec: {parentRefs: [{name: edge}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {hostname: b.com}}]}]}}",
        gateway.as_str(),
    ];
    view_of(documents.into_iter().chain(extra.iter().copied()))
}

fn view_of<'a>(documents: impl Iterator<Item = &'a str>) -> GatewayView {
    let documents = documents.map(resource);
    let mut index = Index::new("").with_placeholders();
    index.apply(documents.map(|item| (item.key.clone(), Some(item))));
    index.view(index.proxies().next().unwrap()).unwrap()
}

/// Returns the outcome, given the diagnostics of rendering and the other observations.
fn outcome(view: &GatewayView, url: &str, observed: Observations<'_>) -> RequestOutcome {
    let rendered = render_gateway(view);
    let observed = Observations {
        diagnostics: rendered.errors.into_iter().chain(rendered.notes).collect(),
        ..observed
    };
    explain_observed(view, &GatewayRequest::get(url).unwrap(), &observed).outcome
}

#[track_caller]
fn assert_outcome(outcome: &RequestOutcome, failure: Option<&str>) {
    assert_eq!(outcome.is_served(), failure.is_none(), "{outcome:?}");
    let text = format!("{outcome:?}");
    assert!(text.contains(failure.unwrap_or_default()), "{text}");
}

#[test]
fn failed_proxy_and_rejected_resources_are_not_served() {
    let view = view(HTTP, &[]);
    let rejected = |name: &str| Observations {
        rejections: vec![(name.to_owned(), "bad field".to_owned())],
        ..Observations::default()
    };
    let disconnected = Observations {
        proxy_failure: Some("disconnected".to_owned()),
        ..Observations::default()
    };
    for (observed, failure) in [
        (disconnected, Some("disconnected")),
        (rejected("edge:HTTP:80"), Some("bad field")),
        (rejected("edge:HTTP:81"), None),
        (rejected("edge:HTTP:80:*:*"), Some("bad field")),
        (rejected("edge:HTTP:80:*:b.com"), None),
    ] {
        assert_outcome(&outcome(&view, "http://a.com", observed), failure);
    }
}

#[test]
fn parts_removed_by_template_are_not_served() {
    let listeners = format!("{HTTP}, {{port: 81, protocol: HTTP}}");
    let remove = |target: &str, matcher: &str| {
        format!(
            "imports: [gateway-proxy], modifications: [{{{target}: {{operation: remove, match: {{{matcher}}}}}}}]"
        )
    };
    let removed = Some("ProxyTemplate default/patch");
    for (conf, failure) in [
        ("imports: [default-proxy]".to_owned(), removed),
        (remove("listener", "name: 'edge:HTTP:80'"), removed),
        (remove("listener", "name: 'edge:HTTP:81'"), None),
        (remove("virtualHost", "origin: gateway"), removed),
        (remove("cluster", "origin: gateway"), removed),
    ] {
        let template = format!(
            "{{type: ProxyTemplate, name: patch, selectors: [{{match: {{kuma.io/service: '*'}}}}], conf: {{{conf}}}}}"
        );
        let view = view(&listeners, &[&template]);
        assert_outcome(
            &outcome(&view, "http://a.com", Observations::default()),
            failure,
        );
    }
}

#[test]
fn denied_backend_names_traffic_permission() {
    for (source, failure) in [
        ("gw", None),
        ("other", Some("TrafficPermission default/only")),
    ] {
        let permission = format!(
            "{{type: TrafficPermission, name: only, sources: [{{match: {{kuma.io/service: {source}}}}}], destinations: \
             [{{match: {{kuma.io/service: web}}}}]}}"
        );
        let view = view(HTTP, &[MTLS, &permission]);
        assert_outcome(
            &outcome(&view, "http://a.com", Observations::default()),
            failure,
        );
    }
}

#[test]
fn backend_fails_only_if_all_endpoints_do() {
    for (prefix, failure) in [("127.0.1.1", None), ("127.", Some("unreachable"))] {
        let fails = |_: Destination<'_>, endpoint: &Endpoint| {
            let is_down = endpoint.host.starts_with(prefix);
            is_down.then(|| "unreachable".to_owned())
        };
        let observed = Observations {
            endpoint_failure: Some(&fails),
            ..Observations::default()
        };
        assert_outcome(
            &outcome(&view(HTTP, &[]), "http://a.com", observed),
            failure,
        );
    }
}

#[test]
fn certificate_is_checked_for_hostname_and_dates() {
    let mut params = CertificateParams::new(["*.a.com".to_owned()]).unwrap();
    (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2030, 1, 1));
    let key = KeyPair::generate().unwrap();
    let leaf = params.self_signed(&key).unwrap();
    params.not_after = date_time_ymd(2027, 1, 1);
    let issuer = params.self_signed(&key).unwrap();
    let pem = format!("{}{}{}", leaf.pem(), issuer.pem(), key.serialize_pem());
    let listener = |source: &str| {
        format!(
            "{{port: 443, protocol: HTTPS, tls: {{mode: TERMINATE, certificates: [{source}]}}}}"
        )
    };
    let inline = view(&listener(&format!("{{inlineString: {pem:?}}}")), &[]);
    let placeholder = view(&listener("{secret: absent}"), &[]);
    let secret = format!(
        "{{type: TLSSecret, name: cert.shop, spec: {{certificate: {:?}, key: {:?}}}}}",
        leaf.pem(),
        key.serialize_pem()
    );
    let https = "{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}";
    let api = gateway_api_view(https, &[&secret]);
    for (view, url, year, failure) in [
        (&api, "https://shop.a.com", 2025, None),
        (&api, "https://a.com", 2025, Some("not valid for a.com")),
        (&api, "https://shop.a.com", 2031, Some("it expired")),
        (&inline, "https://Shop.a.com.", 2025, None),
        (&inline, "https://127.0.0.1", 2025, None),
        (&inline, "https://a.com", 2025, Some("not valid for a.com")),
        (&inline, "https://x.y.a.com", 2025, Some("not valid for")),
        (
            &inline,
            "https://shop.a.com",
            2019,
            Some("not valid before"),
        ),
        (&inline, "https://shop.a.com", 2028, Some("its issuer")),
        (&inline, "https://shop.a.com", 2031, Some("it expired")),
        (&placeholder, "https://shop.a.com", 2031, None),
    ] {
        let observed = Observations {
            now: Some(date_time_ymd(year, 6, 1).unix_timestamp()),
            ..Observations::default()
        };
        assert_outcome(&outcome(view, url, observed), failure);
    }
}

#[test]
fn cross_mesh_listener_shows_route_for_mesh_client() {
    let listener = "{port: 80, protocol: HTTP, crossMesh: true, hostname: default.mesh}";
    let view = view(listener, &[MTLS]);
    for (url, failure) in [
        ("http://default.mesh", None),
        ("http://localhost", Some("404")),
        ("https://default.mesh:80", Some("use http://")),
    ] {
        let explanation = explain(&view, &GatewayRequest::get(url).unwrap());
        assert_outcome(&explanation.outcome, failure);
    }
}

#[test]
fn rate_limit_is_described_per_route() {
    let limit = "{type: RateLimit, name: ten, sources: [{match: {kuma.io/service: gw}}], destinations: [{match: \
                 {kuma.io/service: web}}], conf: {http: {requests: 10, interval: 1s}}}";
    let outcome = outcome(
        &view(HTTP, &[limit]),
        "http://a.com",
        Observations::default(),
    );
    let RequestOutcome::Forwarded(forwarded) = outcome else {
        panic!("{outcome:?}");
    };
    let rate = forwarded.limits.rate.unwrap();
    assert!(rate.contains("per 1s for this route"), "{rate}");
}

#[test]
fn failing_route_of_every_api_is_not_served() {
    let mesh_route = "{type: MeshHTTPRoute, name: api, spec: {targetRef: {kind: MeshGateway, name: edge}, to: [{targetRef: {kind: Mesh}, rules: \
        [{matches: [{path: {type: PathPrefix, value: /api}}], default: {backendRefs: [{kind: MeshService, name: web}]}}]}]}}";
    for (view, kind) in [
        (view(HTTP, &[]), "MeshGatewayRoute"),
        (view(HTTP, &[mesh_route]), "MeshHTTPRoute"),
        (
            gateway_api_view("{name: http, port: 80, protocol: HTTP}", &[]),
            "HTTPRoute",
        ),
    ] {
        for (failing, failure) in [(kind, Some("most requests fail")), ("GRPCRoute", None)] {
            let fails = |gateway: &ResourceKey, route: &ResourceKey| {
                let is_failing = gateway.name.starts_with("edge") && route.kind.as_str() == failing;
                is_failing.then(|| "most requests fail".to_owned())
            };
            let observed = Observations {
                route_failure: Some(&fails),
                ..Observations::default()
            };
            assert_outcome(&outcome(&view, "http://a.com/api", observed), failure);
        }
    }
}

#[test]
fn rule_without_backends_is_not_served() {
    let route = "{type: HTTPRoute, name: empty.shop, spec: {parentRefs: [{name: edge}], hostnames: [a.com], rules: [{}]}}";
    let view = gateway_api_view("{name: http, port: 80, protocol: HTTP}", &[route]);
    let outcome = outcome(&view, "http://a.com/", Observations::default());
    assert_outcome(&outcome, Some("500"));
}
