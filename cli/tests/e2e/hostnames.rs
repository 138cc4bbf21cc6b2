//! Mesh hostnames, used by an application whose connections are redirected to its sidecar.
//!
//! The nftables rules are installed in a dedicated network namespace, which requires root.

use std::net::Ipv4Addr;
use std::process::Stdio;

use serde_json::Value;
use tokio::net::{TcpListener, UdpSocket};
use tokio::process::{Child, Command};
use torii_local::{HttpProbe, LocalDeployment, ProbeResponse, wait_until};

use crate::{DEADLINE, binary, with_mesh_gateway};

const ZONE: &str = "east";
/// Adds a default route, without which connections fail before nftables sees them, and redirects
/// VIPs to the sidecar. The sidecar connects only to real addresses, so it needs no exclusion.
const NETWORK_SETUP: &str = "set -e
ip link set lo up
ip link add out type veth peer name far
ip address add 10.77.0.1/24 dev out
ip link set out up
ip link set far up
ip route add default via 10.77.0.2
nft 'table inet test { chain out { type nat hook output priority -105; ip daddr 240.0.0.0/4 meta l4proto tcp redirect to :15001; }; }'
";

/// A second mesh with a cross-mesh gateway in front of the demo application. One listener has a
/// hostname, and the other does not.
pub(crate) const OTHER_MESH: &str = "type: Mesh
name: other
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: ExternalService
mesh: other
name: app
tags: {kuma.io/service: app, kuma.io/protocol: http}
networking: {address: 'APP:5000'}
---
type: MeshGateway
mesh: other
name: xgw
selectors: [{match: {kuma.io/service: xgw}}]
conf:
  listeners:
  - {port: 8090, protocol: HTTP, crossMesh: true, hostname: default.mesh, tags: {port: one}}
  - {port: 8091, protocol: HTTP, crossMesh: true, tags: {port: two}}
---
type: MeshGatewayRoute
mesh: other
name: xgw
selectors: [{match: {kuma.io/service: xgw}}]
conf:
  http:
    rules:
    - matches: [{path: {match: PREFIX, value: /}}]
      filters: [{responseHeader: {set: [{name: x-by, value: xgw}]}}]
      backends: [{destination: {kuma.io/service: app}}]
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables"]
async fn applications_reach_services_by_hostname() {
    const TEST_NAME: &str = "hostnames::applications_reach_services_by_hostname";
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(IN_NAMESPACE_ENV).is_some() {
        run_in_namespace().await;
        return;
    }
    let script = format!("{NETWORK_SETUP}exec \"$0\" {TEST_NAME} --exact --ignored --nocapture");
    let mut command = Command::new("unshare");
    command.args(["--net", "sh", "-c", &script]);
    command.arg(std::env::current_exe().unwrap());
    let output = command.env(IN_NAMESPACE_ENV, "1").output().await.unwrap();
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    assert!(
        output.status.success() && text.contains("1 passed"),
        "{text}"
    );
}

/// Starts an additional proxy in the deployment.
async fn start_proxy(deployment: &LocalDeployment, name: &str, document: &str) -> Child {
    let file = deployment.layout().file(name);
    let token = deployment.layout().file(&format!("{name}.token"));
    std::fs::write(&file, document).unwrap();
    let [file, token_file] = [&file, &token].map(|path| path.display().to_string());
    let arguments = ["generate", "dataplane-token", "--dataplane-file", &file];
    std::fs::write(&token, deployment.torii(&arguments, "").await.unwrap()).unwrap();
    let log = std::fs::File::create(deployment.layout().log(name)).unwrap();
    let zone = deployment.layout().zone_address(0);
    let mut command = Command::new(binary());
    command
        .args(["dp", "run", "--cp-address", &format!("https://{zone}:5678")])
        .args([
            "--dataplane-token-file",
            &token_file,
            "--dataplane-file",
            &file,
        ])
        // Do not forward queries for unknown `.mesh` hostnames to upstream resolvers.
        .args(["--dns-authoritative-suffix", "mesh"])
        .arg("--ca-cert-file")
        .arg(deployment.layout().zone_ca(ZONE))
        .arg("--work-dir")
        .arg(deployment.layout().data_dir(name))
        .stdout(Stdio::from(log.try_clone().unwrap()))
        .stderr(Stdio::from(log))
        .kill_on_drop(true);
    command.spawn().unwrap()
}

