#!/usr/bin/env bash
# h2 0.4.20: if a server learns of a TCP reset by writing, its open streams get the same error as after an orderly
# close. If it learns of the reset by reading, they get `ConnectionReset`. An xDS server that takes an orderly close for
# Envoy's shutdown therefore sometimes takes a network fault for one.
#
# Expected: the streams get the error that ended the connection.
# Actual: only the connection returns that error. When it is dropped, the streams get `BrokenPipe`.
# Workaround: record below h2 whether a read has reached the end of the connection.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires Linux, bash and cargo. Downloads the crates from crates.io.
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

[workspace]

[dependencies]
h2 = "=0.4.20"
http = "=1.5.0"
tokio = { version = "=1.54.1", features = ["io-util", "macros", "net", "rt"] }

[profile.dev]
debug = false
TOML
cat >src/main.rs <<'RUST'
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

#[tokio::main(flavor = "current_thread")]
async fn main() {
    for case in ["close", "reset, then read", "reset, then write"] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let client = async {
            let (mut sender, connection) = h2::client::handshake(&mut socket).await.unwrap();
            let request = http::Request::post("http://example.com/").body(()).unwrap();
            let _stream = sender.send_request(request, false).unwrap();
            connection.await
        };
        let server = async {
            let mut connection = h2::server::handshake(listener.accept().await.unwrap().0).await.unwrap();
            (connection.accept().await.unwrap().unwrap(), connection)
        };
        let ((request, mut respond), mut connection) = tokio::select! {
            result = client => panic!("{result:?}"),
            accepted = server => accepted,
        };

        if case == "close" {
            socket.shutdown().await.unwrap();
        } else {
            socket.set_zero_linger().unwrap();
            drop(socket);
        }
        if case == "reset, then write" {
            respond.send_response(http::Response::new(()), false).unwrap();
        }
        connection.accept().await;
        drop(connection);
        let error = request.into_body().data().await.unwrap().unwrap_err();
        println!("{case}: {error}");
    }
}
RUST
output=$(cargo run --quiet)
echo "$output"
expected='close: stream closed because of a broken pipe
reset, then read: connection reset
reset, then write: stream closed because of a broken pipe'
if [ "$output" != "$expected" ]; then
    echo 'h2 no longer behaves as described at the top of this script.' >&2
    exit 1
fi
