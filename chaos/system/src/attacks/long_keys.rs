//! Sends small documents that cost a naive parser much time or memory: long keys with many items,
//! repeated keys, and nested merges.

use http::Method;
use serde_json::json;

use super::HeldConnections;
use crate::raw_client::{Http2Client, full_body};
use crate::targets::Targets;

const DOCUMENT_BYTES: usize = 64 << 10;

pub(super) async fn run(targets: &Targets, count: usize) -> HeldConnections {
    let documents = [many_items(), repeated_keys(), nested_merges()];
    let ports = [
        targets.xds.with_source(targets.attacker_address(0)),
        targets.global_api.with_source(targets.attacker_address(0)),
    ];
    for number in 0..count {
        let document = &documents[number % documents.len()];
        // Reconnect each time, because the server may close a connection after rejecting a request.
        let Ok(connection) = ports[number % 2].connect().await else {
            continue;
        };
        let request = match number % 2 {
            0 => bootstrap_request(&connection, document),
            _ => connection
                .request(&Method::PUT, "/torii/resources")
                .body(full_body(document.clone())),
        };
        // Ignore the response or its absence, which other tests check.
        let _ = connection.round_trip(request.unwrap()).await;
    }
    HeldConnections::default()
}

fn bootstrap_request(
    connection: &Http2Client,
    document: &str,
) -> http::Result<http::Request<crate::raw_client::Body>> {
    let body = json!({
        "mesh": "default",
        "name": "app-east",
        "dataplaneToken": "x",
        "dataplaneResource": document,
    });
    let request = connection.request(&Method::POST, "/bootstrap");
    request.body(full_body(body.to_string()))
}

fn long_key() -> String {
    "k".repeat(DOCUMENT_BYTES / 2)
}

fn many_items() -> String {
    format!(
        "{{\"{}\":[{}0]}}",
        long_key(),
        "0,".repeat(DOCUMENT_BYTES / 4)
    )
}

fn repeated_keys() -> String {
    format!(
        "{{\"{}\":{{{}\"a\":0}}}}",
        long_key(),
        "\"a\":0,".repeat(DOCUMENT_BYTES / 12)
    )
}

fn nested_merges() -> String {
    let mut text = "a0: &a0 {k: v}\n".to_owned();
    for level in 1..12 {
        let below = format!("*a{}", level - 1);
        text += &format!(
            "a{level}: &a{level} {{<<: [{}]}}\n",
            [below.as_str(); 4].join(", ")
        );
    }
    text
}