/// Returns the VIP of `name` according to `zone`, or to the global control plane if `zone` is
/// `None`.
async fn lookup_vip(
    deployment: &LocalDeployment,
    zone: Option<&str>,
    name: &str,
) -> Result<Ipv4Addr, String> {
    let arguments = ["get", "hostnames", name, "-o", "json"];
    let output = match zone {
        Some(zone) => deployment.torii_in(zone, &arguments, "").await,
        None => deployment.torii(&arguments, "").await,
    };
    let output: Value = serde_json::from_str(&output.map_err(|error| error.to_string())?).unwrap();
    let address = output["names"][0]["addresses"][0]
        .as_str()
        .ok_or_else(|| format!("no VIP in {output}"))?;
    Ok(address.parse().unwrap())
}

/// Sends a request to the VIP of `name`, as an application would after a DNS lookup.
async fn request_by_hostname(
    deployment: &LocalDeployment,
    name: &str,
    port: u16,
) -> Result<ProbeResponse, String> {
    let address = lookup_vip(deployment, Some(ZONE), name).await?;
    let host = format!("{name}:{port}");
    // Use a new connection each time, because an existing one may still go to the previous
    // destination.
    let response = HttpProbe::new()
        .get(&format!("http://{address}:{port}/"), Some(&host))
        .await?;
    (response.status == 200)
        .then_some(response.clone())
        .ok_or(response.body)
}

async fn wait_until_reachable(
    deployment: &LocalDeployment,
    name: &str,
    port: u16,
) -> ProbeResponse {
    let description = format!("{name}:{port} is reachable");
    let reached = wait_until(&description, DEADLINE, || {
        request_by_hostname(deployment, name, port)
    })
    .await;
    reached.unwrap()
}

