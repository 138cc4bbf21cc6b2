//! After any sequence of changes, the resolver has the result of a new one.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::select;

use torii_gateway_api::GatewayResolver;
use torii_resource::Resource;
use torii_resource::gateway_api::NamespacedName;

use crate::edge::order;
use crate::fixture::{Zone, lookup, object, origin};

/// Returns several versions of a few objects that refer to each other.
fn versions() -> Vec<Resource> {
    let listener = |port: u32, protocol: &str, from: &str| {
        let namespaces = format!("{{from: {from}, selector: {{matchLabels: {{a: b}}}}}}");
        format!(
            "{{name: l{port}, port: {port}, protocol: {protocol}, allowedRoutes: {{namespaces: {namespaces}}}}}"
        )
    };
    let listeners = [
        listener(80, "HTTP", "All"),
        listener(80, "TCP", "All"),
        listener(81, "HTTP", "Selector"),
        format!(
            "{}, {}",
            listener(80, "HTTP", "Same"),
            listener(443, "HTTPS", "All")
        ),
    ];
    let mut all = Vec::new();
    for listeners in &listeners {
        for id in ["Gateway x/one", "Gateway x/one global", "Gateway x/two"] {
            let allowed = "allowedListeners: {namespaces: {from: All}}";
            let mut gateway = object(id, &format!("listeners: [{listeners}]\n{allowed}"));
            all.push(gateway.clone());
            // Room for one route, and for no ListenerSet.
            gateway.labels.insert("torii.io/budget-config", "64Ki");
            all.push(gateway);
        }
        for parent in ["one", "two"] {
            let spec =
                format!("parentRef: {{name: {parent}, namespace: x}}\nlisteners: [{listeners}]");
            all.push(object("ListenerSet z/set", &spec));
        }
    }
    let parents = [
        "{name: one, namespace: x}",
        "{name: one, namespace: x}, {name: two, namespace: x}",
        "{kind: ListenerSet, name: set, namespace: z}",
    ];
    for id in [
        "HTTPRoute x/a 1",
        "HTTPRoute z/b 3 global",
        "GRPCRoute z/c 2",
        "GRPCRoute z/c 4",
        "TCPRoute x/d",
    ] {
        for parents in parents {
            for (hostname, backend) in [
                ("a.example.com", "{name: web, namespace: z, port: 80}"),
                ("b.example.com", "{name: web, namespace: z, port: 80}"),
                (
                    "'*.com'",
                    "{group: kuma.io, kind: MeshService, name: cart_sales_svc_80}",
                ),
            ] {
                let spec = format!(
                    "parentRefs: [{parents}]\nhostnames: [{hostname}]\nrules: [{{backendRefs: [{backend}]}}]"
                );
                all.push(object(id, &spec));
            }
        }
    }
    let from = |namespace| {
        format!("{{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: {namespace}}}")
    };
    let grant = format!(
        "from: [{}, {}]\nto: [{{kind: Service}}, {{group: kuma.io, kind: MeshService}}]",
        from("x"),
        from("z")
    );
    let policy = |trust| {
        format!(
            "targetRefs: [{{kind: Service, name: web}}]\nvalidation: {{hostname: web, wellKnownCACertificates: {trust}}}"
        )
    };
    all.extend([
        object("ReferenceGrant z/grant", &grant),
        object("ReferenceGrant sales/grant", &grant),
        object("KubernetesNamespace z", "labels: {a: b}"),
        object("BackendTLSPolicy z/old 1", &policy("System")),
        object("BackendTLSPolicy z/old 1", &policy("Unknown")),
        object("BackendTLSPolicy z/new 2", &policy("System")),
    ]);
    for (port, address) in [(80, 1), (80, 2), (81, 1)] {
        let spec = format!(
            "ports: [{{port: {port}, endpoints: [{{address: 10.0.0.{address}, port: 1}}]}}]"
        );
        all.push(object("BackendService z/web", &spec));
    }
    all
}

