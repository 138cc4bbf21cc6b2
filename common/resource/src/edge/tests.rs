use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use super::*;
use crate::format::universal;
use crate::kind::Mode;
use crate::redact::mask_document;

const HASH: &str = "$2y$05$abcdefghijklmnopqrstuvABCDEFGHIJKLMNOPQRSTUVWXYZ01234";

/// Each line has a kind, the field that must be named, and a spec.
const INVALID: &str = r"
AuthenticationPolicy spec {}
AuthenticationPolicy spec {none: {}, basic: {secretRef: {name: a}}}
AuthenticationPolicy spec.oidc.authorizationParameters {oidc: {issuer: 'https://a', clientId: a, clientSecretRef: {name: a}, authorizationParameters: {state: a}}}
AuthenticationPolicy spec.oidc.postLogoutRedirectURL {oidc: {issuer: 'https://a', clientId: a, clientSecretRef: {name: a}, postLogoutRedirectURL: /a}}
AuthenticationPolicy spec.anyOf {anyOf: [{sourceIPs: [192.0.2.1]}]}
AuthenticationPolicy spec.anyOf[0] {anyOf: [{sourceIPs: []}, {basic: {secretRef: {name: a}}}]}
AuthenticationPolicy spec.anyOf[1].basic {anyOf: [{basic: {secretRef: {name: a}}}, {basic: {secretRef: {name: b}}}]}
AuthenticationPolicy spec.anyOf {anyOf: [{basic: {secretRef: {name: a}}}, {apiKey: {secretRef: {name: b}, from: [{header: Authorization}]}}]}
AuthenticationPolicy spec.jwt.from[0] {jwt: {providers: [{issuer: 'https://a'}], from: [{query: a, cookie: a}]}}
AuthenticationPolicy spec.jwt.providers {jwt: {}}
AuthenticationPolicy spec.jwt.providers[0].issuer {jwt: {providers: [{issuer: 'http://id.example'}]}}
AuthenticationPolicy spec.jwt.providers[0].jwks.url {jwt: {providers: [{issuer: a, jwks: {url: 'file:///etc/passwd'}}]}}
AuthenticationPolicy spec.jwt.providers[0].jwks.url {jwt: {providers: [{issuer: a, jwks: {url: 'https://u:p@id.example'}}]}}
AuthenticationPolicy spec.apiKey.clientHeader {apiKey: {secretRef: {name: a}, clientHeader: X-Forwarded-For}}
AuthenticationPolicy spec.basic.userHeader {basic: {secretRef: {name: a}, userHeader: Authorization}}
AuthenticationPolicy spec.basic.realm {basic: {secretRef: {name: a}, realm: '%ENVIRONMENT(HOME)%'}}
AuthenticationPolicy spec.oidc.backendRef {oidc: {issuer: 'https://a', clientId: a, clientSecretRef: {name: a}, backendRef: {group: kuma.io, kind: MeshService, name: a}}}
AuthenticationPolicy spec.oidc.backendProtocol {oidc: {issuer: 'https://a', clientId: a, clientSecretRef: {name: a}, backendProtocol: HTTP}}
AuthenticationPolicy spec.oidc.issuer {oidc: {issuer: 'https://10.0.0.1', clientId: a, clientSecretRef: {name: a}, backendRef: {name: a, port: 80}}}
AuthenticationPolicy spec.oidc.callbackPath {oidc: {issuer: 'https://a', clientId: a, clientSecretRef: {name: a}, callbackPath: '/%REQ(a)%'}}
AuthenticationPolicy spec.targetRefs[0].kind {none: {}, targetRefs: [{kind: TCPRoute, name: a}]}
AuthenticationPolicy spec.targetRefs[0].sectionName {none: {}, targetRefs: [{kind: MeshGateway, name: a, sectionName: b}]}
AuthorizationPolicy spec {}
AuthenticationPolicy spec.jwt.providers[0].jwks.url {jwt: {providers: [{issuer: a, jwks: {url: 'http://id.auth.svc'}}]}}
AuthenticationPolicy spec.jwt.providers[0].jwks.url {jwt: {providers: [{issuer: a, jwks: {url: 'http://10.0.0.1', backendRef: {name: a, port: 80}}}]}}
AuthenticationPolicy spec.jwt.providers[0].jwks.backendRef {jwt: {providers: [{issuer: a, jwks: {url: 'http://a', backendRef: {group: kuma.io, kind: MeshService, name: a}}}]}}
AuthorizationPolicy spec.sourceIPs.allow {sourceIPs: {allow: []}}
AuthorizationPolicy spec.sourceIPs.deny[1] {sourceIPs: {deny: [10.0.0.1, 10.0.0.1/8]}}
AuthorizationPolicy spec.allow {allow: []}
AuthorizationPolicy spec.allow[0] {allow: [{}]}
AuthorizationPolicy spec.allow[0].claims[0].anyOf {allow: [{claims: [{claim: [a]}]}]}
AuthorizationPolicy spec.allow[0].clientCertificate {allow: [{clientCertificate: {}}]}
AuthorizationPolicy spec.external.backendRef.port {external: {backendRef: {name: a}}}
AuthorizationPolicy spec.external.http.allowedResponseHeaders[0] {external: {backendRef: {name: a, port: 1}, http: {allowedResponseHeaders: [Host]}}}
BodyLimitPolicy spec.maxRequestSize {maxRequestSize: 10MB}
BodyLimitPolicy spec.maxRequestSize {maxRequestSize: 99999999999999Gi}
ClientTrafficPolicy spec.targetRefs[0].kind {targetRefs: [{kind: ListenerSet, name: a}]}
ClientTrafficPolicy spec.clientAddress.trustedSources {targetRefs: [{kind: Gateway, name: a}], clientAddress: {}}
ClientTrafficPolicy spec.clientAddress.header {targetRefs: [{kind: Gateway, name: a}], clientAddress: {trustedSources: [10.0.0.1], header: 'a%b'}}
ClientTrafficPolicy spec.clientAddress.header {targetRefs: [{kind: Gateway, name: a}], clientAddress: {trustedSources: [10.0.0.1], header: Host}}
ClientTrafficPolicy spec.clientAddress.header {targetRefs: [{kind: Gateway, name: a}], clientAddress: {trustedSources: [10.0.0.1], header: a, proxyProtocol: true}}
ClientTrafficPolicy spec.http3 {targetRefs: [{kind: Gateway, name: a}], http3: {}, clientAddress: {trustedSources: [10.0.0.1], proxyProtocol: true}}
ClientTrafficPolicy spec.timeouts.request {targetRefs: [{kind: Gateway, name: a}], timeouts: {request: 25h}}
ClientTrafficPolicy spec.timeouts.requestHeaders {targetRefs: [{kind: Gateway, name: a}], timeouts: {requestHeaders: 0s}}
ClientTrafficPolicy spec.retry.codes[0] {targetRefs: [{kind: Gateway, name: a}], retry: {codes: [200]}}
ClientTrafficPolicy spec.accessLog.path {targetRefs: [{kind: Gateway, name: a}], accessLog: {path: /var/lib/torii/audit.log}}
ClientTrafficPolicy spec.accessLog.path {targetRefs: [{kind: Gateway, name: a}], accessLog: {path: access.log}}
CompressionPolicy spec.encodings[1] {encodings: [br, br]}
CORSPolicy spec.allowOrigins[0] {allowOrigins: ['*'], allowCredentials: true}
CORSPolicy spec.allowOrigins[0] {allowOrigins: ['https://a.example/']}
ErrorPagePolicy spec.pages[0].statuses[0] {pages: [{statuses: [200], body: {inline: a}}]}
ErrorPagePolicy spec.pages[0].contentType {pages: [{statuses: [404], contentType: ';/', body: {inline: a}}]}
AuthenticationPolicy spec.jwt.providers[0].issuer {jwt: {providers: [{issuer: 'https://a!b.example'}]}}
ErrorPagePolicy spec.maintenance.exceptSourceIPs[0] {maintenance: {exceptSourceIPs: [office]}}
GlobalTrafficPolicy spec.targetRefs {}
GlobalTrafficPolicy spec.targetRefs[0].kind {targetRefs: [{kind: ListenerSet, name: a}]}
GlobalTrafficPolicy spec.targetRefs[0].sectionName {targetRefs: [{kind: Gateway, name: a, sectionName: b}]}
GlobalTrafficPolicy spec.health {targetRefs: [{kind: HTTPRoute, name: a}], health: {}, failover: {}}
GlobalTrafficPolicy spec.failover {targetRefs: [{kind: HTTPRoute, name: a}]}
GlobalTrafficPolicy spec.failover.port {targetRefs: [{kind: HTTPRoute, name: a}], failover: {port: 1}}
GlobalTrafficPolicy spec.failover.port {targetRefs: [{kind: Gateway, name: a}], failover: {port: 9902}}
GlobalTrafficPolicy spec.failover.zones[0].to {targetRefs: [{kind: Gateway, name: a}], failover: {zones: [{from: [a]}]}}
GlobalTrafficPolicy spec.failover.zones[0].to[0] {targetRefs: [{kind: Gateway, name: a}], failover: {zones: [{from: [a], to: [Any]}]}}
GlobalTrafficPolicy spec.failover.zones[0].from {targetRefs: [{kind: Gateway, name: a}], failover: {zones: [{from: Any, to: Any}, {from: [a], to: [b]}]}}
GlobalTrafficPolicy spec.failover.zones[1].from[0] {targetRefs: [{kind: Gateway, name: a}], failover: {zones: [{from: [a], to: Any}, {from: [a], to: [b]}]}}
GlobalTrafficPolicy spec.health.path {targetRefs: [{kind: Gateway, name: a}], health: {path: health}}
GlobalTrafficPolicy spec.health.minHealthyPercent {targetRefs: [{kind: Gateway, name: a}], health: {minHealthyPercent: 0}}
GlobalTrafficPolicy spec.health.hosts[0].requires {targetRefs: [{kind: Gateway, name: a}], health: {hosts: [{hostname: a}]}}
GlobalTrafficPolicy spec.health.hosts[1].hostname {targetRefs: [{kind: Gateway, name: a}], health: {hosts: [{hostname: a, requires: [/]}, {hostname: A, requires: [/]}]}}
RateLimitPolicy spec.requests {interval: 1m}
RateLimitPolicy spec.interval {requests: 1, interval: 25h}
RateLimitPolicy spec.key[0] {requests: 1, interval: 1m, key: [{client: true, header: a}]}
HTTPRouteFilter spec.pathRewrite.pattern {pathRewrite: {pattern: '(?=a)', substitution: /}}
HTTPRouteFilter spec.pathRewrite.substitution {pathRewrite: {pattern: '(a)', substitution: /$1}}
HTTPRouteFilter spec.pathRewrite.substitution {pathRewrite: {pattern: '(a)', substitution: '/\2'}}
SessionPersistencePolicy spec.sessionName {sessionName: 'a;b'}
ACMECertificate spec.dnsNames[0] {dnsNames: ['*.example'], secretName: a, acceptTerms: true}
ACMECertificate spec.contact {dnsNames: [a.example], secretName: a, acceptTerms: true, contact: 'a@b.example,c@d.example'}
ACMECertificate spec.dns01 {dnsNames: [a.example], secretName: a, acceptTerms: true, dns01: {}}
ACMECertificate spec.dns01.rfc2136.server {dnsNames: [a.example], secretName: a, acceptTerms: true, dns01: {rfc2136: {server: 'a:b', keyName: a, secretRef: {name: a}}}}
ACMECertificate spec.dns01.webhook.url {dnsNames: [a.example], secretName: a, acceptTerms: true, dns01: {webhook: {url: 'http://a.example', secretRef: {name: a}}}}
ACMECertificate spec.routeHostnames[0] {dnsNames: [a.example], secretName: a, acceptTerms: true, routeHostnames: ['a.*']}
ACMECertificate spec.routeHostnames {dnsNames: [a.example], secretName: a, acceptTerms: true, routeHostnames: ['*'], mesh: default}
BackendTrafficPolicy spec.limits.maxRequests {targetRefs: [{kind: TCPRoute, name: a}], limits: {maxRequests: 1}}
ACMECertificate spec.acceptTerms {dnsNames: [a.example], secretName: a}";

