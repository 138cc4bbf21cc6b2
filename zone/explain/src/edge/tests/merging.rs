//! Several policies of one kind on one request.

use serde_json::{Value, json};
use torii_api_types::explain::PolicyResult;
use torii_ir as ir;
use torii_translate::Translator;

use super::{run, summary, view};

const GATEWAY: &str = "kind: Gateway, name: edge";
const HTTP: &str = "kind: Gateway, name: edge, sectionName: http";
const HTTPS: &str = "kind: Gateway, name: edge, sectionName: https";
const ROUTE: &str = "kind: HTTPRoute, name: shop";

/// One value for each field that can be set by itself.
const FIELDS: [(&str, &str, &[&str]); 4] = [
    (
        "ClientTrafficPolicy",
        HTTPS,
        &[
            "clientAddress: {trustedSources: [10.0.0.0/8]}",
            "clientCertificate: {caRef: {name: ca}, mode: Optional}",
            "clientCertificate: {forward: true}",
            "http3: {}",
            "escapedSlashes: Reject",
            "mergeSlashes: true",
            "ambiguousPaths: Allow",
            "upgrades: [foo]",
            "headers: {underscores: Drop}",
            "headers: {maxSize: 8Ki}",
            "headers: {forwarded: Remove}",
            "tls: {minVersion: '1.3'}",
            "tls: {maxVersion: '1.3'}",
            "timeouts: {request: 1s}",
            "timeouts: {streamIdle: 2s}",
            "timeouts: {connectionIdle: 3s}",
            "timeouts: {requestHeaders: 4s}",
            "retry: {attempts: 3}",
            "accessLog: {}",
        ],
    ),
    (
        "CompressionPolicy",
        ROUTE,
        &["encodings: [br]", "minSize: 2Ki", "contentTypes: [a/b]"],
    ),
    (
        "ErrorPagePolicy",
        ROUTE,
        &[
            "pages: [{statuses: [404], body: {inline: a}}]",
            "maintenance: {}",
        ],
    ),
    (
        "SessionPersistencePolicy",
        ROUTE,
        &["sessionName: a", "absoluteTimeout: 1h", "sameSite: None"],
    ),
];

fn policy(kind: &str, name: &str, target: &str, fields: &str) -> String {
    format!("{{type: {kind}, name: {name}.ns, spec: {{targetRefs: [{{{target}}}], {fields}}}}}")
}

/// Returns what the route has on the HTTPS listener, without the names of policies.
fn https_settings(policies: &[&str]) -> Value {
    fn remove_names(value: &mut Value) {
        match value {
            Value::Object(fields) => {
                fields.retain(|name, _| !["source", "sources", "ca"].contains(&&**name));
                fields.values_mut().for_each(remove_names);
            }
            Value::Array(items) => items.iter_mut().for_each(remove_names),
            _ => {}
        }
    }

    let gateway = Translator::default()
        .translate(&view(policies).group)
        .gateway;
    let port = gateway.listeners.iter().find(|port| port.port == 443);
    let chain = &port.unwrap().chains[0];
    let ir::Traffic::Http { route_table } = &chain.traffic else {
        panic!("{chain:?}");
    };
    let mut hosts = gateway.route_tables[route_table].all_hosts();
    let mut settings = json!([chain, hosts.next().unwrap().routes]);
    remove_names(&mut settings);
    settings
}

#[test]
fn two_policies_with_different_fields_act_like_one_with_both() {
    for (kind, narrower, fields) in FIELDS {
        for (index, first) in fields.iter().enumerate() {
            for second in &fields[index + 1..] {
                let [(parent, value), (other_parent, other)] =
                    [first, second].map(|field| field.split_once(": ").unwrap());
                let both = if parent == other_parent {
                    let rest = &other[1..];
                    format!("{parent}: {}, {rest}", &value[..value.len() - 1])
                } else {
                    format!("{first}, {second}")
                };
                let expected = https_settings(&[&policy(kind, "a", GATEWAY, &both)]);
                for [one, two] in [[GATEWAY, narrower], [narrower, GATEWAY], [GATEWAY; 2]] {
                    let policies = [
                        policy(kind, "a", one, first),
                        policy(kind, "b", two, second),
                    ];
                    let found = https_settings(&[&policies[0], &policies[1]]);
                    assert_eq!(found, expected, "{policies:#?}");
                }
            }
        }
    }
}

