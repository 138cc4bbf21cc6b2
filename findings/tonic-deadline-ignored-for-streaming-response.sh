#!/usr/bin/env bash
# tonic 0.14.11: a server-streaming call continues past its deadline (`Request::set_timeout`, the
# `grpc-timeout` header). Neither the client nor the server ends it.
#
# Expected: as gRPC specifies, the deadline covers the whole call and the stream ends with
#   DEADLINE_EXCEEDED.
# Actual: a client calls Watch on a health service with a 1 s deadline. It receives the first
#   message, and another one 3 s later. Both sides enforce the deadline only until the response
#   headers arrive, which is before the first message of a stream.
# Workaround: to limit the duration or idle time of a stream, wrap each receive in a timeout.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, cargo and crates.io. Traffic stays on 127.0.0.1.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
unset CARGO_TARGET_DIR
mkdir src
cat >Cargo.toml <<'TOML'
[package]
name = "demo"
version = "0.0.0"
edition = "2021"

[dependencies]
tokio = { version = "1", features = ["full"] }
tonic = "=0.14.11"
tonic-health = "=0.14.11"

[workspace]
TOML

cat >src/main.rs <<'RUST'
use std::time::{Duration, Instant};

use tonic::transport::server::TcpIncoming;
use tonic::transport::{Channel, Server};
use tonic::Request;
use tonic_health::pb::health_client::HealthClient;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::ServingStatus;

#[tokio::main]
async fn main() {
    let (reporter, service) = tonic_health::server::health_reporter();
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = incoming.local_addr().unwrap();
    tokio::spawn(Server::builder().add_service(service).serve_with_incoming(incoming));

    let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
    let mut client = HealthClient::new(channel);
    let mut request = Request::new(HealthCheckRequest::default());
    request.set_timeout(Duration::from_secs(1));
    let start = Instant::now();
    let mut responses = client.watch(request).await.unwrap().into_inner();
    for _ in 0..2 {
        match responses.message().await {
            Ok(Some(response)) => println!("after {} s: {:?}", start.elapsed().as_secs(), response.status()),
            end => println!("after {} s: {end:?}", start.elapsed().as_secs()),
        }
        tokio::time::sleep(Duration::from_secs(3)).await;
        reporter.set_service_status("", ServingStatus::NotServing).await;
    }
}
RUST

output=$(cargo run --quiet)
echo "$output"
if [ "$output" != $'after 0 s: Serving\nafter 3 s: NotServing' ]; then
    echo 'tonic no longer behaves as described at the top of this script.' >&2
    exit 1
fi
