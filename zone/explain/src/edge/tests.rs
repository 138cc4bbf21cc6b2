mod authentication;
mod merging;
mod readings;

use torii_api_types::explain::{Explanation, GatewayRequest, RequestOutcome};
use torii_index::{GatewayView, Index, ProxyId};
use torii_ir::edge::header_alias;
use torii_translate::Translator;

use crate::tests::resource;
use crate::{explain, list_routes};

/// A Gateway with the route `shop` for `/shop`, and a TCP route.
const BASE: &str = "
{type: GatewayClass, name: torii, spec: {controllerName: torii.io/gateway-controller}}
{type: Dataplane, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: {kuma.io/service: edge_ns_gateway, torii.io/gateway: ns/edge}}}}
{type: Gateway, name: edge.ns, spec: {gatewayClassName: torii, listeners: [{name: http, port: 80, protocol: HTTP}, {name: tcp, port: 81, protocol: TCP}, {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}]}}
{type: BackendService, name: shop.ns, spec: {ports: [{port: 80, endpoints: [{address: 127.0.1.1, port: 80}]}]}}
{type: HTTPRoute, name: shop.ns, spec: {parentRefs: [{name: edge}], rules: [{matches: [{path: {value: /shop}}], backendRefs: [{name: shop, port: 80}]}]}}
{type: TCPRoute, name: shop.ns, spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: shop, port: 80}]}]}}
{type: OpaqueSecret, name: keys.ns, spec: {data: {shop: hidden-key}}}";

const OFFICE: &str =
    "AuthorizationPolicy office Gateway sourceIPs: {allow: [192.0.2.0/24], deny: [192.0.2.66]}";
const JWT: &str = "AuthenticationPolicy jwt Gateway jwt: {providers: [{issuer: 'https://id.example'}], claimToHeaders: [{claim: [sub], header: x-user}]}";
const ADMINS: &str =
    "AuthorizationPolicy admins HTTPRoute allow: [{claims: [{claim: [groups], anyOf: [admin]}]}]";
const LOGIN: &str = "AuthenticationPolicy login HTTPRoute oidc: {issuer: 'https://id.example', clientId: a, clientSecretRef: {name: keys}}";
const KEYS: &str = "AuthenticationPolicy keys HTTPRoute apiKey: {secretRef: {name: keys}, from: [{header: x-key}, {query: key}]}";
const BALANCER: &str =
    "ClientTrafficPolicy lb Gateway clientAddress: {trustedSources: [10.0.0.0/8]}";
const MAINTENANCE: &str =
    "ErrorPagePolicy down HTTPRoute maintenance: {exceptSourceIPs: [192.0.2.0/24]}";
const BODY: &str = "BodyLimitPolicy small Gateway maxRequestSize: 1Ki";
const CORS: &str = "CORSPolicy web Gateway allowOrigins: ['https://a.example']";

/// Each policy is `KIND NAME TARGET_KIND FIELDS`, or a whole document.
pub(crate) fn view(policies: &[&str]) -> GatewayView {
    let policies = policies.iter().map(|text| match text.splitn(4, ' ').collect::<Vec<_>>()[..] {
        [kind, name, target, fields] if !kind.starts_with('{') => {
            let target_name = if target == "Gateway" { "edge" } else { "shop" };
            format!("{{type: {kind}, name: {name}.ns, spec: {{targetRefs: [{{kind: {target}, name: {target_name}}}], {fields}}}}}")
        }
        _ => (*text).to_owned(),
    });
    let documents = BASE.lines().skip(1).map(str::to_owned).chain(policies);
    let mut index = Index::new("").with_placeholders();
    index.apply(
        documents
            .map(|text| resource(&text))
            .map(|resource| (resource.key.clone(), Some(resource))),
    );
    index
        .view(&ProxyId {
            mesh: "default".to_owned(),
            name: "gw".to_owned(),
        })
        .unwrap()
}

