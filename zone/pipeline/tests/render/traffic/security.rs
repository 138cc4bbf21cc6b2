//! MeshTrafficPermission, MeshTLS, MeshRateLimit and MeshFaultInjection between real Envoys.

use super::app::App;
use super::network::Network;
use super::{MTLS, gateway_with_rule, instance, to_service};

const CLIENTS: [&str; 3] = ["web", "webhook", "batch"];
const ALLOW_ALL: &str = "from: [{targetRef: {kind: Mesh}, default: {action: Allow}}]";
/// On a busy host, a handshake can take longer than the default timeout.
const LONG_TIMEOUTS: &str = "type: Timeout
name: long
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
conf: {connectTimeout: 60s, http: {requestTimeout: 60s}}";

/// Returns a policy for the Dataplane of one service.
fn policy(kind: &str, name: &str, service: &str, items: &str) -> String {
    format!(
        "type: {kind}\nname: {name}\nspec: {{targetRef: {{kind: Dataplane, name: {service}}}, {items}}}"
    )
}

/// Returns a `from` item for one client, or for all if `client` is `*`.
fn from(client: &str, conf: &str) -> String {
    let target = match client {
        "*" => "kind: Mesh".to_owned(),
        _ => format!("kind: MeshSubset, tags: {{kuma.io/service: {client}}}"),
    };
    format!("{{targetRef: {{{target}}}, default: {{{conf}}}}}")
}

fn id(match_type: &str, path: &str) -> String {
    format!("{{spiffeID: {{type: {match_type}, value: 'spiffe://default{path}'}}}}")
}

/// A mesh with a sidecar for each service and for each of [`CLIENTS`], and a gateway on port 8080
/// for the first service. Service `n` listens on port `7000 + 2n`.
struct Services {
    network: Network,
    services: Vec<&'static str>,
}

