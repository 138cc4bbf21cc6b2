//! Tests every kind of hostname with every kind of client, on a host with the transparent proxy
//! installed.
//!
//! The destinations are in other zones and in another mesh. Hostnames keep working while the
//! control planes are down.

use std::process::Command;

use tempfile::TempDir;
use torii_local::{LocalDeployment, Server, wait_until};

use crate::reconnect::wait_for_reconnect;
use crate::transparent_proxy::{
    ChildGuard, curl, rerun_in_namespace, run_command, start_fake_resolver, start_proxy,
};
use crate::{DEADLINE, binary, hostnames, with_envoy};

/// Clients run in the first zone. The cross-mesh gateway and the services run in the others.
const ZONES: [&str; 3] = ["east", "west", "north"];
/// A mesh with two VirtualOutbounds for one service: a custom hostname, and the hostname that Kuma
/// generates for a MeshService.
const MESH: &str = "\
type: Mesh
name: default
mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}
---
type: VirtualOutbound
mesh: default
name: own
selectors: [{match: {kuma.io/service: backend}}]
conf: {host: '{{.name}}.virtual', port: '81', parameters: [{name: name, tagKey: kuma.io/service}]}
---
type: VirtualOutbound
mesh: default
name: as-kuma
selectors: [{match: {kuma.io/service: backend}}]
conf: {host: '{{.name}}.svc.mesh.local', port: '10080', parameters: [{name: name, tagKey: kuma.io/service}]}
";
/// A gateway in the other mesh whose hostname conflicts with that of a service.
const CONFLICTING_GATEWAY: &str = "\
type: MeshGateway
mesh: other
name: conflicting
selectors: [{match: {kuma.io/service: conflicting}}]
conf: {listeners: [{port: 80, protocol: HTTP, crossMesh: true, hostname: backend.mesh}]}
";
const SERVICES: &str = "\
type: Dataplane
mesh: default
name: services
networking:
  address: LOCAL_IP
  inbound:
  - {port: 5201, servicePort: 5000, serviceAddress: LOCAL_IP, tags: {kuma.io/service: backend, kuma.io/protocol: http}}
  - {port: 5202, servicePort: 5000, serviceAddress: LOCAL_IP, tags: {kuma.io/service: echo_default_svc_80, kuma.io/protocol: http}}
