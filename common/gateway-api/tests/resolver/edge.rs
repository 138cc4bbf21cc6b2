//! Attachment and conditions of the edge policies and ACMECertificates (decision 041).

use torii_gateway_api::edge::{AttachedPolicy, PolicyContent, ResolvedAuthentication};
use torii_ir::edge::ExternalProtocol;
use torii_ir::{SecretContent, SecretString};
use torii_resource::edge::ACMECertificate;
use torii_resource::gateway_api::status::{self, ACCEPTED, RESOLVED_REFS};

use crate::fixture::Zone;

const HTTP: &str =
    "{name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}";
const ROUTE: &str = "HTTPRoute infra/shop";
const ON_GATEWAY: &str = "targetRefs: [{kind: Gateway, name: edge}]";
const KEYS: &str = "apiKey: {secretRef: {name: keys}}";

fn route(filters: &str) -> String {
    format!("parentRefs: [{{name: edge}}]\nrules: [{{name: all, filters: [{filters}]}}]")
}

fn zone() -> Zone {
    let mut zone = Zone::default();
    zone.put("Gateway infra/edge", &format!("listeners: [{HTTP}]"))
        .put(ROUTE, &route(""));
    zone
}

fn names(attached: &[AttachedPolicy]) -> Vec<&str> {
    attached
        .iter()
        .map(|attached| &*attached.policy.source.resource.name)
        .collect()
}

/// Returns the specs of an ACMECertificate and of its ACMEStatus with these fields.
pub(crate) fn order(name: &str, secret: &str, state: &str) -> (String, String) {
    let spec = format!("{{dnsNames: [{name}], secretName: {secret}, acceptTerms: true}}");
    let id = serde_saphyr::from_str::<ACMECertificate>(&spec)
        .unwrap()
        .request_id();
    (spec, format!("{{requestId: '{id}', {state}}}"))
}

#[test]
fn invalid_match_closes_rule_only_while_another_rule_could_be_less_protected() {
    const POLICY: &str = "AuthenticationPolicy infra/login";
    let on_route = "targetRefs: [{kind: HTTPRoute, name: shop}]";
    let invalid = "{path: {type: RegularExpression, value: '/admin(?!/login).*'}}";
    let mut zone = zone();
    zone.put(
        ROUTE,
        &format!("parentRefs: [{{name: edge}}]\nrules: [{{matches: [{invalid}]}}]"),
    );
    for (policy, is_closed) in [
        (format!("{ON_GATEWAY}\n{KEYS}\noverridable: true"), true),
        (format!("{ON_GATEWAY}\n{KEYS}"), false),
        (format!("{on_route}\n{KEYS}"), true),
        (format!("{on_route}\nnone: {{}}"), false),
    ] {
        zone.put(POLICY, &policy);
        let rule = &zone.route().rules[0];
        assert_eq!(rule.is_invalid, is_closed, "{policy}");
        assert_eq!(rule.matches.len(), usize::from(is_closed), "{policy}");
        zone.remove(POLICY);
        assert!(zone.route().rules[0].matches.is_empty(), "{policy}");
    }
}