fn admit(kind: &str, spec: &str) -> Result<(), Violations> {
    let text = format!("{{type: {kind}, name: a.shop, spec: {spec}}}");
    let parsed = universal::parse(&text, "test").unwrap().remove(0).resource;
    crate::admit(&parsed, None, &Mode::Global).map(drop)
}

#[test]
fn claim_may_be_one_name() {
    admit(
        "RateLimitPolicy",
        "{requests: 1, interval: 1m, key: [{claim: sub}]}",
    )
    .unwrap();
    let rule: ClaimRule = serde_json::from_value(json!({"claim": "a.b"})).unwrap();
    assert_eq!(rule.claim, ["a.b"]);
}

#[test]
fn bad_input_is_rejected_with_its_field() {
    for line in INVALID.lines().skip(1) {
        let (kind, rest) = line.split_once(' ').unwrap();
        let (field, spec) = rest.split_once(' ').unwrap();
        let violations = admit(kind, spec).expect_err(line);
        let fields: Vec<_> = violations
            .iter()
            .map(|violation| violation.field.as_str())
            .collect();
        assert_eq!(fields, [field], "{line}: {violations}");
    }
}

#[test]
fn misspelled_restriction_is_invalid_but_keeps_its_targets() {
    let spec = json!({"targetRefs": [{"kind": "HTTPRoute", "name": "a"}], "sourceIPs": {"deny": ["::1"], "alow": []}});
    let spec = spec.to_string();
    let error = PolicySpec::parse("AuthorizationPolicy", spec.as_bytes()).unwrap_err();
    assert!(error.to_string().contains("alow"), "{error}");
    let stored = crate::Resource {
        key: crate::ResourceKey::new("AuthorizationPolicy", "", "a.shop"),
        labels: [].into(),
        spec: spec.into(),
        created: crate::Stamp::default(),
        modified: crate::Stamp::default(),
    };
    assert_eq!(
        targets(&stored)[0].key,
        crate::ResourceKey::new("HTTPRoute", "", "a.shop")
    );
}

