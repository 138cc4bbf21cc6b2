#!/usr/bin/env bash
# tonic 0.14.11: when a client resets its request stream with CANCEL, the server's `Streaming` ends as if the client had
# finished it. An xDS or KDS server then cannot tell a peer that has said goodbye from one whose stream a proxy in
# between has dropped.
#
# Expected: `message()` yields the status `Cancelled`, as it does for a client whose response stream is reset.
# Actual: it yields `Ok(None)` on the server, exactly as after END_STREAM. Other reset codes give an error.
# Workaround: let the peer announce a deliberate stop in a message, or inspect the body before tonic does.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash and cargo. Downloads the crates from crates.io.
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
edition = "2024"

[workspace]

[dependencies]
h2 = "=0.4.21"
hyper = { version = "=1.13.1", features = ["http2", "server"] }
hyper-util = { version = "=0.1.23", features = ["tokio"] }
tokio = { version = "=1.55.1", features = ["io-util", "rt", "sync"] }
tonic = { version = "=0.14.11", default-features = false, features = ["server"] }

[profile.dev]
debug = false
TOML
cat >src/main.rs <<'RUST'
use h2::Reason;
use hyper::body::Incoming;
use hyper::{Request, Response, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tonic::codec::{DecodeBuf, Decoder};
use tonic::{Status, Streaming};

struct Empty;

impl Decoder for Empty {
    type Item = ();
    type Error = Status;

    fn decode(&mut self, _: &mut DecodeBuf<'_>) -> Result<Option<()>, Status> {
        Ok(Some(()))
    }
}

fn main() {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(async {
        let (client, server) = tokio::io::duplex(65536);
        let (bodies, mut received) = tokio::sync::mpsc::unbounded_channel();
        let service = service_fn(move |request: Request<Incoming>| {
            bodies.send(request.into_body()).unwrap();
            std::future::pending::<Result<Response<String>, String>>()
        });
        tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(server), service));
        let (mut sender, connection) = h2::client::handshake(client).await.unwrap();
        tokio::spawn(connection);

        for reason in [Reason::CANCEL, Reason::INTERNAL_ERROR] {
            let request = Request::post("http://example.com/").body(()).unwrap();
            let (_response, mut stream) = sender.send_request(request, false).unwrap();
            let mut messages = Streaming::new_request(Empty, received.recv().await.unwrap(), None, None);
            stream.send_reset(reason);
            println!("{reason:?}: {:?}", messages.message().await.map_err(|status| status.code()));
        }
    });
}
RUST
output=$(cargo run --quiet)
echo "$output"
if [ "$output" != $'CANCEL: Ok(None)\nINTERNAL_ERROR: Err(Internal)' ]; then
    echo 'tonic no longer behaves as described at the top of this script.' >&2
    exit 1
fi
