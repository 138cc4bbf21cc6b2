//! A backend that takes no connections is named, by everybody who is asked, until it takes some again.

use std::net::Ipv4Addr;
use std::process::Stdio;

use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use torii_local::{Playground, PlaygroundError, gateway, route_with_header, wait_until};

use crate::served::ends_with;
use crate::{DEADLINE, with_envoy};
use torii_system_tests::support::binary;

/// Port of the second instance.
const SECOND: u16 = 5001;

/// A second instance of the demo application, for as long as this is kept.
async fn second(site: &Playground) -> Child {
    let address = site.layout().zone_address(0);
    let dataplane = format!(
        "type: Dataplane\nmesh: default\nname: app-two\nnetworking:\n  address: {address}\n  inbound:\n  - port: {SECOND}\n    \
         tags: {{kuma.io/service: demo-app_kuma-demo_svc_5000, kuma.io/protocol: http}}\n"
    );
    let server = Command::new(binary())
        .args(["demo-app", "--say", "two", "--address"])
        .arg(format!("{address}:{SECOND}"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    site.torii_in("east", &["apply", "-f", "-"], &dataplane)
        .await
        .unwrap();
    server
}

/// Sends requests of visitors in the zone `east` until a command's output has these words, and returns the output.
pub(crate) async fn says(
    site: &Playground,
    zone: Option<&str>,
    command: &[&str],
    words: &str,
) -> String {
    wait_until(words, DEADLINE, || async {
        for _ in 0..6 {
            // A visitor may meet the dead one.
            let _ = site.ask("east", "/").await;
        }
        let said = match zone {
            Some(zone) => site.torii_in(zone, command, "").await,
            None => site.torii(command, "").await,
        };
        let said = said.map_err(|error| error.to_string())?;
        if said.contains(words) {
            Ok(said)
        } else {
            Err(said)
        }
    })
    .await
    .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backend_that_is_killed_is_named_until_it_is_there_again() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let _second = second(&site).await;
    let explain = ["explain", "http://foo.example.com:8080/"];
    let known = says(
        &site,
        Some("east"),
        &explain,
        "takes connections; last report",
    )
    .await;
    assert!(known.contains("2 endpoints registered"), "{known}");

    let app = site.zone("east").unwrap().app.as_ref().unwrap();
    app.kill9().await;
    let status = says(&site, None, &["status"], "takes no connections").await;
    let line = status
        .lines()
        .find(|line| line.contains("takes no connections"));
    let line = line.unwrap();
    for part in [
        "problem: zone east, default/gateway-east: Dataplane default/app-east: ",
        ":5000 of service demo-app_kuma-demo_svc_5000 ",
        "(1 of 2 endpoints): start it again",
    ] {
        assert!(line.contains(part), "{part}: {line}");
    }
    says(&site, Some("east"), &explain, "takes no connections since").await;
    let checked = site.torii(&["status", "--check"], "").await;
    let is_3 = |error: &PlaygroundError| matches!(error, PlaygroundError::Command { status, .. } if status.ends_with(" 3"));
    assert!(checked.as_ref().is_err_and(is_3), "{checked:?}");

    app.start().await.unwrap();
    says(&site, None, &["status", "--check"], "gateway-east").await;
    site.stop().await;
}

/// Ports of the gateway, and of those behind it: one that visitors find dead, and one that is checked before anybody comes.
const BYTES: [(&str, u16, u16); 2] = [("redis", 8081, 6379), ("cache", 8082, 6380)];

/// Gateway, routes and checks for bytes to these services.
fn bytes() -> String {
    let mut all = gateway();
    for (_, port, _) in BYTES {
        all.push_str(&format!(
            "    - port: {port}\n      protocol: TCP\n      tags: {{port: tcp-{port}}}\n"
        ));
    }
    for (service, port, _) in BYTES {
        all.push_str(&format!(
            "---\ntype: MeshGatewayRoute\nmesh: default\nname: {service}\nselectors:\n- match: {{kuma.io/service: edge-gateway, \
             port: tcp-{port}}}\nconf:\n  tcp:\n    rules:\n    - backends:\n      - destination: {{kuma.io/service: {service}}}\n"
        ));
    }
    all.push_str(
        "---\ntype: HealthCheck\nmesh: default\nname: cache\nsources:\n- match: {kuma.io/service: '*'}\ndestinations:\n\
         - match: {kuma.io/service: cache}\nconf: {interval: 1s, timeout: 1s, unhealthyThreshold: 1, healthyThreshold: 1, tcp: {}}\n",
    );
    all
}

fn behind(address: Ipv4Addr) -> String {
    let dataplanes = BYTES.map(|(service, _, port)| {
        format!(
            "type: Dataplane\nmesh: default\nname: {service}\nnetworking:\n  address: {address}\n  inbound:\n  - port: {port}\n    \
             tags: {{kuma.io/service: {service}, kuma.io/protocol: tcp}}\n"
        )
    });
    dataplanes.join("---\n")
}

/// Sends visitors to the first service until the output of a command at the global fits, and returns the output.
async fn status(site: &Playground, command: &[&str], fits: impl Fn(&str) -> bool) -> String {
    let address = site.layout().zone_address(0);
    wait_until("the backends", DEADLINE, || async {
        for _ in 0..3 {
            let visit = TcpStream::connect((address, BYTES[0].1)).await;
            let mut visit = visit.map_err(|error| error.to_string())?;
            // The gateway closes it, or the server does.
            let _ = visit.read(&mut [0; 16]).await;
        }
        let said = site.torii(command, "").await;
        let said = said.map_err(|error| error.to_string())?;
        if fits(&said) { Ok(said) } else { Err(said) }
    })
    .await
    .unwrap()
}

/// Envoy reports no connection of TCP that fails, and nobody whom its health checks hold back.
#[tokio::test(flavor = "multi_thread")]
async fn dead_backends_of_tcp_and_those_that_fail_their_checks_are_named_too() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = site.layout().zone_address(0);
    site.torii_in("east", &["apply", "-f", "-"], &behind(address))
        .await
        .unwrap();
    site.apply_and_wait(&bytes()).await.unwrap();
    let dead = [
        format!("{address}:6379 of service redis takes no connections since"),
        format!("{address}:6380 of service cache fails its health checks since"),
    ];
    let named = |said: &str| dead.iter().all(|words| said.contains(words));
    let said = status(&site, &["status"], named).await;
    assert!(said.contains("(its only endpoint)"), "{said}");
    let change = route_with_header("x-change", "beside dead backends");
    let waited = site
        .torii(&["apply", "-f", "-", "--wait=60s"], &change)
        .await;
    assert!(named(&ends_with(3, waited)));

    let servers = BYTES.map(|(_, _, port)| {
        tokio::spawn(async move {
            let listener = TcpListener::bind((address, port)).await.unwrap();
            while listener.accept().await.is_ok() {}
        })
    });
    status(&site, &["status", "--check"], |_| true).await;
    for server in servers {
        server.abort();
    }
    site.stop().await;
}

/// Envoy drops what a new cluster has counted before its first report, the connection that was taken too.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_backend_that_was_late_and_then_took_a_connection_is_not_dead() {
    let Some(options) = with_envoy() else { return };
    let site = Playground::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let address = site.layout().zone_address(0);
    site.torii_in("east", &["apply", "-f", "-"], &behind(address))
        .await
        .unwrap();
    site.apply_and_wait(&bytes()).await.unwrap();
    let [(_, front, back), _] = BYTES;
    for _ in 0..3 {
        let mut visit = TcpStream::connect((address, front)).await.unwrap();
        let _ = visit.read(&mut [0; 16]).await;
    }
    let server = TcpListener::bind((address, back)).await.unwrap();
    let _visit = TcpStream::connect((address, front)).await.unwrap();
    let taken = tokio::time::timeout(DEADLINE, server.accept()).await;
    let _taken = taken.unwrap().unwrap();
    // Nobody comes any more. That the other service is named shows that a report has passed.
    wait_until("a report", DEADLINE, || async {
        let said = site.torii(&["status"], "").await;
        let said = said.map_err(|error| error.to_string())?;
        let fits = said.contains("fails its health checks") && !said.contains("no connections");
        if fits { Ok(()) } else { Err(said) }
    })
    .await
    .unwrap();
    site.stop().await;
}