#[test]
fn bad_credentials_are_rejected_without_being_quoted() {
    let twice = format!("hidden:{HASH}\nhidden:{HASH}");
    let costly = format!("a:{}", HASH.replace("$05$", "$13$"));
    for (field, entries, cause) in [
        (
            "basic.secretRef",
            &["hidden"][..],
            "line 1 must be USER:HASH",
        ),
        (
            "basic.secretRef",
            &["# users\na:{SHA}hidden"],
            "line 2 has no bcrypt hash",
        ),
        ("basic.secretRef", &[&twice], "line 2 repeats"),
        ("basic.secretRef", &[&costly], "the cost must be"),
        (
            "basic.secretRef",
            &["hidden", "hidden"],
            "name one with the field key",
        ),
        (
            "apiKey.secretRef",
            &["hidden", "hidden\n"],
            "have the same key",
        ),
        ("apiKey.secretRef", &["hidden key"], "without spaces"),
        ("apiKey.secretRef", &[], "from 1 to"),
        ("jwt.providers[0].jwks.secretRef", &["hidden"], "not JSON"),
        (
            "jwt.providers[0].jwks.secretRef",
            &[r#"{"keys": [{"kty": "oct", "k": "hidden"}]}"#],
            "no usable signing key",
        ),
        ("oidc.clientSecretRef", &["\n"], "is empty"),
    ] {
        let reference = DataReference {
            field: field.to_owned(),
            kind: "OpaqueSecret",
            name: "a".to_owned(),
            key: None,
        };
        let data: BTreeMap<_, _> = (0..)
            .zip(entries)
            .map(|(n, text)| (format!("entry-{n}"), (*text).to_owned()))
            .collect();
        let error = check_data(&reference, &data).unwrap_err();
        assert!(error.contains(cause), "{field}: {error}");
        assert!(
            !error.contains("hidden") && !error.contains(&HASH[7..]),
            "{error}"
        );
    }
}

#[test]
fn key_set_keeps_only_public_parts_of_keys_that_envoy_accepts() {
    let bytes = |length| URL_SAFE_NO_PAD.encode(vec![0xff; length]);
    let rsa = json!({"kty": "RSA", "n": bytes(256), "e": "AQAB"});
    let with = |field: &str, value: &str| {
        let mut key = rsa.clone();
        key[field] = value.into();
        key
    };
    let symmetric = json!({"kty": "oct", "k": bytes(32)});
    let usable = |key: &Value, is_secret| {
        let set = credentials::key_set(&json!({"keys": [key]}).to_string(), is_secret).ok()?;
        Some(serde_json::from_str::<Value>(&set).unwrap()["keys"][0].take())
    };
    assert_eq!(usable(&with("d", "private"), false), Some(rsa.clone()));
    assert_eq!(usable(&with("e", "AQAB=="), false), Some(rsa.clone()));
    assert_eq!(usable(&symmetric, true), Some(symmetric.clone()));
    for key in [
        symmetric,
        with("n", &bytes(128)),
        with("e", "BQ"),
        with("use", "enc"),
        with("alg", "HS256"),
        json!({"kty": "EC", "crv": "P-256", "x": bytes(32), "y": bytes(32)}),
        json!({"kty": "OKP", "crv": "X25519", "x": bytes(32)}),
    ] {
        assert_eq!(usable(&key, false), None, "{key}");
    }
}

#[test]
fn ranges_are_parsed_to_one_form() {
    for (text, expected) in [
        ("192.0.2.7", Some("192.0.2.7/32")),
        ("2001:db8::/32", Some("2001:db8::/32")),
        ("::ffff:192.0.2.0/120", Some("192.0.2.0/24")),
        ("192.0.2.7/24", None),
        ("192.0.2.0/33", None),
        ("192.0.2.7:80", None),
    ] {
        let range = values::range(text).ok().map(|range| range.to_string());
        assert_eq!(range.as_deref(), expected, "{text}");
    }
}

#[test]
fn rewrite_replaces_every_match_with_its_groups() {
    for (pattern, substitution, path, expected) in [
        ("^/u/([0-9]+)/(.*)", r"/\2/\10", "/u/7/a", "/a/70"),
        ("a", "$", "/a/a", "/$/$"),
        ("^/b", "/c", "/a", "/a"),
    ] {
        let rewrite = RegexRewrite {
            pattern: pattern.to_owned(),
            substitution: substitution.to_owned(),
        };
        assert_eq!(rewrite.apply(path), expected, "{pattern}");
    }
}

#[test]
fn every_entry_of_opaque_secret_is_masked() {
    let mut secret =
        json!({"type": "OpaqueSecret", "spec": {"data": {"shop": "hidden", "filename": "hidden"}}});
    assert_eq!(mask_document(&mut secret).newly_masked.len(), 2);
    assert!(!secret.to_string().contains("hidden"));
}