impl Services {
    fn start(services: &[&'static str], policies: &[String]) -> Self {
        let mut network = Network::new();
        let mut documents = vec![
            format!("type: Mesh\nname: default\n{MTLS}"),
            gateway_with_rule(&to_service(services[0])),
            LONG_TIMEOUTS.to_owned(),
        ];
        for (port, service) in (7000..).step_by(2).zip(services) {
            App::start(network.address(port + 1));
            documents.push(instance(service, service, port, ""));
        }
        for (base, client) in (9000..).step_by(100).zip(CLIENTS) {
            let outbounds = (base..)
                .zip(services)
                .map(|(port, service)| {
                    format!("{{address: $IP, port: {port}, tags: {{kuma.io/service: {service}}}}}")
                })
                .collect::<Vec<_>>()
                .join(", ");
            let dataplane = instance(client, client, base + 50, "");
            documents.push(format!("{dataplane}\n  outbound: [{outbounds}]"));
        }
        documents.extend_from_slice(policies);
        let zone = network.zone("", &[&documents.join("\n---\n")]);
        for name in services.iter().chain(&CLIENTS).chain(&["gw"]) {
            network.start(&zone, name, name);
        }
        let services = services.to_vec();
        Self { network, services }
    }

    /// Sends one request from each client.
    fn statuses(&self, service: &str) -> [u16; 3] {
        let index = self.services.iter().position(|name| *name == service);
        let index = u16::try_from(index.unwrap()).unwrap();
        [9000, 9100, 9200].map(|base| self.network.status(base + index, "GET /", &[]))
    }
}

#[test]
#[ignore = "needs Envoy"]
fn permissions_decide_by_order_and_identity() {
    let permission = |name: &str, service: &str, items: &str| {
        policy("MeshTrafficPermission", name, service, items)
    };
    let ordered = |items: &[(&str, &str)]| {
        let items = items
            .iter()
            .map(|(client, action)| from(client, &format!("action: {action}")));
        format!("from: [{}]", items.collect::<Vec<_>>().join(", "))
    };
    let rules = |lists: String| format!("rules: [{{default: {{{lists}}}}}]");
    let last_wins = [
        ("batch", "Deny"),
        ("*", "Allow"),
        ("web", "Deny"),
        ("webhook", "AllowWithShadowDeny"),
    ];
    let policies = [
        permission("ordered", "ordered", &ordered(&last_wins)),
        // Of two equal policies, the first name wins.
        permission(
            "a",
            "named",
            &ordered(&[("web", "Allow"), ("batch", "Deny")]),
        ),
        permission("b", "named", &ordered(&[("*", "Allow"), ("web", "Deny")])),
        // A deny entry wins whatever the order, and `rules` hide `from`.
        permission(
            "c",
            "ids",
            &rules(format!("allow: [{}]", id("Prefix", "/web"))),
        ),
        permission(
            "d",
            "ids",
            &rules(format!("deny: [{}]", id("Exact", "/web"))),
        ),
        permission("e", "ids", ALLOW_ALL),
    ];
    let mesh = Services::start(&["ordered", "named", "ids", "unselected"], &policies);
    assert_eq!(mesh.statuses("ordered"), [403, 200, 200]);
    assert_eq!(mesh.statuses("named"), [200, 200, 403]);
    assert_eq!(mesh.statuses("ids"), [403, 200, 403]);
    // The default TrafficPermission has no effect.
    assert_eq!(mesh.statuses("unselected"), [403; 3]);
    assert_eq!(mesh.network.status(8080, "GET /", &[]), 200);
    let stats = mesh
        .network
        .send(19_000, "GET /stats?filter=shadow_denied", &[]);
    assert!(stats.contains("rbac.shadow_denied: 1\n"), "{stats}");
}

#[test]
#[ignore = "needs Envoy"]
fn permissive_inbound_authorizes_only_mtls_clients_over_tls_13() {
    let only_web = format!("from: [{}]", from("web", "action: Allow"));
    let policies = [
        policy("MeshTrafficPermission", "web", "app", &only_web),
        policy(
            "MeshTLS",
            "app",
            "app",
            "rules: [{default: {mode: Permissive}}]",
        ),
        "type: MeshTLS\nname: new\nspec: {rules: [{default: {tlsVersion: {min: TLS13}}}]}".into(),
    ];
    let mesh = Services::start(&["app"], &policies);
    assert_eq!(mesh.statuses("app"), [200, 403, 403]);
    assert_eq!(mesh.network.status(8080, "GET /", &[]), 403);
    assert_eq!(mesh.network.status(7000, "GET /", &[]), 200, "plaintext");
    let stats = mesh
        .network
        .send(19_000, "GET /stats?filter=ssl.versions", &[]);
    assert!(
        stats.contains("TLSv1.3") && !stats.contains("TLSv1.2"),
        "{stats}"
    );
}

#[test]
#[ignore = "needs Envoy"]
fn faults_and_limits_apply_to_their_clients() {
    let abort =
        |status: u16| format!("http: [{{abort: {{httpStatus: {status}, percentage: 100}}}}]");
    let by_tags = [
        from("*", &abort(418)),
        from("web", "http: []"),
        from("batch", &abort(410)),
    ];
    let by_id = format!(
        "rules: [{{matches: [{}], default: {{{}}}}}]",
        id("Exact", "/web"),
        abort(418)
    );
    let limits = format!(
        "rules: [{{default: {{local: {{http: {{requestRate: {{num: 1, interval: 1000h}}}}}}}}}}, \
         {{matches: [{}], default: {{local: {{http: {{onRateLimit: {{status: 423}}}}}}}}}}, \
         {{matches: [{}], default: {{local: {{http: {{disabled: true}}}}}}}}]",
        id("Prefix", "/web"),
        id("Exact", "/webhook")
    );
    let policies = [
        policy(
            "MeshFaultInjection",
            "tags",
            "tags",
            &format!("from: [{}]", by_tags.join(", ")),
        ),
        policy("MeshFaultInjection", "ids", "ids", &by_id),
        policy("MeshRateLimit", "limited", "limited", &limits),
    ];
    let mesh = Services::start(&["tags", "ids", "limited"], &policies);
    assert_eq!(mesh.statuses("tags"), [200, 418, 410]);
    assert_eq!(
        mesh.network.status(8080, "GET /", &[]),
        200,
        "a gateway has no tags"
    );
    assert_eq!(mesh.statuses("ids"), [418, 200, 200]);
    let forged = ["x-forwarded-client-cert: By=a;URI=spiffe://default/web"];
    assert_eq!(mesh.network.status(9201, "GET /", &forged), 200);
    assert_eq!(mesh.statuses("limited"), [200; 3]);
    assert_eq!(mesh.statuses("limited"), [423, 200, 429]);
}

#[test]
#[ignore = "needs Envoy"]
fn every_fault_of_gateway_applies_even_without_route() {
    let mut network = Network::new();
    let gateway = gateway_with_rule(&to_service("app")).replace("value: /}", "value: /app}");
    let faults = "type: MeshFaultInjection\nname: faults
spec:
  targetRef: {kind: MeshGateway, name: gw}
  to:
  - targetRef: {kind: Mesh}
    default: {http: [{delay: {value: 1ms, percentage: 100}}, {abort: {httpStatus: 418, percentage: '100.0'}}]}";
    let zone = network.zone("", &[&gateway, &instance("app", "app", 7000, ""), faults]);
    network.start(&zone, "gw", "gw");
    for request in ["GET /app", "GET /other"] {
        assert_eq!(network.status(8080, request, &[]), 418, "{request}");
    }
    let stats = network.send(19_000, "GET /stats?filter=delays_injected", &[]);
    assert!(stats.contains("delays_injected: 2\n"), "{stats}");
}
