//! An API server whose connections are slow to open, and a Lease that is lost twice.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use torii_testing::{ConnectionFault, FaultProxy};

use crate::fixture::{Fixture, KUBE, condition, gateway};
use crate::gateway_api::fixture as gateway_api;

const HANDSHAKE_DELAY: Duration = Duration::from_secs(5);
/// One for the Lease, and two for more than 100 watches.
const MAX_CONNECTIONS: u64 = 3;
/// The tasks that end with the Lease send a few lists, and each write of gateways sends one for each
/// kind of restriction. Restarting the controllers sends over 150.
const MAX_LISTS: f64 = 80.0;

/// Serves one connection of an HTTP proxy that requires the password `p@ss` and delays the handshake.
async fn tunnel(client: TcpStream) -> io::Result<()> {
    let mut client = BufReader::new(client);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") && client.read_line(&mut head).await? > 0 {}
    if let (Some(target), true) = (head.split(' ').nth(1), head.contains("Basic dXNlcjpwQHNz")) {
        let mut server = TcpStream::connect(target).await?;
        server.set_nodelay(true)?;
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        tokio::time::sleep(HANDSHAKE_DELAY).await;
        tokio::io::copy_bidirectional(&mut client, &mut server).await?;
    }
    Ok(())
}

async fn start_proxy() -> FaultProxy {
    let any_port = SocketAddr::from(([127, 0, 0, 1], 0));
    let listener = TcpListener::bind(any_port).await.unwrap();
    let proxy = FaultProxy::start(any_port, listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(tunnel(client));
        }
    });
    proxy.await.unwrap()
}

/// Returns an object for each controller that writes.
fn objects(name: &str, port: u16) -> String {
    let others = format!(
        "---
{{ apiVersion: kuma.io/v1alpha1, kind: MeshGatewayInstance, metadata: {{ name: {name}, namespace: default }},
  spec: {{ serviceType: ClusterIP, tags: {{ kuma.io/service: {name} }} }} }}
---
{{ apiVersion: v1, kind: Pod, spec: {{ containers: [{{ name: app, image: app }}] }},
  metadata: {{ name: {name}, namespace: default,
    annotations: {{ kuma.io/sidecar-injected: 'true', torii.io/proxy-secret: torii-proxy-{name} }} }} }}
"
    );
    gateway(name, port, "") + &gateway_api::gateway(name, "torii", "") + &others
}

/// Returns whether each of the writes that [`objects`] cause has happened.
fn writes(fixture: &Fixture, name: &str) -> [bool; 6] {
    let exists = |object: String| fixture.kubectl(&format!("get {object}"), "").is_ok();
    let accepted = condition(&format!("meshgateway {name}"), "Accepted", "status");
    [
        fixture
            .global(&format!("get meshgateway {name}"), "")
            .is_ok(),
        fixture
            .zone(&format!("get gateway {name}.default"), "")
            .is_ok(),
        fixture.run(&accepted) == "True",
        exists(format!("deployment {name}")),
        exists(format!("deployment {name}-torii")),
        exists(format!("secret torii-proxy-{name}")),
    ]
}

#[test]
#[ignore = "needs Kubernetes, Go"]
fn few_connections_are_opened_and_lost_lease_stops_writes_but_not_watches() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let proxy = runtime.block_on(start_proxy());
    let mut fixture = Fixture::new(16);
    fixture.install_gateway_api("v1.7.1");
    fixture.apply(
        "{ apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: { name: torii },
           spec: { controllerName: torii.io/gateway-controller } }",
    );
    fixture.apply(&objects("first", 8001));
    fixture.start_zone();
    fixture.proxy_url = Some(format!("http://user:p%40ss@{}", proxy.address()));
    fixture.start_controllers();
    let metric = |name, labels| fixture.metric(KUBE, name, labels);
    let requests = |verb| metric("api_requests_total", verb);
    let wait_for_writes = |name| {
        fixture.wait_for(|| Ok(writes(&fixture, name)), |done| *done == [true; 6]);
    };
    let wait_for_lost_lease = || fixture.wait_for(|| metric("leader", ""), |value| *value == 0.0);
    let set_holder = |holder| {
        fixture.run(&format!(
            r#"patch lease torii-kube -n torii-system -p {{"spec":{{"holderIdentity":"{holder}","leaseDurationSeconds":600}}}}"#
        ))
    };
    wait_for_writes("first");
    fixture.wait_until_ready(KUBE);
    assert!(proxy.accepted() <= MAX_CONNECTIONS, "{}", proxy.accepted());

    // Another replica takes the Lease.
    set_holder("other");
    wait_for_lost_lease();
    let lists = requests(r#""list""#).unwrap();
    let events = metric("watch_events_total", r#""pods""#).unwrap();
    fixture.apply(&objects("second", 8002));
    fixture.wait_for(
        || metric("watch_events_total", r#""pods""#),
        |now| *now > events,
    );
    // The second poll of the Lease comes seconds after the events.
    let polls = requests(r#""get""#).unwrap();
    fixture.wait_for(|| requests(r#""get""#), |now| *now >= polls + 2.0);
    assert_eq!(writes(&fixture, "second"), [false; 6]);
    set_holder("");
    wait_for_writes("second");
    assert!(proxy.accepted() <= MAX_CONNECTIONS, "{}", proxy.accepted());

    // The connections break, and the renewal is late.
    proxy.set(ConnectionFault::Cut);
    fixture.apply(&objects("third", 8003));
    wait_for_lost_lease();
    proxy.set(ConnectionFault::None);
    let before = proxy.accepted();
    wait_for_writes("third");
    let opened = proxy.accepted() - before;
    assert!(opened <= MAX_CONNECTIONS, "{opened}");
    let listed = requests(r#""list""#).unwrap() - lists;
    assert!(listed <= MAX_LISTS, "{listed}");
}
