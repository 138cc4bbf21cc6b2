//! Graceful shutdown of a zone ingress with requests in flight.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use torii_local::{Server, wait_until};

use super::MultiZoneFixture;
use crate::DEADLINE;

/// Response delay of the application. An ingress that wrongly considered itself idle would exit
/// after half this time.
const RESPONSE_DELAY: Duration = Duration::from_secs(3);

/// Stops the only ingress in zone west, whose `--drain-time` is much longer than [`DEADLINE`].
pub(super) async fn check_ingress_drain_interrupts_no_requests(
    fixture: &MultiZoneFixture,
    ingress: &Server,
) {
    let [east, west] = [0, 1].map(|zone| fixture.deployment.layout().zone_address(zone));
    // The test acts as the application of `slow`. No other zone has that service, so a retry cannot
    // hide an interrupted request.
    let application = TcpListener::bind((west, 5001)).await.unwrap();
    let mut in_flight = Vec::new();
    for _ in 0..3 {
        let mut client = TcpStream::connect((east, 8095)).await.unwrap();
        let request = b"GET /slow HTTP/1.1\r\nhost: gateway\r\nconnection: close\r\n\r\n";
        client.write_all(request).await.unwrap();
        let accepted = tokio::time::timeout(DEADLINE, accept_request(&application));
        in_flight.push((
            client,
            accepted
                .await
                .expect("the request should reach the application"),
        ));
    }

    let pid = ingress.id().await.unwrap().to_string();
    let signal = std::process::Command::new("kill").arg(pid).status();
    assert!(signal.unwrap().success());
    wait_until("new requests go to other zones", DEADLINE, || async {
        let found = fixture
            .responding_zones("east")
            .await
            .expect("no request may fail during the drain");
        (!found.contains("west"))
            .then_some(())
            .ok_or_else(|| format!("{found:?}"))
    })
    .await
    .unwrap();

    tokio::time::sleep(RESPONSE_DELAY).await;
    for (mut client, mut server) in in_flight {
        let response = b"HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nlate";
        server.write_all(response).await.unwrap();
        let mut response = String::new();
        let read = tokio::time::timeout(DEADLINE, client.read_to_string(&mut response));
        read.await.unwrap().unwrap();
        assert!(
            response.starts_with("HTTP/1.1 200") && response.ends_with("late"),
            "{response}"
        );
    }
    // An ingress counts every open connection as active, so it exits early only if other zones
    // close their idle connections.
    wait_until(
        "the ingress exits before its drain time elapses",
        DEADLINE,
        || async {
            let has_exited = !ingress.is_running().await;
            has_exited
                .then_some(())
                .ok_or_else(|| "still running".to_owned())
        },
    )
    .await
    .unwrap();
}

/// Accepts a connection and reads the request head.
async fn accept_request(application: &TcpListener) -> TcpStream {
    let (mut stream, _) = application.accept().await.unwrap();
    let mut lines = BufReader::new(&mut stream).lines();
    while !lines.next_line().await.unwrap().unwrap().is_empty() {}
    stream
}
