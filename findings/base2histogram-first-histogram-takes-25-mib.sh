#!/usr/bin/env bash
# base2histogram 0.2.4: the first histogram in a process makes about 25 MiB resident for good.
#
# Expected: a default histogram has 252 buckets, so it takes a few KiB.
# Actual: the first `Histogram::new()` builds the shared bucket tables of all 16 supported widths,
#   although it uses only that of width 3. Each table is about twice as large as the one before.
# Impact: openraft 0.10.0-alpha.37 creates such histograms in `Raft::new`, even without its
#   `runtime-stats` feature. Every process with a Raft node pays, including a single node.
# Workaround: openraft 0.10.2 creates them only with that feature. base2histogram 0.2.3 has the same tables.
#
# Exits 0 if the behavior reproduces, and non-zero otherwise.
# Requires bash, cargo, Linux and crates.io.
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
base2histogram = "=0.2.4"

[workspace]
TOML

cat >src/main.rs <<'RUST'
fn resident_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let value = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    value.split_whitespace().next().unwrap().parse().unwrap()
}

fn main() {
    let before = resident_kib();
    drop(base2histogram::Histogram::<()>::new());
    println!("{}", (resident_kib() - before) / 1024);
}
RUST

mib=$(cargo run --quiet)
echo "resident after one histogram was created and dropped: $mib MiB more"
if [ "$mib" -lt 20 ]; then
    echo 'base2histogram no longer behaves as described at the top of this script.' >&2
    exit 1
fi