/// `request` is a URL or a path. Headers, `from ADDRESS` and a method may follow, each after ` | `.
fn run(policies: &[&str], request: &str) -> Explanation {
    let mut parts = request.split(" | ");
    let url = parts.next().unwrap();
    let origin = if url.starts_with('/') {
        "http://a.example"
    } else {
        ""
    };
    let mut request = GatewayRequest::get(&format!("{origin}{url}")).unwrap();
    for part in parts {
        match (part.split_once(": "), part.strip_prefix("from ")) {
            (Some((name, value)), _) => request.headers.push((name.to_owned(), value.to_owned())),
            (_, Some(address)) => request.client_ip = Some(address.parse().unwrap()),
            _ => part.clone_into(&mut request.method),
        }
    }
    explain(&view(policies), &request)
}

fn summary(explanation: &Explanation) -> String {
    match &explanation.outcome {
        RequestOutcome::Answered(reply) => format!("{} {}", reply.status, reply.reason),
        RequestOutcome::Forwarded(to) => {
            let names = to.headers.iter().map(|line| &*line.name).filter(|name| {
                !["x-kuma-tags", "x-forwarded-host", "x-forwarded-proto"].contains(name)
            });
            format!(
                "forwarded {} [{}]",
                to.path,
                Vec::from_iter(names).join(" ")
            )
        }
        other => format!("{other:?}"),
    }
}

#[test]
fn outcome_names_policy_that_denies() {
    let all = &[OFFICE, JWT, ADMINS][..];
    let office = "403 AuthorizationPolicy office.ns";
    let jwt = "401 AuthenticationPolicy jwt.ns";
    let trusted = &[OFFICE, BALANCER][..];
    let forwarded = "forwarded /shop";
    for (policies, request, expected) in [
        (all, "/shop | from 198.51.100.1", office),
        (all, "/shop | from ::ffff:192.0.2.66", office),
        (all, "/shop | from 192.0.2.7", jwt),
        (all, "/no-route", jwt),
        (all, "/no-route | authorization: Bearer a", "404"),
        (
            all,
            "/shop | authorization: bearer a | x-user: forged | x-real-ip: forged",
            "forwarded /shop [authorization]",
        ),
        (
            &[ADMINS],
            "/shop",
            "500 AuthorizationPolicy admins.ns cannot be enforced",
        ),
        (
            &["AuthorizationPolicy ops Gateway allow: [{clientCertificate: {dnsNames: [a]}}]"],
            "/shop",
            "403 AuthorizationPolicy ops.ns",
        ),
        (
            trusted,
            "/shop | from 10.0.0.1 | x-forwarded-for: 198.51.100.1, 192.0.2.7",
            forwarded,
        ),
        (
            trusted,
            "/shop | from 10.0.0.1 | x-forwarded-for: 192.0.2.7, 198.51.100.1",
            office,
        ),
        (
            trusted,
            "/shop | from 198.51.100.1 | x-forwarded-for: 192.0.2.7",
            office,
        ),
        (
            &[BALANCER],
            "/shop | from 10.0.0.1 | forwarded: a",
            "forwarded /shop [forwarded x-real-ip x-forwarded-port]",
        ),
        (
            &[OFFICE],
            "http://a.example:81 | from 198.51.100.1",
            "Closed { reason: \"AuthorizationPolicy office.ns",
        ),
        (
            &[OFFICE],
            "http://a.example:81 | from 192.0.2.7",
            "Connected",
        ),
        (&[KEYS], "/shop?other=1", "401 AuthenticationPolicy keys.ns"),
        (
            &[KEYS],
            "/shop?key=a&other=1 | x-key: a",
            "forwarded /shop?other=1 []",
        ),
        (
            &[LOGIN],
            "https://a.example/shop",
            "401 AuthenticationPolicy login.ns",
        ),
        (
            &[LOGIN],
            "https://a.example/shop | sec-fetch-mode: navigate",
            "302 AuthenticationPolicy login.ns",
        ),
        (
            &[LOGIN],
            "https://a.example/oauth2/callback?code=a",
            "302 the gateway completes the login",
        ),
        (
            &[LOGIN],
            "/shop",
            "500 AuthenticationPolicy login.ns cannot be enforced",
        ),
        (&[MAINTENANCE], "/shop", "503 ErrorPagePolicy down.ns"),
        (&[MAINTENANCE], "/shop | from 192.0.2.7", forwarded),
        (
            &[BODY],
            "/shop | content-length: 1025",
            "413 BodyLimitPolicy small.ns",
        ),
        (&[BODY], "/shop | content-length: 1024", forwarded),
        (
            &[JWT, CORS],
            "/shop | OPTIONS | origin: https://a.example | access-control-request-method: PUT",
            "200 CORS preflight",
        ),
        (
            &["HTTPRouteFilter tea HTTPRoute directResponse: {statusCode: 418}"],
            "/shop",
            "418 HTTPRouteFilter tea.ns",
        ),
        (
            &[
                r"HTTPRouteFilter v2 HTTPRoute pathRewrite: {pattern: '^/shop/(.*)', substitution: '/\1/v2'}",
            ],
            "/shop/a?b",
            "forwarded /a/v2?b",
        ),
        (
            &["ClientTrafficPolicy c Gateway mergeSlashes: true"],
            "/shop//%61%2fb%252F?%2F",
            "forwarded /shop/a%2fb%252F?%2F",
        ),
        (
            &["ClientTrafficPolicy c Gateway escapedSlashes: Reject"],
            "/shop/a%2Fb",
            "400",
        ),
        (
            &["ClientTrafficPolicy c Gateway headers: {underscores: Allow}"],
            "/shop | a_b: c",
            "forwarded /shop [a_b]",
        ),
        (
            &["ClientTrafficPolicy c Gateway headers: {underscores: Drop}"],
            "/shop | a_b: c",
            "forwarded /shop []",
        ),
    ] {
        let found = summary(&run(policies, request));
        assert!(
            found.starts_with(expected),
            "{policies:?} {request}: {found}"
        );
    }
}

