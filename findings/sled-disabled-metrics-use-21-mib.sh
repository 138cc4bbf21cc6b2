#!/usr/bin/env bash
# sled 0.34.7: the first database that a process opens allocates 21 MiB of resident memory for
# metrics, even though metrics are disabled by default.
#
# Expected: the default `no_metrics` feature removes the metrics, and an empty database with the
#   smallest cache uses a few hundred KiB.
# Actual: sled zeroes 41 histograms of 65,536 counters element by element, which makes every page
#   resident. The histograms are never used.
# Workaround: the `miri_optimizations` feature, intended for the Miri interpreter, allocates them
#   from zeroed pages instead, which uses almost no resident memory.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, Linux, cargo and crates.io.
set -euo pipefail

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
mkdir src
cat >Cargo.toml <<'TOML'
[package]
name = "demo"
version = "0.0.0"
edition = "2021"

[features]
miri = ["sled/miri_optimizations"]

[dependencies]
sled = "=0.34.7"

[workspace]
TOML

cat >src/main.rs <<'RUST'
fn resident_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

fn main() {
    let before = resident_kib();
    let path = std::env::args().nth(1).unwrap();
    let config = sled::Config::new().path(path).cache_capacity(1 << 20);
    let _database = config.open().unwrap();
    println!("{}", (resident_kib() - before) / 1024);
}
RUST

plain=$(cargo run --quiet -- "$dir/plain")
echo "opening an empty database: $plain MiB"
miri=$(cargo run --quiet --features miri -- "$dir/miri")
echo "the same with the feature miri_optimizations: $miri MiB"
if ((plain < 20 || miri > 5)); then
    echo 'sled no longer behaves as described at the top of this script.' >&2
    exit 1
fi