";
/// Client types: a sidecar, and a delegated gateway, which has no inbounds.
const CLIENTS: [&str; 2] = [
    "inbound: [{port: 5301, tags: {kuma.io/service: client}}]",
    "gateway: {type: DELEGATED, tags: {kuma.io/service: client}}",
];
/// Hostnames in the default mesh, each with the zone that serves it.
const MESH_HOSTNAMES: [(&str, &str); 5] = [
    ("backend.mesh", "north"),
    ("echo.default.svc.80.mesh", "north"),
    ("echo_default_svc_80.mesh", "north"),
    ("backend.virtual:81", "north"),
    ("backend.svc.mesh.local:10080", "north"),
];
const CROSS_MESH_HOSTNAMES: [(&str, &str); 2] = [
    ("default.mesh:8090", "west"),
    ("internal.xgw.other.mesh:8091", "west"),
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl"]
async fn all_client_types_reach_all_hostname_types() {
    const TEST_NAME: &str = "hostname_matrix::all_client_types_reach_all_hostname_types";
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_INSIDE";
    if std::env::var_os(IN_NAMESPACE_ENV).is_some() {
        run_matrix().await;
        return;
    }
    let envoy = torii_testing::envoy();
    rerun_in_namespace(TEST_NAME, IN_NAMESPACE_ENV, &envoy);
}

/// Starts a proxy that stands in for a remote host. Local traffic is not redirected to it.
async fn start_remote_proxy(
    deployment: &LocalDeployment,
    zone: &str,
    name: &str,
    document: &str,
) -> Server {
    let index = deployment.zone(zone).unwrap().index;
    let address = deployment.layout().zone_address(index).to_string();
    let document = document.replace("LOCAL_IP", &address);
    deployment.proxy(zone, name, &document).await.unwrap()
}

/// The test body. Runs inside the network namespace.
async fn run_matrix() {
    start_fake_resolver();
    let options = with_envoy().nodes(1).zones(&ZONES);
    let deployment = LocalDeployment::start(options.without_gateways())
        .await
        .unwrap();
    let west = deployment.layout().zone_address(1).to_string();
    let other = hostnames::OTHER_MESH.replace("APP", &west);
    deployment
        .apply(&format!("{MESH}---\n{other}---\n{CONFLICTING_GATEWAY}"))
        .await
        .unwrap();
    let mut servers = Vec::new();
    for zone in ["west", "north"] {
        let name = format!("to-{zone}");
        let document = format!(
            "type: ZoneIngress\nname: {name}\nnetworking: {{address: LOCAL_IP, port: 10001, advertisedAddress: LOCAL_IP, advertisedPort: 10001}}\n"
        );
        servers.push(start_remote_proxy(&deployment, zone, &name, &document).await);
    }
    servers.push(start_remote_proxy(&deployment, "north", "services", SERVICES).await);
    let gateway = "type: Dataplane\nmesh: other\nname: xgw\nnetworking: {address: LOCAL_IP, gateway: {type: BUILTIN, tags: {kuma.io/service: xgw}}}\n";
    servers.push(start_remote_proxy(&deployment, "west", "xgw", gateway).await);

    let mut install = Command::new(binary());
    install.args(["install", "transparent-proxy", "--user", "daemon"]);
    run_command(install).unwrap();
    let default_hostnames: Vec<_> = MESH_HOSTNAMES
        .iter()
        .chain(&CROSS_MESH_HOSTNAMES)
        .copied()
        .collect();
    check_hostnames(&deployment, "default", CLIENTS[1], &default_hostnames).await;
    let output = deployment
        .torii_in("east", &["get", "hostnames", "backend.mesh"], "")
        .await
        .unwrap();
    let unassigned = output.split("UNASSIGNED").nth(1).unwrap_or_default();
    assert!(unassigned.contains("conflicting"), "{output}");
    let hostnames_in = async |mesh| {
        deployment
            .torii_in("east", &["get", "hostnames", "-m", mesh], "")
            .await
    };
    assert!(
        hostnames_in("default")
            .await
            .unwrap()
            .contains("service backend")
    );
    assert!(
        !hostnames_in("other")
            .await
            .unwrap()
            .contains("service backend")
    );
    let error = hostnames_in("nosuch").await.unwrap_err().to_string();
    assert!(error.contains("`torii get meshes`"), "{error}");
    // The gateway's own mesh also has the cross-mesh hostnames, but not those of the default mesh's
    // services.
    check_hostnames(&deployment, "other", CLIENTS[0], &CROSS_MESH_HOSTNAMES).await;
    let proxy = check_hostnames(&deployment, "default", CLIENTS[0], &default_hostnames).await;
    check_without_control_planes(&deployment, &default_hostnames).await;
    drop(proxy);
    for server in &servers {
        server.kill9().await;
    }
    deployment.stop().await;
}

/// Stops the global control plane, the services' zone and the client's zone, then restarts the
/// last. After each step, every hostname must work on the first attempt.
async fn check_without_control_planes(deployment: &LocalDeployment, names: &[(&str, &str)]) {
    let assert_all_reachable = |when: &str| {
        for (name, zone) in names {
            let response = curl(&format!("http://{name}/"));
            assert_eq!(response.trim(), *zone, "{name} {when}");
        }
    };
    let [east, north] = ["east", "north"].map(|zone| &deployment.zone(zone).unwrap().control_plane);
    for control_plane in [deployment.global(0).unwrap(), north, east] {
        control_plane.stop().await;
        assert_all_reachable(&format!("without {}", control_plane.name()));
    }
    east.start().await.unwrap();
    wait_for_reconnect(deployment, "east", &["default/client"]).await;
    assert_all_reachable("after the zone restarted without the global control plane");
}

/// Starts a sidecar of type `client` and checks the hostnames through it. Returns the sidecar,
/// which runs until dropped, and its directory.
async fn check_hostnames(
    deployment: &LocalDeployment,
    mesh: &str,
    client: &str,
    names: &[(&str, &str)],
) -> (ChildGuard, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let name = if client == CLIENTS[0] {
        "client"
    } else {
        "delegated"
    };
    let document = format!(
        "type: Dataplane\nmesh: {mesh}\nname: {name}\nnetworking:\n  address: LOCAL_IP\n  {client}\n  transparentProxying: \
         {{redirectPortInbound: 15006, redirectPortOutbound: 15001}}\n"
    );
    let proxy = start_proxy(deployment, dir.path(), &document).await;
    for (name, zone) in names {
        let description = format!("{name} is reachable from mesh {mesh} with {client}");
        wait_until(&description, DEADLINE, || async {
            let response = curl(&format!("http://{name}/"));
            (response.trim() == *zone).then_some(()).ok_or(response)
        })
        .await
        .unwrap();
    }
    let unroutable = ["unknown.mesh", "default.mesh:82", "240.9.9.9"];
    let foreign = MESH_HOSTNAMES.map(|(name, _)| name);
    let foreign = foreign.iter().filter(|_| mesh == "other");
    for name in unroutable.iter().chain(foreign) {
        let response = curl(&format!("http://{name}/"));
        let failed_fast = response.contains("curl: (") && !response.contains("timed out");
        assert!(failed_fast, "{name} from mesh {mesh}: {response}");
    }
    (proxy, dir)
}
