//! Endpoint health: `status`, `explain` and `--wait` report an unreachable endpoint until it
//! recovers.

use std::net::Ipv4Addr;
use std::process::Stdio;

use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use torii_local::kuma::{gateway, route_with_header};
use torii_local::{LocalDeployment, wait_until};

use crate::wait_status::expect_exit_code;
use crate::{DEADLINE, with_mesh_gateway};
use torii_system_tests::support::binary;

/// Port of the second application instance.
const SECOND_PORT: u16 = 5001;

/// Starts a second instance of the demo application, which runs until the child is dropped.
async fn start_second_instance(deployment: &LocalDeployment) -> Child {
    let address = deployment.layout().zone_address(0);
    let dataplane = format!(
        "type: Dataplane\nmesh: default\nname: app-two\nnetworking:\n  address: {address}\n  inbound:\n  - port: {SECOND_PORT}\n    \
         tags: {{kuma.io/service: demo-app_kuma-demo_svc_5000, kuma.io/protocol: http}}\n"
    );
    let server = Command::new(binary())
        .args(["demo-app", "--message", "two", "--address"])
        .arg(format!("{address}:{SECOND_PORT}"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    crate::wait_for_port((address, SECOND_PORT).into()).await;
    deployment
        .torii_in("east", &["apply", "-f", "-"], &dataplane)
        .await
        .unwrap();
    server
}

/// Sends requests to the gateway in zone `east` until the output of `command` contains `expected`,
/// and returns that output.
pub(crate) async fn wait_for_output(
    deployment: &LocalDeployment,
    zone: Option<&str>,
    command: &[&str],
    expected: &str,
) -> String {
    wait_until(expected, DEADLINE, || async {
        for _ in 0..6 {
            // The request may fail if it is routed to the unreachable endpoint.
            let _ = deployment.request("east", "/").await;
        }
        let output = match zone {
            Some(zone) => deployment.torii_in(zone, command, "").await,
            None => deployment.torii(command, "").await,
        };
        let output = output.map_err(|error| error.to_string())?;
        if output.contains(expected) {
            Ok(output)
        } else {
            Err(output)
        }
    })
    .await
    .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn killed_endpoint_is_reported_until_it_recovers() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let _second = start_second_instance(&deployment).await;
    let explain = ["explain", "http://foo.example.com:8080/"];
    let explanation = wait_for_output(
        &deployment,
        Some("east"),
        &explain,
        " reachable; last report",
    )
    .await;
    assert!(
        explanation.contains("2 endpoints registered"),
        "{explanation}"
    );

    let app = deployment.zone("east").unwrap().app.as_ref().unwrap();
    app.kill9().await;
    let status = wait_for_output(&deployment, None, &["status"], "is unreachable").await;
    let line = status.lines().find(|line| line.contains("is unreachable"));
    let line = line.unwrap();
    for fragment in [
        "warning: zone east, default/gateway-east: Dataplane default/app-east: ",
        ":5000 of service demo-app_kuma-demo_svc_5000 ",
        "(1 of 2 endpoints): check that the application is running",
    ] {
        assert!(line.contains(fragment), "{fragment}: {line}");
    }
    wait_for_output(&deployment, Some("east"), &explain, "unreachable since").await;
    // The other instance answers every request.
    deployment.torii(&["status", "--check"], "").await.unwrap();

    app.start().await.unwrap();
    wait_until("the endpoint recovers", DEADLINE, || async {
        let status = wait_for_output(&deployment, None, &["status"], "gateway-east").await;
        (!status.contains("is unreachable"))
            .then_some(())
            .ok_or(status)
    })
    .await
    .unwrap();
    deployment.stop().await;
}

/// Service name, gateway port and backend port. Client connections reveal that the first service is
/// down. The second has an active health check.
const TCP_SERVICES: [(&str, u16, u16); 2] = [("redis", 8081, 6379), ("cache", 8082, 6380)];

/// Returns the gateway, TCP routes and health check for [`TCP_SERVICES`].
fn tcp_resources() -> String {
    let mut documents = gateway();
    for (_, port, _) in TCP_SERVICES {
        documents.push_str(&format!(
            "    - port: {port}\n      protocol: TCP\n      tags: {{port: tcp-{port}}}\n"
        ));
    }
    for (service, port, _) in TCP_SERVICES {
        documents.push_str(&format!(
            "---\ntype: MeshGatewayRoute\nmesh: default\nname: {service}\nselectors:\n- match: {{kuma.io/service: edge-gateway, \
             port: tcp-{port}}}\nconf:\n  tcp:\n    rules:\n    - backends:\n      - destination: {{kuma.io/service: {service}}}\n"
        ));
    }
    documents.push_str(
        "---\ntype: HealthCheck\nmesh: default\nname: cache\nsources:\n- match: {kuma.io/service: '*'}\ndestinations:\n\
         - match: {kuma.io/service: cache}\nconf: {interval: 1s, timeout: 1s, unhealthyThreshold: 1, healthyThreshold: 1, tcp: {}}\n",
    );
    documents
}

fn tcp_dataplanes(address: Ipv4Addr) -> String {
    let dataplanes = TCP_SERVICES.map(|(service, _, port)| {
        format!(
            "type: Dataplane\nmesh: default\nname: {service}\nnetworking:\n  address: {address}\n  inbound:\n  - port: {port}\n    \
             tags: {{kuma.io/service: {service}, kuma.io/protocol: tcp}}\n"
        )
    });
    dataplanes.join("---\n")
}

/// Connects to the first TCP service until the output of `command` on the global control plane
/// matches, and returns that output.
async fn wait_for_status(
    deployment: &LocalDeployment,
    command: &[&str],
    matches: impl Fn(&str) -> bool,
) -> String {
    let address = deployment.layout().zone_address(0);
    wait_until(
        "status reports the expected endpoint health",
        DEADLINE,
        || async {
            for _ in 0..3 {
                let mut client = TcpStream::connect((address, TCP_SERVICES[0].1))
                    .await
                    .map_err(|error| error.to_string())?;
                // Wait for the gateway or the server to close the connection.
                let _ = client.read(&mut [0; 16]).await;
            }
            let output = deployment
                .torii(command, "")
                .await
                .map_err(|error| error.to_string())?;
            if matches(&output) {
                Ok(output)
            } else {
                Err(output)
            }
        },
    )
    .await
    .unwrap()
}

/// Envoy's load reports include neither failed TCP connections nor endpoints excluded by health
/// checks.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn unreachable_tcp_endpoints_and_failed_health_checks_are_reported() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = deployment.layout().zone_address(0);
    deployment
        .torii_in("east", &["apply", "-f", "-"], &tcp_dataplanes(address))
        .await
        .unwrap();
    deployment.apply_and_wait(&tcp_resources()).await.unwrap();
    let unhealthy = [
        format!("{address}:6379 of service redis is unreachable since"),
        format!("{address}:6380 of service cache is failing health checks since"),
    ];
    let reports_both = |output: &str| unhealthy.iter().all(|expected| output.contains(expected));
    let output = wait_for_status(&deployment, &["status"], reports_both).await;
    assert!(output.contains("(its only endpoint)"), "{output}");
    let other_route = route_with_header("x-change", "with unhealthy endpoints");
    deployment.apply_and_wait(&other_route).await.unwrap();
    let waited = deployment
        .torii(&["apply", "-f", "-", "--wait=2s"], &tcp_resources())
        .await;
    let stderr = expect_exit_code(3, waited);
    for (service, ..) in TCP_SERVICES {
        let expected = format!(
            "MeshGatewayRoute default/{service}: conf.tcp.rules[0].backends[0]: all endpoints"
        );
        assert!(stderr.contains(&expected), "{stderr}");
    }

    let servers = TCP_SERVICES.map(|(_, _, port)| {
        tokio::spawn(async move {
            let listener = TcpListener::bind((address, port)).await.unwrap();
            while listener.accept().await.is_ok() {}
        })
    });
    wait_for_status(&deployment, &["status", "--check"], |_| true).await;
    for server in servers {
        server.abort();
    }
    deployment.stop().await;
}

/// Envoy discards what a new cluster counted before its first load report, including the successful
/// connection.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn late_starting_endpoint_is_healthy_after_successful_connection() {
    let options = with_mesh_gateway();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = deployment.layout().zone_address(0);
    deployment
        .torii_in("east", &["apply", "-f", "-"], &tcp_dataplanes(address))
        .await
        .unwrap();
    deployment.apply_and_wait(&tcp_resources()).await.unwrap();
    let [(_, gateway_port, backend_port), _] = TCP_SERVICES;
    for _ in 0..3 {
        let mut client = TcpStream::connect((address, gateway_port)).await.unwrap();
        let _ = client.read(&mut [0; 16]).await;
    }
    let server = TcpListener::bind((address, backend_port)).await.unwrap();
    let _client = TcpStream::connect((address, gateway_port)).await.unwrap();
    let accepted = tokio::time::timeout(DEADLINE, server.accept()).await;
    let _accepted = accepted.unwrap().unwrap();
    // No further connections are made. Once the other service is reported, a load report has been
    // processed.
    wait_until("a load report is processed", DEADLINE, || async {
        let output = deployment
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        let is_expected =
            output.contains("is failing health checks") && !output.contains("is unreachable");
        if is_expected { Ok(()) } else { Err(output) }
    })
    .await
    .unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn unresolvable_backend_is_error_without_traffic_until_it_is_corrected() {
    let deployment = LocalDeployment::start(with_mesh_gateway().nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let route =
        route_with_header("x-change", "external").replace("demo-app_kuma-demo_svc_5000", "partner");
    let resources = |host: &str| {
        format!(
            "type: ExternalService\nmesh: default\nname: partner\ntags: {{kuma.io/service: partner, kuma.io/protocol: http}}\n\
             networking: {{address: '{host}:3000'}}\n---\n{route}"
        )
    };
    let waited = deployment
        .torii(
            &["apply", "-f", "-", "--wait=12s"],
            &resources("app.invalid"),
        )
        .await;
    let stderr = expect_exit_code(3, waited);
    assert!(
        stderr.contains("app.invalid does not resolve on default/gateway-east"),
        "{stderr}"
    );
    let explain = ["explain", "http://foo.example.com:8080/"];
    expect_exit_code(3, deployment.torii_in("east", &explain, "").await);
    expect_exit_code(3, deployment.torii(&["status", "--check"], "").await);

    deployment
        .apply_and_wait(&resources("localhost"))
        .await
        .unwrap();
    deployment.torii(&["status", "--check"], "").await.unwrap();
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn dead_external_name_service_and_host_are_reported() {
    let options = with_mesh_gateway().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let address = deployment.layout().zone_address(0);
    let dataplane = format!(
        "{{type: Dataplane, mesh: default, name: edge, networking: {{address: {address},
          gateway: {{type: BUILTIN, tags: {{torii.io/gateway: shop/edge, kuma.io/service: edge_shop_gateway}}}}}}}}"
    );
    let _proxy = deployment.proxy("east", "edge", &dataplane).await.unwrap();
    let resources = "\
{type: BackendService, name: partner.shop, spec: {externalName: localhost}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, spec: {controllerName: torii.io/gateway-controller},
 metadata: {name: torii, labels: {torii.io/allow-external-name: 'true'}}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: edge, namespace: shop},
 spec: {gatewayClassName: torii, listeners: [{name: http, protocol: HTTP, port: 8090}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: partner, namespace: shop},
 spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: partner, port: 9}, {group: torii.io, kind: Host, name: localhost, port: 7}]}]}}";
    let dry_run = ["apply", "-f", "-", "--dry-run", "-o=json"];
    let preview = deployment.torii_in("east", &dry_run, resources).await;
    assert!(!preview.unwrap().contains("port 9"));
    let applied = deployment.torii_in("east", &dry_run[..3], resources).await;
    applied.unwrap();

    let url = format!("http://{address}:8090/");
    wait_until("status names the Service", DEADLINE, || async {
        deployment.probe().get(&url, None).await?;
        let status = deployment
            .torii(&["status"], "")
            .await
            .map_err(|error| error.to_string())?;
        let is_named = ["partner", "localhost_host_7"].iter().all(|name| {
            let mut lines = status.lines();
            lines.any(|line| line.contains(name) && line.contains("unreachable"))
        });
        if is_named { Ok(()) } else { Err(status) }
    })
    .await
    .unwrap();
    deployment.stop().await;
}