#[test]
fn policies_are_listed_in_order_of_filters_with_their_results() {
    let policies = [MAINTENANCE, ADMINS, JWT, BODY, CORS, OFFICE];
    let explanation = run(&policies, "/shop | origin: https://a.example");
    let results = explanation
        .policies
        .iter()
        .map(|check| format!("{}: {}", check.policy, check.result));
    assert_eq!(
        Vec::from_iter(results),
        [
            "AuthorizationPolicy office.ns: not checked",
            "CORSPolicy web.ns: applies",
            ": applies",
            "BodyLimitPolicy small.ns: not checked",
            "AuthenticationPolicy jwt.ns: denies",
            "AuthorizationPolicy admins.ns: not reached",
            "ErrorPagePolicy down.ns: not reached",
        ]
    );
    assert_eq!(
        explanation.policies[0].effect,
        "requires an address in 192.0.2.0/24 and outside 192.0.2.66/32"
    );
    assert!(!explanation.outcome.is_served());
    assert!(format!("{:?}", explanation.outcome).contains("access-control-allow-origin"));
    assert!(format!("{:?}", run(&[CORS], "/shop").outcome).contains("Add Vary"));

    let gateway = Translator::default()
        .translate(&view(&policies).group)
        .gateway;
    let route = list_routes(&gateway, "", 0..1).routes.remove(0);
    let names = route
        .policies
        .iter()
        .filter_map(|check| Some(check.resource.as_ref()?.name.as_str()));
    assert_eq!(
        Vec::from_iter(names.take(6)),
        [
            "office.ns",
            "web.ns",
            "small.ns",
            "jwt.ns",
            "admins.ns",
            "down.ns"
        ]
    );
}

#[test]
fn challenge_is_answered_without_policies() {
    let objects = [
        JWT,
        "{type: ACMECertificate, name: a.ns, spec: {dnsNames: [app.tenant.example], secretName: tls, acceptTerms: true}}",
        "{type: ACMEStatus, name: a.ns, spec: {requestId: '7085ffb7a9f63998a3b12937bf3db4d5', thumbprint: a}}",
    ];
    for (host, token, expected) in [
        ("App.tenant.example", "a-1", "200"),
        ("App.tenant.example", "a/b", "401"),
        ("b.example", "a-1", "401"),
    ] {
        let found = summary(&run(
            &objects,
            &format!("http://{host}/.well-known/acme-challenge/{token}"),
        ));
        assert!(found.starts_with(expected), "{host} {token}: {found}");
    }
}

#[test]
fn explanation_contains_no_credential() {
    let request = "https://a.example/shop?key=hidden | x-key: hidden | cookie: a=hidden | authorization: Bearer hidden";
    for (policy, request) in [
        (KEYS, request),
        (JWT, &request.replace("key=hidden | x-key: hidden", "a")),
        (LOGIN, "https://a.example/shop"),
    ] {
        let text = serde_json::to_string(&run(&[policy], request)).unwrap();
        assert!(
            text.contains("AuthenticationPolicy") && !text.contains("hidden"),
            "{text}"
        );
    }
}