/// Returns versions of edge policies, of their targets, and of what they refer to.
fn edge_versions() -> Vec<Resource> {
    let service = "external: {backendRef: {name: web, namespace: z, port: 80}}";
    let mut all = Vec::new();
    for target in [
        "kind: Gateway, name: one",
        "kind: Gateway, name: one, sectionName: l80",
        "kind: HTTPRoute, name: a",
        "kind: HTTPRoute, name: a, sectionName: named",
        "kind: TCPRoute, name: d",
        "kind: MeshGateway, name: gw",
    ] {
        for (id, spec) in [
            (
                "AuthenticationPolicy x/old 1",
                "apiKey: {secretRef: {name: keys}}",
            ),
            ("AuthenticationPolicy x/new 2", "none: {}"),
            ("AuthenticationPolicy x/old 1 global", "none: {}"),
            ("AuthorizationPolicy x/service", service),
            (
                "ErrorPagePolicy x/pages",
                "pages: [{statuses: [500], body: {configMapRef: {name: pages}}}]",
            ),
            ("ErrorPagePolicy x/pages", "pages: []"),
            ("BackendTrafficPolicy x/backends", "healthCheck: {}"),
        ] {
            all.push(object(id, &format!("targetRefs: [{{{target}}}]\n{spec}")));
        }
    }
    let extension = "{type: ExtensionRef, extensionRef: {group: torii.io, kind: AuthenticationPolicy, name: old}}";
    let external = "{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: web, namespace: z, port: 80}}}";
    for filter in ["", extension, external] {
        let spec =
            format!("parentRefs: [{{name: one}}]\nrules: [{{name: named, filters: [{filter}]}}]");
        all.push(object("HTTPRoute x/a 1", &spec));
    }
    let host = |name| format!("{{group: torii.io, kind: Host, name: {name}, port: 80}}");
    let pool = format!(
        "{{name: named, backendRefs: [{}, {}]}}",
        host("a"),
        host("b")
    );
    all.push(object(
        "HTTPRoute x/a 1",
        &format!("parentRefs: [{{name: one}}]\nrules: [{pool}]"),
    ));
    for name in ["a", "b"] {
        let target = format!("targetRefs: [{{group: torii.io, kind: Host, name: {name}}}]");
        let spec =
            format!("{target}\nvalidation: {{hostname: a, wellKnownCACertificates: System}}");
        all.push(object("BackendTLSPolicy x/hosts", &spec));
    }
    let https = "{name: l443, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}";
    let (certificate, state) = order("a.example.com", "tls", "thumbprint: a");
    let grant =
        "from: [{group: torii.io, kind: AuthorizationPolicy, namespace: x}]\nto: [{kind: Service}]";
    all.extend([
        object("Gateway x/one", &format!("listeners: [{https}]")),
        object(
            "Gateway x/one",
            &format!("listeners: [{https}, {{name: l80, port: 80, protocol: HTTP}}]"),
        ),
        object("ACMECertificate x/tls", &certificate),
        object(
            "ACMECertificate x/tls",
            &order("b.example.com", "other", "").0,
        ),
        object("ACMEStatus x/tls", &state),
        object("ReferenceGrant z/services", grant),
        object("OpaqueSecret x/keys", "data: {a: b}"),
        object("OpaqueSecret x/keys", "data: {}"),
        object("ConfigMapData x/pages", "data: {a: b}"),
    ]);
    all
}

fn key_pair() -> String {
    let certificate = include_str!("../../../../zone/pipeline/tests/tls/prime256v1.crt");
    let key = include_str!("../../../../zone/pipeline/tests/tls/prime256v1.key");
    serde_json::json!({"certificate": certificate, "key": key}).to_string()
}

fn listener(name: &str, protocol: &str, hostname: &str, secret: &str) -> String {
    let tls = format!("{{certificateRefs: [{{name: {secret}}}]}}");
    format!("{{name: {name}, port: 443, protocol: {protocol}, hostname: '{hostname}', tls: {tls}}}")
}

const ALLOWS_SETS: &str = "allowedListeners: {namespaces: {from: All}}";

/// Returns versions of ListenerSets that compete for one port.
fn set_versions() -> Vec<Resource> {
    let mut all = Vec::new();
    for id in ["x/a 1", "x/a 4", "x/b 2", "x/c 3", "x/d 3"] {
        for hostname in ["a.example.com", "b.example.com", "*.example.com", "*"] {
            let https = listener("l", "HTTPS", hostname, "tls");
            let unserved = listener("m", "HTTPS", hostname, "other");
            let http = listener("o", "HTTP", hostname, "tls");
            for (parent, listeners) in [
                ("one", format!("{https}, {http}")),
                ("one", format!("{https}, {unserved}")),
                ("two", https.clone()),
                ("one", https),
                ("one", unserved),
                ("one", http),
            ] {
                let spec = format!("parentRef: {{name: {parent}}}\nlisteners: [{listeners}]");
                all.push(object(&format!("ListenerSet {id}"), &spec));
            }
        }
    }
    all
}