/// Resolves `name` through the sidecar's DNS proxy.
async fn resolve(name: &str) -> Result<Ipv4Addr, String> {
    let mut query = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        query.push(u8::try_from(label.len()).unwrap());
        query.extend(label.bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.send_to(&query, "127.0.0.1:15053").await.unwrap();
    let mut response = [0; 512];
    let length = socket.recv(&mut response).await.unwrap();
    // Expect one answer record, whose last four bytes are the address.
    let address = response[..length]
        .last_chunk::<4>()
        .copied()
        .filter(|_| response[6..8] == [0, 1]);
    address
        .map(Ipv4Addr::from)
        .ok_or_else(|| "the response has no address".to_owned())
}

/// Uses a service whose cluster takes over a second to warm, because its endpoint does not respond
/// to the first health check.
async fn check_hostname_resolves_only_after_listener_is_ready(
    deployment: &LocalDeployment,
    zone: Ipv4Addr,
) {
    let check = "{type: HealthCheck, mesh: default, name: mute, sources: [{match: {kuma.io/service: '*'}}], \
                 destinations: [{match: {kuma.io/service: mute}}], conf: {interval: 10s, timeout: 1500ms, unhealthyThreshold: 1, \
                 healthyThreshold: 1, failTrafficOnPanic: true, http: {path: /}}}";
    deployment.apply_and_wait(check).await.unwrap();
    let instance = TcpListener::bind((zone, 0)).await.unwrap();
    let port = instance.local_addr().unwrap().port();
    let dataplane = format!(
        "{{type: Dataplane, mesh: default, name: mute, networking: {{address: {zone}, \
         inbound: [{{port: {port}, tags: {{kuma.io/service: mute, kuma.io/protocol: http}}}}]}}}}"
    );
    let client = deployment.zone_client(ZONE).unwrap();
    client.apply(dataplane, |n, _| n.to_string()).await.unwrap();
    let vip = wait_until("mute.mesh resolves", DEADLINE, || resolve("mute.mesh")).await;
    let url = format!("http://{}/", vip.unwrap());
    let response = HttpProbe::new().get(&url, None).await;
    assert_eq!(response.map(|response| response.status.as_u16()), Ok(503));
}

async fn run_in_namespace() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&[ZONE, "west"]))
        .await
        .unwrap();
    let zone = deployment.layout().zone_address(0);
    let client = format!(
        "type: Dataplane\nmesh: default\nname: client\nnetworking:\n  address: {zone}\n  \
         gateway: {{type: DELEGATED, tags: {{kuma.io/service: client}}}}\n  \
         transparentProxying: {{redirectPortInbound: 15006, redirectPortOutbound: 15001}}\n"
    );
    let _client = start_proxy(&deployment, "client", &client).await;

    // Both hostnames of a service work, and its VIP is the same in all zones.
    let service = "demo-app_kuma-demo_svc_5000.mesh";
    wait_until_reachable(&deployment, service, 80).await;
    wait_until_reachable(&deployment, "demo-app.kuma-demo.svc.5000.mesh", 80).await;
    let vip = lookup_vip(&deployment, None, service).await.unwrap();
    assert_eq!(vip.octets()[0], 240);
    for zone in [ZONE, "west"] {
        let has_same_vip = async || {
            lookup_vip(&deployment, Some(zone), service)
                .await
                .and_then(|zone_vip| {
                    (zone_vip == vip)
                        .then_some(())
                        .ok_or_else(|| format!("{zone_vip} in {zone}"))
                })
        };
        wait_until("the zone has the same VIP", DEADLINE, has_same_vip)
            .await
            .unwrap();
    }

    // A VirtualOutbound hostname works, and `torii explain` shows the request path.
    let outbound = "{type: VirtualOutbound, mesh: default, name: own, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: \
                    '{{.name}}.virtual', port: '81', parameters: [{name: name, tagKey: kuma.io/service}]}}";
    deployment.apply(outbound).await.unwrap();
    wait_until_reachable(&deployment, "demo-app_kuma-demo_svc_5000.virtual", 81).await;
    let url = format!("http://{service}/");
    let explain = ["explain", &url, "--from", "client"];
    let explanation = deployment.torii_in(ZONE, &explain, "").await.unwrap();
    assert!(
        explanation.contains(&format!("{vip}:80")) && explanation.contains("sent"),
        "{explanation}"
    );

    // Connections to an unknown port or an unallocated VIP must fail without timing out. Retry,
    // because a stalled host can delay one attempt.
    for unroutable in [format!("http://{vip}:81/"), "http://240.9.9.9/".to_owned()] {
        let fails_fast = async || match HttpProbe::new().get(&unroutable, None).await {
            Ok(response) => Err(format!(
                "unexpected response with status {}",
                response.status
            )),
            Err(error) if error.contains("no response within") => Err(error),
            Err(_) => Ok(()),
        };
        let description = format!("a request to {unroutable} fails immediately");
        wait_until(&description, DEADLINE, fails_fast)
            .await
            .unwrap();
    }

    check_hostname_resolves_only_after_listener_is_ready(&deployment, zone).await;

    // A cross-mesh gateway is reachable by its configured hostname and by its generated one.
    let mtls = "type: Mesh\nname: default\nmtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}\n";
    let other = OTHER_MESH.replace("APP", &zone.to_string());
    deployment
        .apply(&format!("{mtls}---\n{other}"))
        .await
        .unwrap();
    let gateway = format!(
        "type: Dataplane\nmesh: other\nname: xgw\nnetworking: {{address: {zone}, gateway: {{type: BUILTIN, tags: \
         {{kuma.io/service: xgw}}}}}}\n"
    );
    let has_mesh = async || {
        let meshes = deployment
            .torii_in(ZONE, &["get", "mesh", "other"], "")
            .await;
        meshes.map_err(|error| error.to_string())
    };
    wait_until("the zone has the mesh", DEADLINE, has_mesh)
        .await
        .unwrap();
    let _gateway = start_proxy(&deployment, "xgw", &gateway).await;
    for (name, port) in [("default.mesh", 8090), ("internal.xgw.other.mesh", 8091)] {
        let response = wait_until_reachable(&deployment, name, port).await;
        assert_eq!(response.header("x-by"), "xgw", "{name}");
    }
    deployment.stop().await;
}