#[test]
fn accepted_condition_gives_cause() {
    let jwt = "jwt: {providers: [{issuer: 'https://id.example'}]}";
    for (flags, target, spec, reason, message) in [
        (
            "",
            "kind: Gateway, name: edge, sectionName: http",
            "none: {}",
            "Accepted",
            "",
        ),
        (
            "",
            "kind: HTTPRoute, name: shop, sectionName: all",
            "none: {}",
            "Accepted",
            "",
        ),
        (
            "",
            "kind: MeshGateway, name: gw",
            "none: {}",
            "Accepted",
            "",
        ),
        (
            "",
            "kind: HTTPRoute, name: shop",
            "none: {}",
            "Conflicted",
            "AuthenticationPolicy old.infra",
        ),
        (
            "",
            "kind: HTTPRoute, name: other",
            "none: {}",
            "TargetNotFound",
            "HTTPRoute other",
        ),
        (
            "",
            "kind: Gateway, name: edge, sectionName: other",
            "none: {}",
            "TargetNotFound",
            "named other",
        ),
        (
            "",
            "kind: Gateway, name: edge",
            "nome: {}",
            "Invalid",
            "answer 500",
        ),
        (
            "",
            "kind: Gateway, name: edge",
            KEYS,
            "Invalid",
            "Secret infra/keys not found",
        ),
        (
            "",
            "kind: Gateway, name: edge",
            jwt,
            "Pending",
            "being fetched",
        ),
        (
            "",
            "kind: Gateway, name: edge",
            "jwt: {providers: [{issuer: a, jwks: {url: 'http://id', backendRef: {name: id, namespace: auth, port: 80}}}]}",
            "Invalid",
            "no ReferenceGrant",
        ),
        (
            "tenant",
            "kind: Gateway, name: edge",
            "jwt: {providers: [{issuer: a, jwks: {url: 'http://id', backendRef: {group: torii.io, kind: Host, name: id, port: 80}}}]}",
            "Invalid",
            "a Host is not allowed",
        ),
        (
            "tenant",
            "kind: MeshGateway, name: gw",
            "none: {}",
            "Invalid",
            "only an administrator",
        ),
    ] {
        let mut zone = zone();
        let id = format!("AuthenticationPolicy infra/new 2 {flags}");
        zone.put(&id, &format!("targetRefs: [{{{target}}}]\n{spec}"))
            .put(
                "AuthenticationPolicy infra/old 1",
                "targetRefs: [{kind: HTTPRoute, name: shop}]\napiKey: {secretRef: {name: old}}",
            );
        let accepted = zone.condition(&id, ACCEPTED);
        assert!(
            accepted.reason == reason && accepted.message.contains(message),
            "{target} {spec}: {accepted:?}"
        );
        let has_kuma_effect = zone.0.mesh_policies("default").is_some();
        assert_eq!(has_kuma_effect, target.contains("Mesh") && flags.is_empty());
    }
}

#[test]
fn status_names_field_that_is_overridden_or_in_conflict() {
    let all = "ClientTrafficPolicy infra/all 1";
    let other = "ClientTrafficPolicy infra/other 2";
    let mut zone = zone();
    zone.put(all, &format!("{ON_GATEWAY}\ntimeouts: {{request: 1s}}"));
    for (section, field, is_conflicted, is_overridden) in [
        ("", "streamIdle: 2s", false, false),
        ("", "request: 1s", false, false),
        ("", "request: 2s", true, false),
        (", sectionName: http", "streamIdle: 2s", false, false),
        (", sectionName: http", "request: 2s", false, true),
    ] {
        let target = format!("targetRefs: [{{kind: Gateway, name: edge{section}}}]");
        zone.put(other, &format!("{target}\ntimeouts: {{{field}}}"));
        let names_field = |message: &str| message.contains("spec.timeouts.request");
        let accepted = zone.condition(other, ACCEPTED);
        assert_eq!(
            names_field(&accepted.message),
            is_conflicted,
            "{accepted:?}"
        );
        assert!(zone.condition(all, ACCEPTED).holds());
        let conditions = &zone.status(all).parents[0].conditions;
        let overridden = status::find(conditions, "torii.io/Overridden");
        assert_eq!(
            overridden.is_some_and(|found| names_field(&found.message)),
            is_overridden,
            "{conditions:?}"
        );
    }
}

