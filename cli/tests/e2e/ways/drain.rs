//! An ingress that is asked to stop while requests go through it.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use torii_local::{Server, wait_until};

use super::World;
use crate::DEADLINE;

/// Time that the application takes: an ingress that took itself for idle would have ended after half of it.
const SLOW: Duration = Duration::from_secs(3);

/// Stops the only ingress of the zone west, which runs with a `--drain-time` far beyond [`DEADLINE`].
pub(super) async fn no_request_is_cut(world: &World, ingress: &Server) {
    let [east, west] = [0, 1].map(|zone| world.site.layout().zone_address(zone));
    // The test is the application of the service `slow`, which no other zone has: a request that is cut cannot be tried elsewhere.
    let application = TcpListener::bind((west, 5001)).await.unwrap();
    let mut open = Vec::new();
    for _ in 0..3 {
        let mut client = TcpStream::connect((east, 8095)).await.unwrap();
        let request = b"GET /slow HTTP/1.1\r\nhost: door\r\nconnection: close\r\n\r\n";
        client.write_all(request).await.unwrap();
        let taken = tokio::time::timeout(DEADLINE, take_request(&application));
        open.push((client, taken.await.expect("the request arrives")));
    }

    let id = ingress.id().await.unwrap().to_string();
    let signal = std::process::Command::new("kill").arg(id).status();
    assert!(signal.unwrap().success());
    wait_until("new requests go elsewhere", DEADLINE, || async {
        let found = world.answers("east").await.expect("none of them fails");
        (!found.contains("west"))
            .then_some(())
            .ok_or_else(|| format!("{found:?}"))
    })
    .await
    .unwrap();

    tokio::time::sleep(SLOW).await;
    for (mut client, mut server) in open {
        let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nlate";
        server.write_all(answer).await.unwrap();
        let mut answer = String::new();
        let read = tokio::time::timeout(DEADLINE, client.read_to_string(&mut answer));
        read.await.unwrap().unwrap();
        assert!(
            answer.starts_with("HTTP/1.1 200") && answer.ends_with("late"),
            "{answer}"
        );
    }
    // To an ingress every connection is open work: it ends early only if other zones close those that they keep.
    wait_until("it ends before its time is over", DEADLINE, || async {
        let has_ended = !ingress.is_running().await;
        has_ended.then_some(()).ok_or_else(|| "it runs".to_owned())
    })
    .await
    .unwrap();
}

/// Takes a connection, and reads the head of a request.
async fn take_request(application: &TcpListener) -> TcpStream {
    let (mut stream, _) = application.accept().await.unwrap();
    let mut lines = BufReader::new(&mut stream).lines();
    while !lines.next_line().await.unwrap().unwrap().is_empty() {}
    stream
}
