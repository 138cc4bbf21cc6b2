//! Migrates a running two-zone Kuma by the commands of the guide, under traffic.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::site::{KumaSite, answer, wait_for_answer};
use crate::examples::runner::repository_root;

pub(crate) const PAGE: &str = "docs/guides/migrate-from-kuma.md";
const OLD_GATEWAY: &str = "http://10.1.0.20:8080";
const NEW_GATEWAY: &str = "http://10.1.0.21:8080";
const KUMA_GLOBAL: &str = "127.0.0.1:6585";
const TORII_GLOBAL: &str = "10.0.0.11:5685";

/// `web` and `admin` run in east, and `orders` in west.
pub(super) const ANSWERS: [(&str, &str); 5] = [
    ("/web", "200 web"),
    ("/orders/1", "200 orders"),
    ("/orders/private", "401 log in"),
    ("/admin", "403 RBAC: access denied"),
    ("/other", "404 "),
];

pub(super) const RESOURCES: &str = "\
type: Mesh
name: default
mtls: {enabledBackend: ca-1, backends: [{name: ca-1, type: builtin}]}
---
# The default of older Kuma versions. It is equal to Torii's, but must stay in effect for `web`.
type: TrafficPermission
mesh: default
name: allow-all-default
sources: [{match: {kuma.io/service: '*'}}]
destinations: [{match: {kuma.io/service: '*'}}]
---
type: MeshTrafficPermission
mesh: default
name: orders
spec:
  targetRef: {kind: MeshSubset, tags: {kuma.io/service: orders}}
  from: [{targetRef: {kind: MeshSubset, tags: {kuma.io/service: edge}}, default: {action: Allow}}]
---
type: MeshGateway
mesh: default
name: edge
selectors: [{match: {kuma.io/service: edge}}]
conf:
  listeners:
    - {port: 8080, protocol: HTTP}
    - {port: 8443, protocol: HTTPS, hostname: shop.test, tls: {mode: TERMINATE, certificates: [{secret: shop}]}}
---
type: MeshProxyPatch
mesh: default
name: login
spec:
  targetRef: {kind: Mesh, proxyTypes: [Gateway]}
  default:
    appendModifications:
      - httpFilter:
          operation: AddFirst
          match: {listenerName: 'edge-5c75xw87847wvc4c:HTTP:8080'}
          value: |
            name: envoy.filters.http.lua
            typedConfig:
              '@type': type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
              defaultSourceCode:
                inlineString: |
                  function envoy_on_request(handle)
                    if handle:headers():get(':path') == '/orders/private' then handle:respond({[':status'] = '401'}, 'log in') end
                  end
---
type: MeshHTTPRoute
mesh: default
name: edge
spec:
  targetRef: {kind: MeshGateway, name: edge}
  to:
    - targetRef: {kind: Mesh}
      rules:
        - matches: [{path: {type: Exact, value: /web}}]
          default: {backendRefs: [{kind: MeshService, name: web}]}
        - matches: [{path: {type: PathPrefix, value: /orders}}]
          default: {backendRefs: [{kind: MeshService, name: orders}]}
        - matches: [{path: {type: PathPrefix, value: /admin}}]
          default: {backendRefs: [{kind: MeshService, name: admin}]}
";

/// Creates the Secret of the HTTPS listener, and its CA in `shop-ca.crt`.
pub(super) const CERTIFICATE: &str = "\
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout shop-ca.key -out shop-ca.crt &&
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop.test -CA shop-ca.crt -CAkey shop-ca.key -keyout shop.key -out shop.crt \
  -addext subjectAltName=DNS:shop.test -addext basicConstraints=CA:FALSE &&
echo \"{type: Secret, mesh: default, name: shop, data: $(cat shop.key shop.crt | base64 -w0)}\" | kumactl apply -f -";

/// Written in the zone east.
pub(super) const DENY: &str = r#"{"type": "MeshTrafficPermission", "mesh": "default", "name": "deny-admin", "labels": {"kuma.io/origin": "zone"},
  "spec": {"targetRef": {"kind": "MeshSubset", "tags": {"kuma.io/service": "admin"}},
    "from": [{"targetRef": {"kind": "Mesh"}, "default": {"action": "Deny"}}]}}"#;

/// The `console` blocks of the guide that have not been run.
struct Guide(VecDeque<String>);