#[test]
fn policy_reaches_only_objects_of_its_namespace_and_origin() {
    let mut zone = Zone::default();
    let spec = format!("{ON_GATEWAY}\n{KEYS}");
    zone.put("Gateway infra/edge global", &format!("listeners: [{HTTP}]"))
        .put("AuthenticationPolicy infra/global global", &spec)
        .put("AuthenticationPolicy infra/local", &spec)
        .put("AuthenticationPolicy other/foreign global", &spec)
        .put("OpaqueSecret infra/keys", "data: {a: b}")
        .put("OpaqueSecret other/keys global", "data: {a: b}");
    let attached = &zone.listener(0).policies;
    assert_eq!(names(attached), ["global.infra_global"]);
    assert!(attached[0].policy.content.is_err());
    // A route that overrides it must remove the header all the same.
    assert_eq!(attached[0].policy.identity_headers, ["x-client"]);
    zone.put("OpaqueSecret infra/keys global", "data: {a: b}");
    assert!(zone.listener(0).policies[0].policy.content.is_ok());
    let conditions = &zone.status("Gateway infra/edge global").conditions;
    assert!(status::find(conditions, "torii.io/AuthenticationPolicyAffected").is_some());
}

#[test]
fn rule_is_never_served_without_policy_of_its_extension_ref() {
    let mut zone = zone();
    let policy = "BodyLimitPolicy infra/small";
    zone.put(ROUTE, &route("{type: ExtensionRef, extensionRef: {group: torii.io, kind: BodyLimitPolicy, name: small}}"));
    assert!(zone.route().rules[0].is_invalid && !zone.condition(ROUTE, RESOLVED_REFS).holds());
    zone.put(policy, "maxRequestSize: 1Ki");
    assert_eq!(names(&zone.route().rules[0].policies), ["small.infra"]);
    assert!(zone.condition(policy, ACCEPTED).holds());
    zone.remove(policy);
    assert!(zone.route().rules[0].is_invalid);
}

#[test]
fn authorization_service_of_another_namespace_needs_grant() {
    let mut zone = zone();
    let policy = "AuthorizationPolicy infra/ask";
    let backend = "backendRef: {name: ask, namespace: auth, port: 80}";
    zone.put("BackendService auth/ask", "ports: [{port: 80}]")
        .put(
            policy,
            &format!("targetRefs: [{{kind: HTTPRoute, name: shop}}]\nexternal: {{{backend}}}"),
        )
        .put(
            ROUTE,
            &route(&format!(
                "{{type: ExternalAuth, externalAuth: {{protocol: HTTP, {backend}}}}}"
            )),
        );
    let usable = |zone: &Zone| {
        let attached = zone.route().rules[0].policies.iter();
        attached
            .map(|attached| attached.backend.as_ref().unwrap().is_ok())
            .collect::<Vec<_>>()
    };
    assert_eq!(usable(&zone), [false, false]);
    assert_eq!(
        zone.condition(ROUTE, RESOLVED_REFS).reason,
        "RefNotPermitted"
    );
    assert_eq!(zone.condition(policy, ACCEPTED).reason, "Invalid");
    for (group, kind, expected) in [
        ("gateway.networking.k8s.io", "HTTPRoute", [false, true]),
        ("torii.io", "AuthorizationPolicy", [true, false]),
    ] {
        let grant = format!(
            "from: [{{group: {group}, kind: {kind}, namespace: infra}}]\nto: [{{kind: Service}}]"
        );
        assert_eq!(
            usable(zone.put("ReferenceGrant auth/ask", &grant)),
            expected,
            "{kind}"
        );
    }
}

#[test]
fn challenge_is_answered_only_for_name_that_listener_with_secret_serves() {
    let https = |hostname: &str| {
        format!(
            "{{name: https, port: 443, protocol: HTTPS, hostname: '{hostname}', tls: {{certificateRefs: [{{name: tls}}]}}}}"
        )
    };
    let gateway = |listeners: &str| {
        format!("listeners: [{listeners}]\nallowedListeners: {{namespaces: {{from: All}}}}")
    };
    let mut zone = Zone::default();
    zone.put(
        "Gateway infra/edge",
        &gateway(&format!("{HTTP}, {}", https("bank.example"))),
    )
    .put(
        "ListenerSet shop/set",
        &format!(
            "parentRef: {{name: edge, namespace: infra}}\nlisteners: [{}]",
            https("*.example")
        ),
    );
    let (certificate, state) = order(
        "shop.example, bank.example, other.test",
        "tls",
        "thumbprint: a",
    );
    let id = "ACMECertificate shop/tls";
    zone.put(id, &certificate);
    assert_eq!(zone.condition(id, ACCEPTED).reason, "Pending");
    zone.put("ACMEStatus shop/tls", &state);
    assert_eq!(
        Vec::from_iter(zone.edge().challenges.keys().map(|name| &**name)),
        ["shop.example"]
    );
    zone.put("Gateway infra/edge", &gateway(&https("bank.example")));
    assert_eq!(zone.condition(id, ACCEPTED).reason, "NoHTTPListener");
}

