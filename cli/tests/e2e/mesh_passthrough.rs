//! A MeshPassthrough restricts an application behind the transparent proxy, and a security rule
//! that cannot be enforced fails `--wait`.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex};

use torii_local::{LocalDeployment, wait_until};

use crate::transparent_proxy::{curl_with, rerun_in_namespace, run_command, start_proxy};
use crate::{DEADLINE, binary, with_envoy};

/// The servers' addresses are local, but the application's route to them leads out of the
/// namespace, so that its connections are redirected.
const NETWORK_SETUP: &str = "
for host in 1 2; do ip address add 192.0.2.$host/32 dev lo; done
ip route add default via 10.77.0.2 table 100
ip rule add priority 10 uidrange 65534-65534 to 192.0.2.0/24 table 100
ip rule add priority 20 table local
ip rule delete priority 0
$TORII install transparent-proxy --user daemon --redirect-inbound=false";
const CLIENT: &str =
    "{type: Dataplane, mesh: default, name: client, networking: {address: 10.77.0.1,
  inbound: [{port: 9000, tags: {kuma.io/service: client}}],
  transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}}}";
const PASSTHROUGH: &str =
    "{type: MeshPassthrough, mesh: default, name: outside, spec: {default: {appendMatch: [
  {type: Domain, value: allowed.example, protocol: http, port: 8001},
  {type: Domain, value: '*.allowed.example', protocol: tls, port: 8002},
  {type: IP, value: 192.0.2.1, protocol: mysql, port: 8003}]}}}";
const DENY: &str = "{type: MeshTrafficPermission, mesh: default, name: deny, spec: {
  from: [{targetRef: {kind: Mesh}, default: {action: Deny}}]}}";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn only_listed_destinations_are_reachable() {
    const TEST_NAME: &str = "mesh_passthrough::only_listed_destinations_are_reachable";
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(IN_NAMESPACE_ENV).is_some() {
        run_in_namespace().await;
        return;
    }
    rerun_in_namespace(TEST_NAME, IN_NAMESPACE_ENV, &torii_testing::envoy());
}

/// Starts a server that appends the first bytes of each client to `received`, and then responds.
fn start_server(port: u16, received: &Arc<Mutex<String>>) {
    let listener = TcpListener::bind(("0.0.0.0", port)).unwrap();
    let received = received.clone();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut bytes = [0; 8192];
            let length = stream.read(&mut bytes).unwrap_or_default();
            *received.lock().unwrap() += &String::from_utf8_lossy(&bytes[..length]);
            let _ = stream
                .write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
        }
    });
}

/// Sends a request for `url` to the server at `ip`.
fn send(url: &str, ip: &str) -> String {
    curl_with(&["--connect-to", &format!("::{ip}:"), url])
}

/// The test body. Runs inside the network namespace.
async fn run_in_namespace() {
    let options = with_envoy().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options.without_gateways())
        .await
        .unwrap();
    deployment.apply(PASSTHROUGH).await.unwrap();
    let mut setup = Command::new("sh");
    setup.args(["-ec", NETWORK_SETUP]).env("TORII", binary());
    run_command(setup).unwrap();
    let received = Arc::default();
    for port in 8001..=8004 {
        start_server(port, &received);
    }
    let dir = tempfile::tempdir().unwrap();
    let proxy = start_proxy(&deployment, dir.path(), CLIENT).await;

    wait_until("the proxy rejects another host", DEADLINE, || async {
        let response = send("http://other.example:8001/", "192.0.2.1");
        let is_rejected = response.contains("MeshPassthrough");
        is_rejected.then_some(()).ok_or(response)
    })
    .await
    .unwrap();
    send("https://denied.example:8002/", "192.0.2.1");
    send("http://denied.example:8003/", "192.0.2.2");
    send("http://denied.example:8004/", "192.0.2.1");
    for (scheme, host, port) in [
        ("http", "allowed.example", 8001),
        ("https", "api.allowed.example", 8002),
        ("http", "database.example", 8003),
    ] {
        wait_until(host, DEADLINE, || async {
            let response = send(&format!("{scheme}://{host}:{port}/"), "192.0.2.1");
            let has_arrived = received.lock().unwrap().contains(host);
            has_arrived.then_some(()).ok_or(response)
        })
        .await
        .unwrap();
    }
    assert!(!received.lock().unwrap().contains("denied.example"));

    // The mesh has no mTLS.
    let error = deployment.apply_and_wait(DENY).await.unwrap_err();
    assert!(error.to_string().contains("has no mTLS"), "{error}");
    drop(proxy);
    deployment.stop().await;
}
