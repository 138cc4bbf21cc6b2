//! Certificates, grants, policies and the commands of the CLI on a Gateway of the global control plane.

use std::net::Ipv4Addr;

use serde_json::json;
use torii_local::{LocalDeployment, LocalError, wait_until};

use super::{ZONES, address, gateway, get, route, start_proxy};
use crate::https::HttpsClient;
use crate::wait_status::expect_exit_code;
use crate::{DEADLINE, with_envoy};

const HTTPS_PORT: u16 = 8444;

/// Runs a command whose arguments have no spaces.
async fn torii(deployment: &LocalDeployment, line: &str) -> Result<String, LocalError> {
    deployment
        .torii(&line.split(' ').collect::<Vec<_>>(), "")
        .await
}

async fn torii_in_east(deployment: &LocalDeployment, line: &str) -> Result<String, LocalError> {
    let arguments: Vec<_> = line.split(' ').collect();
    deployment.torii_in("east", &arguments, "").await
}

async fn apply(deployment: &LocalDeployment, yaml: &str) -> Result<String, LocalError> {
    let arguments = ["apply", "-f", "-", "--wait=100s"];
    deployment.torii(&arguments, yaml).await
}

#[track_caller]
fn assert_shows(output: &str, expected: &str) {
    let is_shown = output.contains(expected) && !output.contains("_global");
    assert!(is_shown, "expected {expected:?}: {output}");
}

/// A self-signed certificate for an IP address, and its key.
struct KeyPair {
    certificate: String,
    key: String,
}

impl KeyPair {
    fn new(address: Ipv4Addr) -> Self {
        let certified = rcgen::generate_simple_self_signed([address.to_string()]).unwrap();
        Self {
            certificate: certified.cert.pem(),
            key: certified.signing_key.serialize_pem(),
        }
    }

    fn secret(&self) -> String {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
            "metadata": { "name": "tls", "namespace": "kuma-demo" },
            "stringData": { "tls.crt": self.certificate, "tls.key": self.key },
        });
        format!("{secret}\n")
    }

    /// Fails unless the gateway of the first zone presents this certificate.
    async fn assert_served(&self, deployment: &LocalDeployment) {
        let file = deployment.layout().file("expected.crt");
        std::fs::write(&file, &self.certificate).unwrap();
        let client = HttpsClient::new((deployment.layout().zone_address(0), HTTPS_PORT), &file);
        assert_eq!(client.send("GET", "/shop", &[], None).await.status, 200);
    }
}