impl Guide {
    fn read() -> Self {
        let page = std::fs::read_to_string(repository_root().join(PAGE)).unwrap();
        let blocks = page.split("```console\n").skip(1);
        Self(blocks.map(|block| format!("```console\n{block}")).collect())
    }

    /// Runs the next block, which must contain `command`, and returns it.
    async fn run(&mut self, site: &mut KumaSite, command: &str) -> String {
        let block = self.0.pop_front().unwrap();
        assert!(block.contains(command), "{command} is not next: {block}");
        site.runner.run_markdown(PAGE, &block).await;
        block
    }
}

/// Writes the resources of a zone's proxies, whose addresses end in `host`.
pub(super) fn write_proxies(site: &KumaSite, zone: &str, network: &str, host: u8) {
    let inbound = |service, port: u16| {
        let tags = format!("{{kuma.io/service: {service}, kuma.io/protocol: http}}");
        format!(
            "{{port: {port}, servicePort: {}, tags: {tags}}}",
            port + 100
        )
    };
    let address = format!("{network}.{host}");
    let (web, admin) = (inbound("web", 7001), inbound("admin", 7002));
    for (name, networking) in [
        (
            "gateway",
            "gateway: {type: BUILTIN, tags: {kuma.io/service: edge}}".to_owned(),
        ),
        ("web", format!("inbound: [{web}, {admin}]")),
        ("orders", format!("inbound: [{}]", inbound("orders", 7003))),
    ] {
        let dataplane = format!(
            "{{type: Dataplane, mesh: default, name: {zone}-{name}, networking: {{address: {address}, {networking}}}}}"
        );
        site.write(&format!("{zone}-{name}.yaml"), &dataplane);
    }
    let ingress = format!(
        "{{type: ZoneIngress, name: {zone}-ingress, networking: \
         {{address: {address}, port: 10001, advertisedAddress: {address}, advertisedPort: 10001}}}}"
    );
    site.write(&format!("{zone}-ingress.yaml"), &ingress);
}

/// Forwards a Kuma zone's KDS connections from `source` to the current global control plane. This
/// stands in for the restart with another address, in which the zone would lose its in-memory store.
async fn forward_kds(port: u16, source: &'static str, global: watch::Receiver<&'static str>) {
    let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    while let Ok((mut zone, _)) = listener.accept().await {
        let mut global = global.clone();
        tokio::spawn(async move {
            let address = global.borrow_and_update().parse().unwrap();
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(format!("{source}:0").parse().unwrap()).unwrap();
            if let Ok(mut upstream) = socket.connect(address).await {
                tokio::select! {
                    _ = tokio::io::copy_bidirectional(&mut zone, &mut upstream) => {}
                    _ = global.changed() => {}
                }
            }
        });
    }
}

async fn start_kuma(site: &mut KumaSite, global: &watch::Sender<&'static str>) {
    site.start_kuma("global", 6500, 5681, "KUMA_MODE=global")
        .await;
    site.until("kumactl get mesh default").await;
    site.write("resources.yaml", RESOURCES);
    site.write("deny.json", DENY);
    site.runner.run(CERTIFICATE).await;
    site.runner.run("kumactl apply -f resources.yaml").await;
    for (name, services) in [
        ("gateway", "edge"),
        ("web", "web,admin"),
        ("orders", "orders"),
    ] {
        let flags = format!("--tag kuma.io/service={services} --valid-for 1h");
        let command = format!("kumactl generate dataplane-token {flags} > {name}.token");
        site.runner.run(&command).await;
    }
    for (zone, base, network, source, proxies) in [
        ("east", 6600, "10.1.0", "10.1.0.1", &["gateway", "web"][..]),
        ("west", 6700, "10.2.0", "10.2.0.1", &["orders"]),
    ] {
        tokio::spawn(forward_kds(base + 90, source, global.subscribe()));
        let settings = format!(
            "KUMA_MODE=zone KUMA_MULTIZONE_ZONE_NAME={zone} KUMA_MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY=true \
             KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS=grpcs://localhost:{}",
            base + 90
        );
        site.start_kuma(zone, base, base + 81, &settings).await;
        let mesh = format!("localhost:{}/meshes/default", base + 81);
        site.until(&format!("curl -sf {mesh}")).await;
        if zone == "east" {
            let url = format!("{mesh}/meshtrafficpermissions/deny-admin");
            let put =
                format!("curl -sf -X PUT -H content-type:application/json -d @deny.json {url}");
            site.runner.run(&put).await;
        }
        write_proxies(site, zone, network, 20);
        // Kuma reads each config dump from the proxy's address, which they share.
        let admin = format!(
            "port=9910; for file in {zone}-*.yaml; do port=$((port + 1)); \
             sed -i \"s/networking: {{/&admin: {{port: $port}}, /\" $file; done"
        );
        site.runner.run(&admin).await;
        let token = format!("--zone {zone} --scope ingress --valid-for 1h > {zone}-ingress.token");
        site.runner
            .run(&format!("kumactl generate zone-token {token}"))
            .await;
        let flags = format!(
            "--cp-address https://localhost:{} --ca-cert-file kuma-{zone}/kuma-cp.crt --dataplane-token-file",
            base + 78
        );
        let ingress = format!("{flags} {zone}-ingress.token --proxy-type ingress");
        site.start_kuma_dp(&format!("{zone}-ingress"), &ingress)
            .await;
        for name in proxies {
            let flags = format!("{flags} {name}.token");
            site.start_kuma_dp(&format!("{zone}-{name}"), &flags).await;
        }
    }
    wait_for_answers(site, OLD_GATEWAY).await;
}