const ANY_HTTPS: &str =
    "{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}";

#[test]
fn dns_challenge_of_tenant_needs_listener_for_each_name() {
    let dns = "tls, dns01: {rfc2136: {server: ns.example, keyName: a, secretRef: {name: a}}}";
    let bank = "{name: bank, port: 443, protocol: HTTPS, hostname: bank.example, tls: {certificateRefs: [{name: bank}]}}";
    for (id, names, reason) in [
        (
            "ACMECertificate infra/tls tenant",
            "'*.shop.example'",
            "Accepted",
        ),
        (
            "ACMECertificate infra/tls tenant",
            "shop.example, bank.example",
            "NameNotServed",
        ),
        (
            "ACMECertificate infra/tls",
            "shop.example, bank.example",
            "Accepted",
        ),
    ] {
        let (certificate, state) = order(names, dns, "thumbprint: a");
        let mut zone = Zone::default();
        zone.put(
            "Gateway infra/edge",
            &format!("listeners: [{ANY_HTTPS}, {bank}]"),
        )
        .put(id, &certificate)
        .put("ACMEStatus infra/tls", &state);
        assert_eq!(zone.condition(id, ACCEPTED).reason, reason, "{id} {names}");
    }
}

#[test]
fn listener_serves_certificate_of_route_once_issued() {
    let (certificate, state) = order("shop.example", "tls, forRoutes: true", "thumbprint: a");
    let spec: ACMECertificate = serde_saphyr::from_str(&certificate).unwrap();
    let mut zone = Zone::default();
    zone.put(
        "Gateway infra/edge",
        &format!("listeners: [{HTTP}, {ANY_HTTPS}]"),
    )
    .put("ACMECertificate infra/shop", &certificate)
    .put("ACMEStatus infra/shop", &state);
    assert!(zone.edge().challenges.contains_key("shop.example"));
    assert_eq!(zone.edge().listeners.len(), 1);
    let pair = serde_json::json!({
        "certificate": include_str!("../../../../zone/pipeline/tests/tls/prime256v1.crt"),
        "key": include_str!("../../../../zone/pipeline/tests/tls/prime256v1.key"),
    });
    zone.put(
        &format!("TLSSecret infra/{}", spec.written_secret()),
        &pair.to_string(),
    );
    assert_eq!(
        zone.listener(1).certificates[0].server_name.as_deref(),
        Some("shop.example")
    );
    zone.remove("ACMECertificate infra/shop");
    assert_eq!(zone.edge().listeners.len(), 1);
}

fn gateway_policy(zone: &Zone) -> PolicyContent {
    let policy = &zone.listener(0).policies[0].policy;
    policy.content.clone().unwrap()
}

#[test]
fn authorization_prefix_keeps_last_slash_unless_it_is_root() {
    let mut zone = zone();
    for (path, expected) in [("/a/", Some("/a/")), ("/a", Some("/a")), ("/", None)] {
        let service = format!("{{backendRef: {{name: a, port: 80}}, http: {{path: '{path}'}}}}");
        zone.put(
            "AuthorizationPolicy infra/portal",
            &format!("{ON_GATEWAY}\nexternal: {service}"),
        );
        let PolicyContent::Authorization { external, .. } = gateway_policy(&zone) else {
            panic!("not an authorization");
        };
        let ExternalProtocol::Http(check) = external.unwrap().1.protocol else {
            panic!("not HTTP");
        };
        assert_eq!(check.path_prefix.as_deref(), expected);
    }
}

