//! Reloads, signals and readiness notification of `torii dp run`.

use std::fs;

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UnixDatagram};
use torii_local::{LocalDeployment, route_with_header, wait_until};
use torii_testing::Client;

use super::{start, wait_for_log, wait_for_output};
use crate::wait_status::expect_exit_code;
use crate::{DEADLINE, wait_for_change_header};

/// Sends requests on new connections until `is_done`, and returns how many succeeded.
async fn send_requests(address: SocketAddr, path: &str, is_done: &AtomicBool) -> usize {
    let mut count = 0;
    while !is_done.load(Ordering::Relaxed) {
        let request = async {
            Client::connect(address)
                .await?
                .get("foo.example.com", path)
                .await
        };
        let response = request.await.unwrap();
        assert_eq!(response.status, 200, "{address}: {}", response.body);
        count += 1;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    count
}

fn send_signal(name: &str, pid: &str) {
    assert!(
        Command::new("kill")
            .args(["-s", name, pid])
            .status()
            .unwrap()
            .success()
    );
}

async fn expect_notification(socket: &UnixDatagram, expected: &str) {
    let mut message = [0; 256];
    let received = tokio::time::timeout(DEADLINE, socket.recv(&mut message)).await;
    let message = String::from_utf8_lossy(&message[..received.unwrap().unwrap()]);
    assert!(message.starts_with(expected), "{message}");
}

/// Renames the access log, and checks that SIGUSR1 makes Envoy create it again.
async fn rotate_log(deployment: &LocalDeployment, pid: &str) {
    let file = deployment.layout().file("access.log");
    let policy = format!(
        "{{type: MeshAccessLog, mesh: default, name: file, spec: {{targetRef: {{kind: MeshGateway, name: edge.kuma-demo}}, \
         to: [{{targetRef: {{kind: Mesh}}, default: {{backends: [{{type: File, file: {{path: {file:?}}}}}]}}}}]}}}}"
    );
    deployment.apply_and_wait(&policy).await.unwrap();
    fs::rename(&file, file.with_extension("1")).unwrap();
    send_signal("USR1", pid);
    wait_until("the new file has a request", DEADLINE, || async {
        deployment.request("east", "/rotated").await?;
        let log = fs::read_to_string(&file).map_err(|error| error.to_string())?;
        log.contains("/rotated").then_some(()).ok_or(log)
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn reload_refuses_no_connection_and_failed_one_changes_nothing() {
    let deployment = start().await;
    let gateway = deployment.gateway("east").unwrap();
    let layout = deployment.layout();
    let readiness = SocketAddr::from((layout.zone_address(0), 9902));
    let notify_path = layout.file("notify");
    let systemd = UnixDatagram::bind(&notify_path).unwrap();
    gateway.set_flag("--readiness-address", &readiness.to_string());
    gateway.set_variable("NOTIFY_SOCKET", notify_path.to_str());
    gateway.restart().await.unwrap();
    expect_notification(&systemd, "READY=1").await;
    expect_notification(&systemd, "STATUS=serving the zone's configuration").await;
    let pid = gateway.id().await.unwrap().to_string();
    let reload = async || deployment.torii(&["dp", "reload", "--pid", &pid], "").await;

    let is_done = AtomicBool::new(false);
    let reloads = async {
        reload().await.unwrap();
        expect_notification(&systemd, "STATUS=serving the zone's configuration").await;
        let dataplane = layout.file("gateway-east.yaml");
        let valid = fs::read(&dataplane).unwrap();
        fs::write(&dataplane, "type: Dataplane").unwrap();
        let error = expect_exit_code(1, reload().await);
        assert!(
            error.contains("gateway-east.yaml") && error.contains("unchanged"),
            "{error}"
        );
        fs::write(&dataplane, valid).unwrap();
        deployment
            .apply_and_wait(&route_with_header("x-change", "one"))
            .await
            .unwrap();

        let zone = &deployment.zone("east").unwrap().control_plane;
        zone.kill9().await;
        send_signal("HUP", &pid);
        wait_for_log(&deployment, "gateway-east", "reloaded; ", 1).await;
        expect_notification(&systemd, "STATUS=serving the configuration saved at").await;
        zone.start().await.unwrap();
        deployment
            .apply(&route_with_header("x-change", "two"))
            .await
            .unwrap();
        wait_for_change_header(&deployment, "the new Envoy follows the zone", "two").await;
        is_done.store(true, Ordering::Relaxed);
    };
    let (requests, checks, ()) = tokio::join!(
        send_requests((layout.zone_address(0), 8080).into(), "/", &is_done),
        send_requests(readiness, "/ready", &is_done),
        Box::pin(reloads),
    );
    assert!(requests > 0 && checks > 0);
    wait_for_output(&deployment, &["status", "--check"], "gateway-east").await;
    rotate_log(&deployment, &pid).await;

    // The last worker tells the zone that it stops, as the first one would.
    gateway.stop().await;
    wait_for_output(&deployment, &["status"], "Envoy was stopped").await;
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn open_request_outlives_reload_until_configuration_changes() {
    let deployment = start().await;
    let gateway = deployment.gateway("east").unwrap();
    gateway.set_flag("--drain-time", "0s");
    gateway.restart().await.unwrap();
    let backend = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = backend.local_addr().unwrap().port();
    let apply = async |value| {
        let host = format!("group: torii.io, kind: Host, name: 127.0.0.1, port: {port}");
        let route =
            route_with_header("x-change", value).replace("name: demo-app, port: 5000", &host);
        deployment.apply_and_wait(&route).await.unwrap();
    };
    apply("one").await;
    let address = SocketAddr::from((deployment.layout().zone_address(0), 8080));
    let mut open = Vec::new();
    for _ in 0..2 {
        let mut client = TcpStream::connect(address).await.unwrap();
        let request = b"POST / HTTP/1.1\r\nhost: foo.example.com\r\ncontent-length: 0\r\n\r\n";
        client.write_all(request).await.unwrap();
        open.push((client, backend.accept().await.unwrap().0));
    }

    let pid = gateway.id().await.unwrap().to_string();
    for _ in 0..2 {
        let reload = ["dp", "reload", "--pid", &pid];
        // The agent refuses until it has noticed that Envoy is ready.
        wait_until("the gateway reloads", DEADLINE, || async {
            deployment
                .torii(&reload, "")
                .await
                .map_err(|error| error.to_string())
        })
        .await
        .unwrap();
    }
    let mut response = String::new();
    let (client, server) = &mut open[0];
    let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
    server.write_all(answer).await.unwrap();
    client.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");

    apply("two").await;
    let interrupted = "interrupting in-flight requests";
    wait_for_log(&deployment, "gateway-east", interrupted, 0).await;
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn envoy_that_rejects_clusters_does_not_take_over() {
    let deployment = start().await;
    let gateway = deployment.gateway("east").unwrap();
    let layout = deployment.layout();
    let wrapper = layout.file("envoy");
    let install = |arguments: &str| {
        let envoy = torii_testing::envoy();
        let staged = wrapper.with_extension("new");
        fs::write(
            &staged,
            format!("#!/bin/sh\nexec {envoy:?} \"$@\" {arguments}\n"),
        )
        .unwrap();
        fs::set_permissions(&staged, fs::Permissions::from_mode(0o755)).unwrap();
        fs::rename(staged, &wrapper).unwrap();
    };
    install("");
    gateway.set_flag("--envoy", wrapper.to_str().unwrap());
    let notify_path = layout.file("notify");
    let systemd = UnixDatagram::bind(&notify_path).unwrap();
    gateway.set_variable("NOTIFY_SOCKET", notify_path.to_str());
    gateway.restart().await.unwrap();
    // Envoy can serve before the agent has seen that, and accepts a reload.
    expect_notification(&systemd, "READY=1").await;
    drop(systemd);
    let route = route_with_header("x-change", "one");
    deployment.apply_and_wait(&route).await.unwrap();
    let pid = gateway.id().await.unwrap().to_string();

    install("--disable-extensions envoy.clusters/envoy.cluster.eds");
    let reload = deployment.torii(&["dp", "reload", "--pid", &pid], "").await;
    let error = expect_exit_code(1, reload);
    assert!(error.contains("the new Envoy rejected"), "{error}");
    wait_for_change_header(&deployment, "the old Envoy serves", "one").await;

    // The failed Envoy has not replaced the saved configuration.
    deployment.zone("east").unwrap().control_plane.kill9().await;
    gateway.kill9().await;
    install("");
    gateway.start().await.unwrap();
    wait_for_change_header(&deployment, "the gateway starts from disk", "one").await;
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn control_planes_outlive_reload_signals() {
    let options = crate::without_envoy().nodes(1).zones(&["east"]);
    let deployment = LocalDeployment::start(options).await.unwrap();
    let zone = &deployment.zone("east").unwrap().control_plane;
    for (server, log) in [(deployment.global(0).unwrap(), "global-1"), (zone, "east")] {
        for (count, name) in ["HUP", "USR1"].into_iter().enumerate() {
            send_signal(name, &server.id().await.unwrap().to_string());
            wait_for_log(&deployment, log, "ignoring the signal", count).await;
        }
    }
    deployment.stop().await;
}
