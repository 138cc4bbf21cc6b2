//! Tests that security policies fail closed, and how they combine with the older policies.

use serde_json::{Value, json};

use torii_index::{Index, ProxyId};
use torii_render::{Rendered, TypeUrl, split_sidecar_listeners};

use super::{ALLOW_WEB, LIMIT, MTLS_OFF, PERMISSIVE, STRICT, envoy, inbound, listener, rendered};
use crate::support::{self, changes, parse_resources, problem_lines, resources_as_json};

const ALLOW_ALL: &str = "from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]";
const DEFAULT_PERMISSION: &str = "type: TrafficPermission
name: allow-all-default
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]";
const INBOUND: &str = "inbound:127.0.0.2:8080";
const PASSTHROUGH: &str = "outbound:passthrough:ipv4";

fn policy(kind: &str, spec: &str) -> String {
    format!("type: {kind}\nname: p\nspec: {{{spec}}}")
}

fn permission(spec: &str) -> String {
    policy("MeshTrafficPermission", spec)
}

fn transparent(protocol: &str) -> String {
    let ports = "transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}";
    inbound(protocol).replace("inbound:", &format!("{ports}, inbound:"))
}

fn named_listener(rendered: &Rendered, name: &str) -> Value {
    resources_as_json(&rendered.resources, TypeUrl::Listener)[name].clone()
}

/// Returns the RBAC rules of a TCP inbound, or `Null` if it has none, and the errors.
fn tcp_rules(documents: &[&str]) -> (Value, String) {
    let rendered = rendered(&[&[&*inbound("tcp")], documents].concat());
    let filter = &named_listener(&rendered, INBOUND)["filterChains"][0]["filters"][0];
    let errors = problem_lines(&rendered.errors).join("\n");
    (filter["typedConfig"]["rules"].clone(), errors)
}

#[test]
fn unenforceable_permission_denies_all_and_is_an_error() {
    let allowing = permission(ALLOW_ALL).replace("name: p", "name: all");
    assert_ne!(tcp_rules(&[STRICT, &allowing]).0, json!({}));
    for (spec, field) in [
        (
            ALLOW_ALL.replace("Allow", "Audit"),
            "spec.from[0].default.action",
        ),
        (
            ALLOW_ALL.replace("action: Allow", ""),
            "spec.from[0].default.action",
        ),
        (
            ALLOW_ALL.replace("Mesh", "Dataplane"),
            "spec.from[0].targetRef.kind",
        ),
        (
            ALLOW_ALL.replace("Allow", "Allow, methods: [GET]"),
            "spec.from[0].default.methods",
        ),
        (
            format!("targetRef: {{kind: Workload}}, {ALLOW_ALL}"),
            "spec.targetRef.kind",
        ),
        (
            "rules: [{default: {allow: [{}]}}]".to_owned(),
            "spec.rules[0].allow[0]",
        ),
    ] {
        let (rules, errors) = tcp_rules(&[STRICT, ALLOW_WEB, &allowing, &permission(&spec)]);
        assert_eq!(rules, json!({}), "{spec}");
        assert!(
            errors.contains(&format!("default/p: {field}: ")),
            "{errors}"
        );
    }
}

#[test]
fn denial_or_strict_mode_without_mtls_closes_inbound() {
    let deny_web = "{targetRef: {kind: MeshService, name: web}, default: {action: Deny}}";
    let deny = permission(&format!("from: [{deny_web}]"));
    let strict = policy("MeshTLS", "rules: [{default: {mode: Strict}}]");
    for policy in [&deny, &strict] {
        let (rules, errors) = tcp_rules(&[MTLS_OFF, policy]);
        assert_eq!(rules, json!({}));
        assert!(errors.contains("the Mesh has no mTLS"), "{errors}");
    }
    let (rules, errors) = tcp_rules(&[MTLS_OFF, &deny.replace("Deny", "Allow")]);
    assert!(
        rules.is_null() && errors.contains("can connect too"),
        "{errors}"
    );
    let overridden = permission(&ALLOW_ALL.replace('[', &format!("[{deny_web}, ")));
    assert_eq!(
        tcp_rules(&[MTLS_OFF, &overridden]),
        (Value::Null, String::new())
    );
}