/// Returns versions of what [`set_versions`] depend on, and of what attaches to them.
fn set_input_versions() -> Vec<Resource> {
    let route = "parentRefs: [{kind: ListenerSet, name: a}, {kind: ListenerSet, name: b}]";
    let mut all = vec![
        object("TLSSecret x/tls", &key_pair()),
        object("HTTPRoute x/a", route),
    ];
    for id in ["Gateway x/one", "Gateway x/one global", "Gateway x/two"] {
        for listeners in ["", "{name: http, port: 80, protocol: HTTP}"] {
            all.push(object(
                id,
                &format!("listeners: [{listeners}]\n{ALLOWS_SETS}"),
            ));
        }
    }
    for target in ["kind: Gateway, name: one", "kind: ListenerSet, name: a"] {
        all.push(object(
            "AuthenticationPolicy x/open",
            &format!("targetRefs: [{{{target}}}]\nnone: {{}}"),
        ));
    }
    for (name, secret) in [("p", "tls"), ("q", "tls"), ("r", "other")] {
        let (certificate, state) = order("a.example.com", secret, &format!("thumbprint: {name}"));
        all.push(object(&format!("ACMECertificate x/{name}"), &certificate));
        all.push(object(&format!("ACMEStatus x/{name}"), &state));
    }
    all
}

/// A version, whether its object is stored or removed, and whether the batch ends.
type Step = (Resource, bool, bool);

fn history(first: Vec<Resource>, second: Vec<Resource>) -> impl Strategy<Value = Vec<Step>> {
    let step = (
        prop_oneof![select(first), select(second)],
        proptest::bool::weighted(0.8),
        any::<bool>(),
    );
    proptest::collection::vec(step, 1..60)
}

fn compare_with_new_resolver(steps: &[Step]) -> Result<(), TestCaseError> {
    let mut resolver = GatewayResolver::default();
    let mut stored = BTreeMap::new();
    for (resource, is_stored, ends_batch) in steps {
        let current = is_stored.then(|| std::sync::Arc::new(resource.clone()));
        resolver.put(&resource.key, current.as_ref(), None).unwrap();
        stored.insert(&resource.key, current);
        if !ends_batch {
            continue;
        }
        resolver.flush(&lookup, &origin);
        let mut fresh = GatewayResolver::default();
        for resource in stored.values().flatten() {
            fresh.put(&resource.key, Some(resource), None).unwrap();
        }
        fresh.flush(&lookup, &origin);
        prop_assert_eq!(resolver.statuses(), fresh.statuses());
        prop_assert_eq!(
            resolver.mesh_policies("default"),
            fresh.mesh_policies("default")
        );
        for name in ["one", "two"].map(|name| NamespacedName::new("x", name)) {
            prop_assert_eq!(resolver.gateway(&name), fresh.gateway(&name));
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn result_does_not_depend_on_history(steps in history(versions(), edge_versions())) {
        compare_with_new_resolver(&steps)?;
    }

    #[test]
    fn competing_listeners_do_not_depend_on_history(steps in history(set_versions(), set_input_versions())) {
        compare_with_new_resolver(&steps)?;
    }
}

#[test]
fn new_domain_changes_only_its_listener() {
    let mut zone = Zone::default();
    zone.put(
        "Gateway infra/edge",
        &format!("listeners: [{{name: http, port: 80, protocol: HTTP}}]\n{ALLOWS_SETS}"),
    );
    zone.put("TLSSecret infra/tls", &key_pair());
    for name in ["b", "c", "a"] {
        let before = zone.edge().listeners.clone();
        let hostname = format!("{name}.example.com");
        let spec = format!(
            "parentRef: {{name: edge}}\nlisteners: [{}]",
            listener("l", "HTTPS", &hostname, "tls")
        );
        zone.put(&format!("ListenerSet infra/{name}"), &spec);
        let after = &zone.edge().listeners;
        assert_eq!(after.changes_since(&before).count(), 1);
        let added = after.find(443, &hostname).unwrap();
        assert!(after.of_owner(&added.source.resource.key()).eq([added]));
    }
    let listeners = &zone.edge().listeners;
    assert!(
        listeners
            .one_per_port()
            .map(|listener| listener.port)
            .eq([80, 443])
    );
    assert_eq!(listeners.on_port(443).count(), 3);
    assert_eq!(listeners.of_gateway().count(), 1);
}
