//! What a tenant may not make a shared host do.

use super::{User, role_for, with_teams};

const GATEWAY: &str = "{type: Gateway, name: edge.infra, labels: {}, spec: {gatewayClassName: torii-global, allowedListeners: {namespaces: {from: All}}, listeners: [{name: web, port: 80, protocol: HTTP}]}}";

fn may_write(kind: &str) -> String {
    role_for(
        "jo",
        &format!("[{{types: [{kind}], access: [READ, CREATE, UPDATE]}}]"),
    )
}

#[tokio::test]
async fn listener_set_gets_only_ports_that_its_gateway_allows() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    admin.applies(GATEWAY).await;
    admin.applies(&may_write("ListenerSet")).await;
    let set = |port: u16| {
        format!(
            "{{type: ListenerSet, name: more.shop, spec: {{parentRef: {{name: edge, namespace: infra}}, listeners: [{{name: a, port: {port}, protocol: HTTP, hostname: shop.example.com}}]}}}}"
        )
    };
    let tenant = User::new(&fixture, "jo", &[]);
    tenant.applies(&set(80)).await;
    let refused = tenant.apply(&set(9090)).await;
    assert!(
        refused
            .text()
            .contains("spec.listeners[0].port: a tenant may use only"),
        "{}",
        refused.text()
    );
    let labels = "labels: {torii.io/listener-set-ports: '8443_9000-9099'}";
    admin.applies(&GATEWAY.replace("labels: {}", labels)).await;
    tenant.applies(&set(9090)).await;
}

#[tokio::test]
async fn logs_and_traces_go_only_to_services_of_their_namespace() {
    let fixture = with_teams().await;
    let admin = User::admin(&fixture);
    admin.applies(&may_write("MeshAccessLog, MeshTrace")).await;
    let tenant = User::new(&fixture, "jo", &[]);
    for (kind, part) in [
        (
            "MeshAccessLog",
            "rules: [{default: {backends: [{type: Tcp, tcp: {address: 'HOST:5000'}}]}}]",
        ),
        (
            "MeshTrace",
            "default: {backends: [{type: Zipkin, zipkin: {url: 'http://HOST:9411/api/v2/spans'}}]}",
        ),
    ] {
        let policy = |host: &str| {
            let part = part.replace("HOST", host);
            format!(
                "{{apiVersion: kuma.io/v1alpha1, kind: {kind}, metadata: {{name: sink, namespace: shop}}, spec: {{{part}}}}}"
            )
        };
        for host in ["127.0.0.1", "logs.bank.svc", "logs.shop.svc.example.com"] {
            let refused = tenant.apply(&policy(host)).await;
            assert!(
                refused.text().contains("a tenant may name only"),
                "{}",
                refused.text()
            );
        }
        tenant.applies(&policy("logs.shop.svc")).await;
        admin.applies(&policy("127.0.0.1")).await;
    }
}

#[tokio::test]
async fn certificate_needs_own_names_and_no_webhook() {
    let fixture = with_teams().await;
    let rules = "[{types: [ACMECertificate], hostnames: [shop.example.com], access: [READ, CREATE]}, {types: [TLSSecret, OpaqueSecret], access: [CREATE, UPDATE, USE]}]";
    User::admin(&fixture).applies(&role_for("jo", rules)).await;
    let tenant = User::new(&fixture, "jo", &[]);
    let certificate = |name: &str, more: &str| {
        format!(
            "{{type: ACMECertificate, name: site.shop, spec: {{dnsNames: [{name}], secretName: site, acceptTerms: true{more}}}}}"
        )
    };
    assert_eq!(
        tenant
            .apply(&certificate("bank.example.com", ""))
            .await
            .status,
        403
    );
    let webhook = ", dns01: {webhook: {url: 'https://dns.example.com', secretRef: {name: key}}}";
    let refused = tenant
        .apply(&certificate("shop.example.com", webhook))
        .await;
    assert!(
        refused.text().contains("may use a webhook"),
        "{}",
        refused.text()
    );
    tenant.applies(&certificate("shop.example.com", "")).await;
}