#[test]
fn restriction_never_loses_conflict() {
    let keys = "apiKey: {secretRef: {name: keys}}";
    let other_keys = "apiKey: {secretRef: {name: keys}, from: [{header: x-other}]}";
    let balancer = "clientAddress: {trustedSources: [10.0.0.0/8]}";
    let other_balancer = "clientAddress: {trustedSources: [10.0.0.1]}";
    let ca = "clientCertificate: {caRef: {name: ca}}";
    let other_ca = "clientCertificate: {caRef: {name: other}}";
    let upload = "/shop | POST | content-length: 2000";
    let client = "ClientTrafficPolicy";
    for (kind, fields, request, expected) in [
        ("AuthenticationPolicy", ["none: {}", keys], "/shop", "401"),
        ("AuthenticationPolicy", [keys, keys], "/shop", "401"),
        ("AuthenticationPolicy", [keys, other_keys], "/shop", "500"),
        (
            "BodyLimitPolicy",
            ["maxRequestSize: 1Mi", "maxRequestSize: 1Ki"],
            upload,
            "413",
        ),
        (client, [balancer, other_balancer], "/shop", "500"),
        (client, [ca, other_ca], "https://a.example/shop", "500"),
        (
            client,
            ["timeouts: {request: 1s}", "timeouts: {request: 2s}"],
            "/shop",
            "forwarded",
        ),
    ] {
        for [older, newer] in [["a", "b"], ["b", "a"]] {
            let first = policy(kind, older, GATEWAY, fields[0]);
            let second = policy(kind, newer, GATEWAY, fields[1]);
            let found = summary(&run(&[&first, &second], request));
            assert!(found.starts_with(expected), "{first} {second}: {found}");
        }
    }
}

#[test]
fn listener_is_closed_if_it_shares_its_port_with_other_trusted_proxies() {
    let gateway = "{type: Gateway, name: edge.ns, spec: {gatewayClassName: torii, listeners: [{name: http, port: 80, protocol: HTTP, hostname: a.example}, {name: b, port: 80, protocol: HTTP, hostname: b.example}]}}";
    let trust = |name, target, source| {
        let fields = format!("clientAddress: {{trustedSources: [{source}]}}");
        policy("ClientTrafficPolicy", name, target, &fields)
    };
    for (source, expected) in [("10.0.0.1", "forwarded"), ("10.0.0.2", "500")] {
        let all = trust("all", GATEWAY, "10.0.0.1");
        let policies = [gateway, &all, &trust("one", HTTP, source)];
        assert!(summary(&run(&policies, "/shop")).starts_with("forwarded"));
        let found = summary(&run(&policies, "http://b.example/shop"));
        assert!(found.starts_with(expected), "{source}: {found}");
    }
}

#[test]
fn merged_fields_are_explained_with_their_policies() {
    let kind = "ClientTrafficPolicy";
    let all = policy(
        kind,
        "all",
        GATEWAY,
        "upgrades: [a], timeouts: {request: 1s}",
    );
    let one = policy(kind, "one", HTTP, "timeouts: {request: 2s}");
    let explanation = run(&[&all, &one], "/shop");
    let mut fields = Vec::new();
    for trace in &explanation.policies {
        if let Some(field) = trace.effect.strip_prefix("sets spec.") {
            let is_overridden = trace.result == PolicyResult::Overridden;
            fields.push((field, trace.policy.contains("all"), is_overridden));
        }
    }
    let expected = [
        ("timeouts.request", false, false),
        ("upgrades", true, false),
        ("timeouts.request", true, true),
    ];
    assert_eq!(fields, expected);
}