#[test]
fn mesh_identity_closes_only_selected_sidecars() {
    let identity = |labels: &str| {
        let selector = format!("selector: {{dataplane: {{matchLabels: {{{labels}}}}}}}");
        policy(
            "MeshIdentity",
            &format!("{selector}, provider: {{type: Bundled}}"),
        )
    };
    let (rules, errors) = tcp_rules(&[MTLS_OFF, &identity("")]);
    assert_eq!(rules, json!({}));
    assert!(
        errors.contains("MeshIdentity default/p: spec.selector"),
        "{errors}"
    );
    assert_eq!(
        tcp_rules(&[MTLS_OFF, &identity("app: other")]),
        (Value::Null, String::new())
    );
}

#[test]
fn only_unmodified_default_permission_is_ignored() {
    let other = permission(&format!(
        "targetRef: {{kind: Dataplane, name: other}}, {ALLOW_ALL}"
    ));
    // The first document has the creation revision of default policies.
    let is_open = |first: &str, second: &str| {
        let listener = listener(&[first, second, STRICT, &inbound("tcp")]);
        listener["filterChains"][0]["filters"][0]["typedConfig"]["rules"] != json!({})
    };
    assert!(is_open(DEFAULT_PERMISSION, LIMIT));
    assert!(!is_open(DEFAULT_PERMISSION, &other));
    assert!(is_open(&other, DEFAULT_PERMISSION), "imported from Kuma");
    assert!(is_open(
        &DEFAULT_PERMISSION.replace("allow-all-default", "all"),
        &other
    ));
}

#[test]
fn permission_of_namespace_removes_default_only_there() {
    let tenant = permission(&format!(
        "targetRef: {{kind: Dataplane, name: other}}, {ALLOW_ALL}"
    )) + "\nlabels: {kuma.io/policy-role: workload-owner, k8s.kuma.io/namespace: tenant}";
    for (namespace, is_changed) in [("tenant", true), ("bank", false)] {
        for protocol in ["tcp", "http"] {
            let labels = format!("labels: {{k8s.kuma.io/namespace: {namespace}}}\nnetworking:");
            let proxy = inbound(protocol).replace("networking:", &labels);
            let before = listener(&[DEFAULT_PERMISSION, STRICT, &proxy]);
            let after = listener(&[DEFAULT_PERMISSION, STRICT, &proxy, &tenant]);
            assert_eq!(before != after, is_changed, "{namespace} {protocol}");
        }
    }
}

#[test]
fn first_permission_of_mesh_invalidates_unselected_sidecars() {
    let resources = |text: &str| parse_resources(text).0;
    let other = permission(&format!(
        "targetRef: {{kind: Dataplane, name: other}}, {ALLOW_ALL}"
    ));
    let mut index = Index::new("");
    index.apply(changes(&resources(&format!(
        "{STRICT}---\n{}",
        inbound("tcp")
    ))));
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "backend-1".to_owned(),
    };
    assert_eq!(
        index.apply(changes(&resources(&other))).sidecars,
        [id].into()
    );
    let second = other.replace("name: p", "name: second");
    assert!(
        index
            .apply(changes(&resources(&second)))
            .sidecars
            .is_empty()
    );
}

#[test]
fn changed_permission_does_not_change_http_listener() {
    let split = |spec: &str| {
        let rendered = rendered(&[PERMISSIVE, &inbound("http"), &permission(spec)]);
        let split = split_sidecar_listeners(&rendered.resources);
        [TypeUrl::Listener, TypeUrl::Route].map(|type_url| resources_as_json(&split, type_url))
    };
    let allowed = split(ALLOW_ALL);
    let denied = split(&ALLOW_ALL.replace("Allow", "Deny"));
    assert_eq!(allowed[0], denied[0]);
    assert_ne!(allowed[1], denied[1]);
}

#[test]
fn unenforceable_mesh_tls_is_strict() {
    for (conf, chains) in [
        ("mode: Permissive", 3),
        ("mode: Optional", 1),
        ("mode: Permissive, fips: true", 1),
    ] {
        let tls = policy("MeshTLS", &format!("rules: [{{default: {{{conf}}}}}]"));
        let rendered = rendered(&[PERMISSIVE, &inbound("tcp"), &tls]);
        let listener = named_listener(&rendered, INBOUND);
        assert_eq!(
            listener["filterChains"].as_array().unwrap().len(),
            chains,
            "{conf}"
        );
        assert_eq!(rendered.errors.is_empty(), chains == 3, "{conf}");
    }
}