async fn wait_for_answers(site: &KumaSite, gateway: &str) {
    for (path, expected) in ANSWERS {
        wait_for_answer(site, &format!("{gateway}{path}"), expected).await;
    }
}

/// Sends requests to the current gateway until its sender is dropped. Returns the number of requests
/// and the wrong answers.
fn send_traffic(gateway: watch::Receiver<&'static str>) -> JoinHandle<(usize, Vec<String>)> {
    tokio::spawn(async move {
        let (mut sent, mut wrong) = (0, Vec::new());
        while gateway.has_changed().is_ok() {
            for (path, expected) in ANSWERS {
                let url = format!("{}{path}", *gateway.borrow());
                let answer = answer(&url).await;
                sent += 1;
                if answer != expected {
                    // Next to the step during which it happened.
                    println!("wrong answer: {url}: {answer}");
                    wrong.push(format!("{url}: {answer}"));
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        (sent, wrong)
    })
}

/// Checks that every export of this Kuma can be imported unedited, and that the incomplete ones are
/// reported as such.
async fn check_exports(site: &KumaSite) {
    for format in ["universal", "kubernetes"] {
        for (profile, is_complete) in [
            ("federation", false),
            ("federation-with-policies", true),
            ("all", false),
            ("all --include-admin", true),
            ("no-dataplanes --include-admin", true),
        ] {
            let export = format!("kumactl export --format {format} --profile {profile} > e.yaml");
            let command = format!("{export} && torii migrate -f e.yaml --dry-run --allow-missing");
            let report = site.runner.run(&command).await;
            assert_eq!(
                !report.contains("\nmissing ")
                    && !report.contains("export with --format universal"),
                // The Kubernetes format drops the labels of a Universal Kuma.
                is_complete && format == "universal",
                "{export}\n{report}"
            );
            let mut imported = report.lines().filter(|row| row.starts_with("imported"));
            assert!(!imported.any(|row| row.contains("deny-admin")), "{report}");
        }
    }
}

/// Waits until both Kuma zones get their configuration from the global control plane that `apply`
/// writes to.
async fn wait_for_sync(site: &KumaSite, apply: &str, marker: &str) {
    let secret = format!("{{type: Secret, mesh: default, name: {marker}, data: YQ==}}");
    site.runner
        .run(&format!("echo '{secret}' | {apply} -f -"))
        .await;
    for port in [6681, 6781] {
        site.until(&format!(
            "curl -sf localhost:{port}/meshes/default/secrets | grep {marker}"
        ))
        .await;
    }
}

/// Stops the proxies and the control plane of a Kuma zone.
async fn stop_zone(site: &mut KumaSite, zone: &str, proxies: &[&str]) {
    for name in proxies {
        site.runner.terminate(&format!("{zone}-{name}.yaml")).await;
    }
    site.runner.terminate(&format!("=kuma-{zone} ")).await;
    let row = format!("torii get zones | grep '^{zone} '");
    site.until(&format!("{row} | grep -i -E 'offline|disconnected'"))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kuma, Envoy, root, nftables, curl, openssl"]
async fn guide_changes_no_answer() {
    KumaSite::run("migration::guide_changes_no_answer", async |site| {
        Box::pin(migrate(site)).await;
    })
    .await;
}

async fn migrate(site: &mut KumaSite) {
    for (name, port) in [("web", 7101), ("admin", 7102), ("orders", 7103)] {
        site.start_app(name, port).await;
    }
    let (global, _) = watch::channel(KUMA_GLOBAL);
    Box::pin(start_kuma(site, &global)).await;
    let (load_balancer, gateway) = watch::channel(OLD_GATEWAY);
    let traffic = send_traffic(gateway);
    let mut guide = Guide::read();

    let zones =
        "--kds-unauthenticated-zone east@10.1.0.0/28 --kds-unauthenticated-zone west@10.2.0.0/28";
    site.start_global(zones).await;
    check_exports(site).await;
    guide.run(site, "--dry-run").await;
    guide.run(site, "torii migrate --from").await;
    guide.run(site, "torii migrate compare").await;
    let user =
        "kumactl generate user-token --name jo --group mesh-system:admin --valid-for 1h > jo.token";
    site.runner
        .run(&format!(
            "{user} && torii get secrets --token-file jo.token"
        ))
        .await;

    global.send_replace(TORII_GLOBAL);
    for zone in ["east", "west"] {
        site.until(&format!(
            "torii global adopt-zone {zone} -o json | grep '\"held\": true'"
        ))
        .await;
    }
    guide.run(site, "adopt-zone").await;
    guide.run(site, "--accept").await;
    wait_for_sync(site, "torii apply", "from-torii").await;
    println!("going back to Kuma's global control plane");
    global.send_replace(KUMA_GLOBAL);
    wait_for_sync(site, "kumactl apply", "from-kuma").await;
    global.send_replace(TORII_GLOBAL);
    wait_for_sync(site, "torii apply", "from-torii-again").await;

    site.start_zone("east-2", "10.1.0.10").await;
    write_proxies(site, "east-2", "10.1.0", 21);
    let import = guide.run(site, "--zone east").await;
    let ingress = guide.run(site, "--proxy-type ingress").await;
    guide.run(site, "east-2-gateway.yaml").await;
    wait_for_answers(site, NEW_GATEWAY).await;
    guide.run(site, "torii migrate verify").await;
    let verify = "torii migrate verify https://10.1.0.20:8443 https://10.1.0.21:8443 \
                  --gateway-ca-file shop-ca.crt --ignore-header strict-transport-security";
    site.runner.run(verify).await;
    load_balancer.send_replace(NEW_GATEWAY);
    stop_zone(site, "east", &["gateway", "web", "ingress"]).await;
    let delete = guide.run(site, "torii delete zone").await;

    let in_west = |block: &str| block.replace("east", "west").replace("10.1.", "10.2.");
    site.start_zone("west-2", "10.2.0.10").await;
    write_proxies(site, "west-2", "10.2.0", 21);
    for block in [import, ingress] {
        site.runner.run_markdown(PAGE, &in_west(&block)).await;
    }
    let orders = "torii dp run --cp-address https://10.2.0.10:5678 --ca-cert-file west-2-ca.crt \
                  --dataplane-file west-2-orders.yaml --dataplane-token-file orders.token";
    site.runner.start(orders).await;
    site.until("torii inspect proxy default/east-2-gateway -o json | grep -q 10.2.0.21")
        .await;
    stop_zone(site, "west", &["orders", "ingress"]).await;
    site.runner.run_markdown(PAGE, &in_west(&delete)).await;
    // The route to `admin` is denied on purpose.
    site.until("test \"$(torii status | grep '^error' | grep -v -c deny-admin)\" = 0")
        .await;
    guide.run(site, "torii status").await;
    site.runner.terminate("=kuma-global ").await;
    wait_for_answers(site, NEW_GATEWAY).await;

    assert!(guide.0.is_empty(), "not run: {:?}", guide.0);
    drop(load_balancer);
    let (sent, wrong) = traffic.await.unwrap();
    assert!(sent > 0 && wrong.is_empty(), "of {sent}: {wrong:#?}");
}
