#!/usr/bin/env bash
# hyper 1.12.0 with h2 0.4.20: when an HTTP/2 server closes a connection because its keepalive ping timed out, the
# body of an open request ends without an error. A server of a gRPC stream, such as xDS, then takes a frozen client for
# one that ended the stream on purpose.
#
# Expected: the body yields an error, because the client never sent END_STREAM.
# Actual: the body yields `None`. Only `is_end_stream()`, which is false, shows the difference.
# Workaround: check `is_end_stream()` when the body ends.
#
# hyper 1.13.1 with h2 0.4.21 yields an error instead, but its reason is NO_ERROR. A server that forwards the body resets
# its own request with that reason, which the next server takes for a clean end.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash and cargo. Downloads the crates from crates.io.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
unset CARGO_TARGET_DIR
mkdir src
cat >template.toml <<'TOML'
[package]
name = "demo"
version = "0.0.0"
edition = "2021"

[workspace]

[dependencies]
h2 = "=H2"
http-body-util = "=0.1.5"
hyper = { version = "=HYPER", features = ["http2", "server"] }
hyper-util = { version = "=0.1.21", features = ["tokio"] }
tokio = { version = "=1.54.1", features = ["io-util", "rt", "sync", "time"] }

[profile.dev]
debug = false
TOML
cat >src/main.rs <<'RUST'
use std::error::Error;
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::{server::conn::http2, service::service_fn, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};

fn main() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    runtime.unwrap().block_on(async {
        let (client, server) = tokio::io::duplex(65536);
        let (bodies, mut received) = tokio::sync::mpsc::unbounded_channel();
        let service = service_fn(move |request: Request<Incoming>| {
            bodies.send(request.into_body()).unwrap();
            std::future::pending::<Result<Response<String>, String>>()
        });
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new()).keep_alive_interval(Duration::from_secs(1));
        builder.keep_alive_timeout(Duration::from_secs(1));
        tokio::spawn(builder.serve_connection(TokioIo::new(server), service));

        let (mut sender, connection) = h2::client::handshake(client).await.unwrap();
        let request = Request::post("http://example.com/").body(()).unwrap();
        let _stream = sender.send_request(request, false).unwrap();
        // The client is polled only until its request arrives, as if its process were paused.
        let mut connection = Box::pin(connection);
        let mut body = loop {
            let _ = tokio::time::timeout(Duration::from_millis(10), &mut connection).await;
            if let Ok(body) = received.try_recv() {
                break body;
            }
        };
        let reason = |error: hyper::Error| error.source()?.downcast_ref::<h2::Error>()?.reason();
        let frame = body.frame().await.map(|frame| frame.map_err(reason));
        println!("{frame:?}, is_end_stream: {}", body.is_end_stream());
    });
}
RUST
# Usage: expect HYPER H2 OUTPUT
expect() {
    sed -e "s/HYPER/$1/" -e "s/H2/$2/" template.toml >Cargo.toml
    rm -f Cargo.lock
    output=$(cargo run --quiet)
    echo "hyper $1, request body after the keepalive timeout: $output"
    if [ "$output" != "$3" ]; then
        echo 'hyper no longer behaves as described at the top of this script.' >&2
        exit 1
    fi
}
expect 1.12.0 0.4.20 'None, is_end_stream: false'
expect 1.13.1 0.4.21 'Some(Err(Some(NO_ERROR))), is_end_stream: false'