#[test]
fn passthrough_mode_overrides_mesh_and_fails_closed() {
    let closed_mesh = "type: Mesh\nname: default\nnetworking: {outbound: {passthrough: false}}";
    for (mesh, conf, is_open, is_valid) in [
        (closed_mesh, "passthroughMode: All", true, true),
        (MTLS_OFF, "passthroughMode: None", false, true),
        (MTLS_OFF, "", false, true),
        (MTLS_OFF, "passthroughMode: All, except: [a]", false, false),
        (
            MTLS_OFF,
            "appendMatch: [{type: IP, value: a}]",
            false,
            false,
        ),
    ] {
        let passthrough = policy("MeshPassthrough", &format!("default: {{{conf}}}"));
        let rendered = rendered(&[mesh, &transparent("tcp"), &passthrough]);
        let cluster = rendered.resources.get(TypeUrl::Cluster, PASSTHROUGH);
        assert_eq!(
            (cluster.is_some(), rendered.errors.is_empty()),
            (is_open, is_valid),
            "{conf}"
        );
    }
}

#[test]
fn rate_limit_hides_mesh_rate_limit_of_inbound() {
    let conf = "local: {tcp: {connectionRate: {num: 1, interval: 1s}}}";
    let limit = policy(
        "MeshRateLimit",
        &format!("rules: [{{default: {{{conf}}}}}]"),
    );
    let filters = |documents: &[&str]| listener(documents)["filterChains"][0]["filters"].clone();
    let limited = filters(&[MTLS_OFF, &inbound("http"), &limit]);
    assert_eq!(limited[0]["typedConfig"]["tokenBucket"]["maxTokens"], 1);
    let hidden = filters(&[MTLS_OFF, &inbound("http"), &limit, LIMIT]);
    // Only the connection manager is left, whose routes have the RateLimit.
    assert_eq!(hidden.as_array().unwrap().len(), 1);
    assert!(hidden[0]["typedConfig"].to_string().contains("tokenBucket"));
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_overlapping_passthrough_matches_and_server_names() {
    let passthrough = policy(
        "MeshPassthrough",
        "default: {appendMatch: [
  {type: Domain, value: example.com, protocol: tls}, {type: Domain, value: Example.com, protocol: tls, port: 443},
  {type: Domain, value: '*.example.com', protocol: tls, port: 443}, {type: Domain, value: '*', protocol: tls, port: 8443},
  {type: CIDR, value: 0.0.0.0/0, protocol: tls, port: 8443}, {type: Domain, value: example.com, protocol: http},
  {type: Domain, value: '*.example.com', protocol: grpc, port: 9090}, {type: IP, value: 192.0.2.1, protocol: http, port: 80},
  {type: CIDR, value: 192.0.2.1/32, port: 3306}, {type: IP, value: 192.0.2.1, protocol: mysql, port: 3306},
  {type: CIDR, value: 192.0.2.7/24}, {type: CIDR, value: '2001:db8::/32'}, {type: IP, value: 192.0.2.2, port: 15001}]}",
    );
    let by_name = permission(
        "rules: [{default: {deny: [{sni: {type: Exact, value: a.mesh}, spiffeID: {type: Exact, value: 'spiffe://default/web'}}],
  allowWithShadowDeny: [{sni: {type: Exact, value: b.mesh}}], allow: [{spiffeID: {type: Prefix, value: 'spiffe://default'}}]}}]",
    );
    let conf = "local: {tcp: {connectionRate: {num: 1, interval: 1s}}}";
    let limit = policy(
        "MeshRateLimit",
        &format!("rules: [{{default: {{{conf}}}}}]"),
    );
    for (mesh, protocol) in [(STRICT, "tcp"), (PERMISSIVE, "http")] {
        let rendered = rendered(&[mesh, &transparent(protocol), &passthrough, &by_name, &limit]);
        assert_eq!(rendered.errors, []);
        assert!(
            named_listener(&rendered, PASSTHROUGH)
                .to_string()
                .contains("*.example.com")
        );
        let error = support::validation_error(&support::envoy(), envoy::bootstrap(&rendered));
        assert_eq!(error, None);
    }
}
