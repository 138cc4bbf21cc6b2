#!/usr/bin/env bash
# hyper-util 0.1.21: `NO_PROXY=*` does not match a URL whose host is an IP address. reqwest selects
# its proxy with this matcher.
#
# Expected: as in curl and Go, `*` matches all hosts.
# Actual: a host name connects directly, but IPv4 and IPv6 addresses still use the proxy. The
#   wildcard is stored with the domains, and an IP address is compared only with the IP entries.
# Workaround: check for `*` before calling the matcher, or add `0.0.0.0/0,::/0`.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, cargo and crates.io. Sends no traffic.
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
hyper-util = { version = "=0.1.21", features = ["client-proxy"] }

[workspace]
TOML

cat >src/main.rs <<'RUST'
use hyper_util::client::proxy::matcher::Matcher;

fn main() {
    let matcher = Matcher::builder().https("http://proxy.example:3128").no("*").build();
    for host in ["server.example", "192.0.2.1", "[2001:db8::1]"] {
        let proxy = matcher.intercept(&format!("https://{host}").parse().unwrap());
        println!("{host}: {}", if proxy.is_some() { "proxy" } else { "direct" });
    }
}
RUST

output=$(cargo run --quiet)
echo "$output"
if [ "$output" != $'server.example: direct\n192.0.2.1: proxy\n[2001:db8::1]: proxy' ]; then
    echo 'hyper-util no longer behaves as described at the top of this script.' >&2
    exit 1
fi