#[test]
fn request_is_kept_unless_another_reading_is_more_protected() {
    let refused = "400 the path is ambiguous";
    let limit = "BodyLimitPolicy small HTTPRoute maxRequestSize: 1Ki";
    let allow = "ClientTrafficPolicy c Gateway ambiguousPaths: Allow";
    let redirect = "ClientTrafficPolicy c Gateway escapedSlashes: Redirect";
    let upgrades = "ClientTrafficPolicy c Gateway upgrades: [Foo]";
    let service =
        "AuthorizationPolicy ask HTTPRoute external: {backendRef: {name: shop, port: 80}}";
    let other = "{type: HTTPRoute, name: other.ns, spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: shop, port: 80}]}]}}";
    let cors = "CORSPolicy web HTTPRoute allowOrigins: ['https://a.example']";
    let hidden = "{type: HTTPRoute, name: hidden.ns, spec: {parentRefs: [{name: edge}], rules: [{matches: [{path: {value: '/@a%C3%A9%24'}}], filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplaceFullPath, replaceFullPath: /none}}}], backendRefs: [{name: shop, port: 80}]}]}}";
    let cases: &[(&[&str], &str, &str)] = &[
        (
            &[],
            "/shop//a%2Fb | a_b: c | X_Real-IP: d",
            "forwarded /shop//a%2Fb [a_b]",
        ),
        (&[], "/shop/..%2Fa", refused),
        (&[], "/shop?/..%2Fa", "forwarded"),
        (&[], "//shop", "404"),
        (&[BODY], "//shop", "404"),
        (&[limit], "//shop", "404"),
        (&[other, limit], "//shop", refused),
        (&[other, limit], "/shop%5ca", refused),
        (&[other, limit], "/shop//a%2Fb", "forwarded /shop//a%2Fb"),
        (&[other, limit], "/shop%3Ba", refused),
        (&[other, hidden], "/@a%C3%A9%24", "forwarded /none"),
        (&[other, hidden], "/%40a%C3%A9%24", refused),
        (&[other, hidden], "/@a%c3%A9%24", refused),
        (&[other, hidden], "/@a%C3%A9$", refused),
        (&[other, hidden], "/shop/%40a", "forwarded"),
        (&[other], "//shop", "forwarded"),
        (&[other, cors], "//shop", refused),
        (&[other, limit, allow], "//shop", "forwarded"),
        (&[other, MAINTENANCE], "//shop", refused),
        // The login cannot be enforced without TLS.
        (&[other, LOGIN], "//shop", refused),
        (&[service], "/shop/a/b%2Fc", refused),
        (&[redirect], "//shop", "forwarded /shop "),
        (
            &[],
            "/shop | connection: upgrade | upgrade: tcp",
            "forwarded",
        ),
        (
            &[upgrades],
            "/shop | connection: upgrade | upgrade: tcp",
            "403",
        ),
        (
            &[upgrades],
            "/shop | connection: upgrade | upgrade: foo",
            "forwarded",
        ),
    ];
    for (policies, request, expected) in cases {
        let found = summary(&run(policies, request));
        assert!(
            found.starts_with(expected),
            "{policies:?} {request}: {found}"
        );
    }
}

#[test]
fn aliases_of_proxy_headers_agree_with_their_expression() {
    let expression = crate::pattern::compile(&header_alias::proxy_pattern()).unwrap();
    for (name, count, is_of_proxy) in [
        ("x-real-ip", 3, true),
        ("x-forwarded-client-cert", 7, true),
        ("x-real-ip-2", 7, false),
    ] {
        assert!(!expression.is_match(name.as_bytes()) && !header_alias::is_of_proxy(name));
        let aliases = header_alias::list([name]);
        assert_eq!(aliases.len(), count);
        for alias in aliases {
            assert_eq!(
                expression.is_match(alias.as_bytes()),
                is_of_proxy,
                "{alias}"
            );
            assert_eq!(header_alias::is_of_proxy(&alias), is_of_proxy, "{alias}");
        }
    }
}
