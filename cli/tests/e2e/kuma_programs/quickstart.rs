//! The steps of Kuma's Universal quickstart, with the same resources on both products.

use serde_json::Value;

use super::site::KumaSite;
use super::traffic::wait_for_answer;

const RESOURCES: &str = "\
type: Mesh
name: default
meshServices: {mode: Exclusive}
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
---
type: MeshGateway
mesh: default
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf: {listeners: [{port: 8080, protocol: HTTP, tags: {port: http-8080}}]}
---
type: MeshHTTPRoute
mesh: default
name: edge-app
spec:
  targetRef: {kind: MeshGateway, name: edge, tags: {port: http-8080}}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{path: {type: PathPrefix, value: /}}]
          default: {backendRefs: [{kind: MeshService, name: app, port: 7001}]}
";

const PERMISSION: &str = "\
type: MeshTrafficPermission
mesh: default
name: app-from-edge
spec:
  targetRef: {kind: Dataplane, labels: {app: app}}
  from: [{targetRef: {kind: MeshSubset, tags: {kuma.io/service: edge}}, default: {action: Allow}}]
";

/// The name and the networking of each Dataplane.
const PROXIES: [(&str, &str); 3] = [
    (
        "edge",
        "gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}",
    ),
    (
        "app",
        "inbound: [{port: 7001, servicePort: 7101, tags: {kuma.io/service: app, kuma.io/protocol: http}}]",
    ),
    (
        "client",
        "inbound: [{port: 7002, servicePort: 7102, tags: {kuma.io/service: client}}], \
         outbound: [{address: ADDRESS, port: 9001, backendRef: {kind: MeshService, name: app, port: 7001}}]",
    ),
];

const DENIED: &str = "403 RBAC: access denied";

/// Runs the quickstart with the control plane that `kumactl` points to, and proxies at `address`.
/// Returns the generated services with their hostnames.
async fn run(site: &mut KumaSite, product: &str, address: &str, flags: &str) -> Vec<String> {
    site.write("resources.yaml", RESOURCES);
    site.write("permission.yaml", PERMISSION);
    site.runner.run("kumactl apply -f resources.yaml").await;
    for (admin_port, (name, networking)) in (9901..).zip(PROXIES) {
        let file = format!("{product}-{name}");
        let dataplane = format!(
            "{{type: Dataplane, mesh: default, name: {name}, labels: {{app: {name}}}, \
             networking: {{address: ADDRESS, admin: {{port: {admin_port}}}, {networking}}}}}"
        );
        site.write(
            &format!("{file}.yaml"),
            &dataplane.replace("ADDRESS", address),
        );
        let token = format!(
            "kumactl generate dataplane-token --tag kuma.io/service={name} --valid-for 1h > {file}.token"
        );
        site.runner.run(&token).await;
        let flags = format!("{flags} --dataplane-token-file {file}.token");
        site.start_kuma_dp(&format!("--dataplane-file {file}.yaml {flags}"))
            .await;
    }
    let gateway = format!("http://{address}:8080/");
    let client = format!("http://{address}:9001/");
    wait_for_answer(site, &gateway, DENIED).await;
    site.runner.run("kumactl apply -f permission.yaml").await;
    wait_for_answer(site, &gateway, "200 app").await;
    wait_for_answer(site, &client, DENIED).await;

    if product == "torii" {
        use_torii(site, "10.1.0.10", "default-ca.crt").await;
    }
    for name in ["app", "client"] {
        let command = format!("kumactl get meshservices -o json | grep '\"{name}.svc.mesh.local'");
        site.until(&command).await;
    }
    let list = site.runner.run("kumactl get meshservices -o json").await;
    let list: Value = serde_json::from_str(&list).unwrap();
    let services = list["items"].as_array().unwrap().iter().map(|service| {
        let hostname = &service["status"]["addresses"][0]["hostname"];
        format!(
            "{} {hostname} {}",
            service["name"], service["spec"]["ports"][0]["port"]
        )
    });
    services.collect()
}

async fn use_torii(site: &KumaSite, address: &str, ca_file: &str) {
    let command = format!(
        "kumactl config control-planes add --name {address} --address https://{address}:5682 --ca-cert-file {ca_file} \
         --auth-type tokens --auth-conf token=$(torii generate user-token --name jo --group mesh-system:admin)"
    );
    site.runner.run(&command).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, curl"]
async fn both_products_give_same_answers() {
    KumaSite::run(
        "quickstart::both_products_give_same_answers",
        async |site| {
            site.start_app("app", 7101).await;
            site.start_kuma("single", 6600, 5681, "").await;
            site.until("kumactl get mesh default").await;
            let flags =
                "--cp-address https://localhost:6678 --ca-cert-file kuma-single/kuma-cp.crt";
            let kuma = run(site, "kuma", "10.1.0.20", flags).await;

            site.start_global("").await;
            site.start_zone("default", "10.1.0.10").await;
            use_torii(site, "10.0.0.11", ".local/share/torii/global/node/ca.crt").await;
            let flags = "--cp-address https://10.1.0.10:5678 --ca-cert-file default-ca.crt";
            let torii = run(site, "torii", "10.1.0.21", flags).await;

            assert_eq!(torii, kuma);
            let verify = "torii migrate verify http://10.1.0.20:8080 http://10.1.0.21:8080";
            site.runner.run(verify).await;
        },
    )
    .await;
}
