//! What the property cannot show: the permitted uses, the reports, and the limits of health checks.

use serde_json::{Value, json};
use torii_index::{Index, ProxyId};
use torii_render::{Rendered, TypeUrl};

use super::zones::{self, Fixture};
use crate::support::{changes, parse_resources, problem_lines, resources_as_json};

fn zone_with(documents: &str) -> Index {
    let mut index = Fixture::new().index(0);
    index.apply(changes(&parse_resources(documents).0));
    index
}

fn render(index: &Index, name: &str) -> Rendered {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: name.to_owned(),
    };
    zones::render(index, &id).unwrap().rendered
}

#[test]
fn client_key_goes_only_to_listed_namespaces() {
    let key = include_str!("../../tls/prime256v1.key");
    let tls = json!({
        "enabled": true,
        "caCert": {"inlineString": include_str!("../../tls/prime256v1.crt")},
        "clientCert": {"inlineString": include_str!("../../tls/prime256v1.crt")},
        "clientKey": {"inlineString": key},
    });
    for (labels, is_listed) in [
        ("", false),
        ("torii.io/namespaces: 'shop,tenants'", false),
        ("torii.io/namespaces: 'shop,tenant'", true),
        ("torii.io/namespaces: '*'", true),
    ] {
        let index = zone_with(&format!(
            "type: ExternalService\nname: partner\nlabels: {{{labels}}}\ntags: {{kuma.io/service: partner}}\n\
             networking: {{address: '10.2.0.5:443', tls: {tls}}}\n---\n\
             type: MeshExternalService\nname: psp\nspec: {{match: {{port: 80}}, endpoints: [{{address: 10.2.0.4, port: 80}}]}}"
        ));
        for (proxy, expected) in [
            ("app.tenant", is_listed),
            ("own.tenant", is_listed),
            ("vm", true),
        ] {
            let clusters = resources_as_json(&render(&index, proxy).resources, TypeUrl::Cluster);
            let has_key = json!(clusters).to_string().contains("privateKey");
            assert_eq!(has_key, expected, "{proxy} {labels}");
        }
        let statuses = format!("{:?}", index.gateway_api_statuses());
        assert_eq!(
            statuses.contains("Gateways in namespace tenant may not receive"),
            !is_listed
        );
        let notes = problem_lines(&render(&index, "app.tenant").notes).concat();
        assert_eq!(
            notes.contains("has a client key"),
            labels.is_empty(),
            "{notes}"
        );
    }
}

#[test]
fn mesh_gateway_is_served_only_in_listed_namespaces() {
    for (namespace, is_served) in [("infra", true), ("tenant", false)] {
        let index = zone_with(&format!(
            "type: Dataplane\nname: a\nlabels: {{k8s.kuma.io/namespace: {namespace}}}\n\
             networking: {{address: 10.1.0.9, gateway: {{type: BUILTIN, tags: {{kuma.io/service: edge}}}}}}"
        ));
        let listeners = resources_as_json(&render(&index, "a").resources, TypeUrl::Listener);
        assert_eq!(
            json!(listeners).to_string().contains("8443"),
            is_served,
            "{namespace}"
        );
    }
}

#[test]
fn health_check_delays_other_namespaces_by_seconds() {
    let index = zone_with(
        "type: MeshHealthCheck\nname: slow.tenant\nlabels: {kuma.io/policy-role: producer, k8s.kuma.io/namespace: tenant}\n\
         spec: {to: [{targetRef: {kind: MeshService, name: app_tenant_svc_80}, default: {timeout: 600s, initialJitter: 600s, http: {}}}]}",
    );
    for (proxy, expected, note) in [
        ("shared.infra", ["3s", "1s"], "is shortened to 3s"),
        ("web.shop", ["3s", "1s"], "is shortened to 1s"),
        ("own.tenant", ["600s", "600s"], "first check of cluster"),
    ] {
        let rendered = render(&index, proxy);
        let clusters = resources_as_json(&rendered.resources, TypeUrl::Cluster);
        let checks: Vec<&Value> = clusters
            .values()
            .filter_map(|cluster| cluster.pointer("/healthChecks/0"))
            .collect();
        assert!(!checks.is_empty(), "{proxy}");
        for check in checks {
            assert_eq!(
                [&check["timeout"], &check["initialJitter"]],
                expected,
                "{proxy}"
            );
        }
        let notes = problem_lines(&rendered.notes).concat();
        assert!(
            notes.contains("slow.tenant") && notes.contains(note),
            "{proxy}: {notes}"
        );
    }
}