/// Returns a zone whose Gateway has a login with these fields. Discovery is assumed.
fn zone_with_login(flags: &str, fields: &str) -> Zone {
    let mut zone = Zone::default();
    zone.0.use_placeholders();
    let oidc = format!("{{issuer: 'https://id.example', clientSecretRef: {{name: a}}, {fields}}}");
    zone.put("Gateway infra/edge", &format!("listeners: [{HTTP}]"))
        .put(
            &format!("AuthenticationPolicy infra/login {flags}"),
            &format!("{ON_GATEWAY}\noidc: {oidc}"),
        );
    zone
}

fn authentication(zone: &Zone) -> ResolvedAuthentication {
    let PolicyContent::Authentication(Some(found)) = gateway_policy(zone) else {
        panic!("not an authentication");
    };
    found
}

#[test]
fn client_credentials_are_encoded_for_client_secret_post() {
    let mut zone = zone_with_login("", "clientId: 'a+b%c&d e'");
    zone.put("OpaqueSecret infra/a", "data: {a: 'j%41+'}");
    let found = authentication(&zone);
    let login = found.check.login().unwrap();
    assert!(!login.needs_basic_auth);
    assert_eq!(login.client_id, "a%2Bb%25c%26d%20e");
    assert_eq!(login.id_token.providers[0].audiences, ["a+b%c&d e"]);
    let expected = SecretContent::Generic(SecretString::new("j%2541+"));
    assert_eq!(found.login.unwrap().secrets[0].1.content, expected);
}

#[test]
fn client_secret_goes_only_to_current_endpoints_of_backend() {
    let mut zone = zone_with_login("tenant", "clientId: a, backendRef: {name: id, port: 80}");
    for address in ["10.0.0.1", "10.0.0.2"] {
        let endpoints =
            format!("{{address: {address}, port: 81}}, {{address: 127.0.0.1, port: 81}}");
        zone.put(
            "BackendService infra/id",
            &format!("ports: [{{port: 80, endpoints: [{endpoints}]}}]"),
        );
        let needs = authentication(&zone).login.unwrap();
        assert_eq!(needs.endpoints, [(address.to_owned(), 81)]);
        assert!(needs.is_secure && needs.host == "id.example");
    }
    zone.remove("BackendService infra/id");
    assert!(authentication(&zone).login.unwrap().endpoints.is_empty());
}

#[test]
fn login_backend_needs_permission() {
    for (backend, cause) in [
        ("namespace: auth", "no ReferenceGrant"),
        ("group: torii.io, kind: Host", "a Host is not allowed"),
    ] {
        let fields = format!("clientId: a, backendRef: {{name: id, port: 80, {backend}}}");
        let zone = zone_with_login("tenant", &fields);
        let message = &zone
            .condition("AuthenticationPolicy infra/login", ACCEPTED)
            .message;
        assert!(
            message.contains("spec.oidc.backendRef") && message.contains(cause),
            "{message}"
        );
    }
}

#[test]
fn log_file_of_tenant_is_left_out_and_reported() {
    for (flags, path, is_logged) in [
        ("", "/tmp/access.log", true),
        ("tenant", "/dev/stdout", true),
        ("tenant", "/tmp/access.log", false),
    ] {
        let id = format!("ClientTrafficPolicy infra/log {flags}");
        let mut zone = zone();
        zone.put(&id, &format!("{ON_GATEWAY}\naccessLog: {{path: {path}}}"));
        let PolicyContent::ClientTraffic(traffic) = gateway_policy(&zone) else {
            panic!("not a ClientTrafficPolicy");
        };
        assert_eq!(traffic.settings.access_log.is_some(), is_logged, "{id}");
        if !is_logged {
            let message = &zone.condition(&id, RESOLVED_REFS).message;
            assert!(message.contains("spec.accessLog.path"), "{message}");
        }
    }
}