/// Returns the revision in the output of `torii apply`.
fn revision(output: &str) -> &str {
    let found = output
        .lines()
        .find_map(|line| line.strip_prefix("revision "));
    found.unwrap().split(' ').next().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn certificate_is_rotated_and_its_key_stays_hidden() {
    let options = with_envoy().nodes(1).zones(&ZONES).without_gateways();
    let deployment = &LocalDeployment::start(options).await.unwrap();
    let _proxy = start_proxy(deployment, "east").await;
    let [first, second] = [(); 2].map(|()| KeyPair::new(deployment.layout().zone_address(0)));
    let https =
        format!("port: {HTTPS_PORT}, protocol: HTTPS, tls: {{certificateRefs: [{{name: tls}}]}}");
    let edge = gateway("east").replace("port: 8081, protocol: HTTP", &https);
    let shop = route("shop", "{name: edge}", "demo-app");
    let all = [first.secret(), edge, shop].join("---\n");
    apply(deployment, &all).await.unwrap();
    first.assert_served(deployment).await;

    let output = apply(deployment, &second.secret()).await.unwrap();
    let rotation = revision(&output);
    second.assert_served(deployment).await;
    let listed = torii(deployment, "get tlssecrets").await.unwrap();
    assert!(listed.trim_end().ends_with(" east"), "{listed}");

    // The key, as PEM and in base64.
    let line = second.key.lines().nth(2).unwrap();
    let stored = torii(deployment, "get tlssecret tls.kuma-demo -o json").await;
    let stored: serde_json::Value = serde_json::from_str(&stored.unwrap()).unwrap();
    let encoded = stored["data"]["tls.key"].as_str().unwrap();
    for command in [
        "describe tlssecret tls -n kuma-demo",
        &format!("diff --revision {rotation}"),
        &format!("undo {rotation} --dry-run"),
        "inspect proxy default/edge-east",
        "inspect proxy default/edge-east --type config-dump",
    ] {
        let output = torii(deployment, command).await.unwrap();
        let has_key = output.contains(line) || output.contains(encoded);
        assert!(!has_key && output.contains("kuma-demo"), "{command}");
    }
    let token = torii(deployment, "generate user-token --name jo --group dev").await;
    let api = (deployment.layout().node_address(0), 5682);
    let user = HttpsClient::new(api, &deployment.layout().global_ca()).bearer(&token.unwrap());
    for (method, path, status) in [
        ("GET", "/gateways/edge.kuma-demo", 200),
        ("DELETE", "/gateways/edge.kuma-demo", 403),
        ("GET", "/tlssecrets", 403),
        ("GET", "/tlssecrets/tls.kuma-demo", 403),
    ] {
        let response = user.send(method, path, &[], None).await;
        assert_eq!(response.status, status, "{method} {path}");
    }

    // A key that does not match fails every run of a pipeline, and the last valid pair stays in use.
    let mismatched = KeyPair {
        certificate: first.certificate.clone(),
        key: second.key.clone(),
    };
    for _ in 0..2 {
        let stderr = expect_exit_code(3, apply(deployment, &mismatched.secret()).await);
        assert_shows(&stderr, "invalid Secret kuma-demo/tls");
    }
    let described = torii(deployment, "describe tlssecret tls.kuma-demo").await;
    assert_shows(
        &described.unwrap(),
        "last valid certificate is still served",
    );
    second.assert_served(deployment).await;
    let latest = deployment.client().unwrap().revision().await.unwrap();
    let before = rotation.parse::<u64>().unwrap() - 1;
    let undo = format!("undo {before}..{latest} --wait=100s");
    torii(deployment, &undo).await.unwrap();
    first.assert_served(deployment).await;

    // A zone's own Secret wins, and only that one can be deleted there.
    let arguments = ["apply", "-f", "-"];
    let zone_secret = second.secret();
    deployment
        .torii_in("east", &arguments, &zone_secret)
        .await
        .unwrap();
    let listed = torii_in_east(deployment, "get tlssecrets").await.unwrap();
    let origins: Vec<_> = listed
        .lines()
        .filter_map(|line| line.split(' ').next_back())
        .collect();
    assert_eq!(origins, ["ORIGIN", "zone", "global"]);
    let delete = "delete tlssecret tls -n kuma-demo";
    torii_in_east(deployment, delete).await.unwrap();
    let stderr = expect_exit_code(1, torii_in_east(deployment, delete).await);
    assert_shows(&stderr, "owned by the global control plane");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn policies_and_commands_apply_to_gateway_with_backend_in_other_zone() {
    const MESH: &str = "\
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
";
    const GRANT: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: ReferenceGrant
metadata: {name: edge, namespace: stock}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: kuma-demo}]
  to: [{group: kuma.io, kind: MeshService}]
";
    const POLICIES: &str = "\
type: MeshTrafficPermission
mesh: default
name: edge
spec:
  targetRef: {kind: Mesh}
  rules: [{default: {allow: [{spiffeID: {type: Exact, value: 'spiffe://default/edge_kuma-demo_gateway'}}]}}]
---
type: MeshRateLimit
mesh: default
name: edge
spec:
  targetRef: {kind: MeshGateway, name: edge.kuma-demo}
  to: [{targetRef: {kind: Mesh}, default: {local: {http: {requestRate: {num: 1, interval: 1h}}}}}]
";
    let options = with_envoy().nodes(1).zones(&ZONES).without_gateways();
    let deployment = &LocalDeployment::start(options).await.unwrap();
    deployment.apply(MESH).await.unwrap();
    let edge = gateway("east");
    deployment.apply(&edge).await.unwrap();
    let explain = "explain http://example.com:8081/shop --gateway kuma-demo/edge";
    expect_exit_code(3, torii(deployment, explain).await);

    let west = address(deployment, "west");
    let ingress = format!(
        "type: ZoneIngress\nname: ingress\nnetworking: \
         {{address: {west}, port: 10001, advertisedAddress: {west}, advertisedPort: 10001}}"
    );
    let sidecar = format!(
        "type: Dataplane\nmesh: default\nname: shelf\nnetworking:\n  address: {west}\n  inbound: \
         [{{port: 5201, servicePort: 5000, serviceAddress: {west}, \
         tags: {{kuma.io/service: shelf_stock_svc_80, kuma.io/protocol: http}}}}]"
    );
    let _proxies = [
        deployment.proxy("west", "ingress", &ingress).await.unwrap(),
        deployment.proxy("west", "shelf", &sidecar).await.unwrap(),
        start_proxy(deployment, "east").await,
    ];
    let shop = route("shop", "{name: edge}", "shelf_stock_svc_80")
        .replace("port: 5000", "group: kuma.io, kind: MeshService");
    let stderr = expect_exit_code(3, apply(deployment, &shop).await);
    assert_shows(&stderr, "RefNotPermitted");
    let granted = format!("{GRANT}---\n{shop}");
    apply(deployment, &granted).await.unwrap();
    wait_until("the other zone responds", DEADLINE, || async {
        let body = get(deployment, "east", "/shop").await;
        (body == "west").then_some(()).ok_or(body)
    })
    .await
    .unwrap();

    apply(deployment, POLICIES).await.unwrap();
    assert_eq!(get(deployment, "east", "/shop").await, "west");
    assert_eq!(get(deployment, "east", "/shop").await, "429");
    for (command, expected) in [
        (explain, "HTTPRoute shop.kuma-demo, rules[0]"),
        ("inspect proxy default/edge-east", "shelf_stock_svc_80"),
        (
            "inspect proxy default/edge-east --type policies",
            "MeshRateLimit",
        ),
        ("describe gateway edge -n kuma-demo", "Programmed=True"),
        ("describe httproute shop.kuma-demo", "ResolvedRefs=True"),
    ] {
        assert_shows(&torii(deployment, command).await.unwrap(), expected);
        assert_shows(&torii_in_east(deployment, command).await.unwrap(), expected);
    }
    let top = "top routes --gateway edge.kuma-demo --route shop.kuma-demo";
    let counted = wait_until("the route is counted", DEADLINE, || async {
        let output = torii(deployment, top)
            .await
            .map_err(|error| error.to_string())?;
        output
            .contains("8081")
            .then(|| output.clone())
            .ok_or(output)
    });
    assert_shows(&counted.await.unwrap(), "shop.kuma-demo");

    // The other zone has proxies and is connected, but none of the Gateway's zones is.
    deployment.zone("east").unwrap().control_plane.stop().await;
    wait_until("the zone is disconnected", DEADLINE, || async {
        let output = torii(deployment, "describe gateway edge.kuma-demo")
            .await
            .map_err(|error| error.to_string())?;
        let is_unknown = output.contains("Programmed=Unknown (ZoneUnavailable)");
        is_unknown.then_some(()).ok_or(output)
    })
    .await
    .unwrap();
    let arguments = ["apply", "-f", "-", "--wait=2s"];
    let stderr = expect_exit_code(3, deployment.torii(&arguments, &shop).await);
    assert_shows(&stderr, "zone east: disconnected less than a minute ago");
}
