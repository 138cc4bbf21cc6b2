#!/usr/bin/env bash
# metrics-process 2.4.3: `Collector` records process_cpu_seconds_total in whole seconds. For a process
# that uses 0.5% of a core, rate() over a minute is zero most of the time.
#
# Expected: fractional seconds, as in Prometheus's own client libraries.
# Actual: after 0.2 s of CPU time the counter is 0, because counters of the `metrics` crate are
#   integers. `collector::collect()` returns the fraction.
# Workaround: render the value of `collector::collect()`, or enable `use-gauge-on-cpu-seconds-total`,
#   which changes the metric's type.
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
metrics = "=0.24.6"
metrics-process = "=2.4.3"

[profile.dev]
debug = false
TOML
cat >src/main.rs <<'RUST'
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::Arc;

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

/// Keeps the only counter, which is the CPU time.
struct Cpu(Arc<AtomicU64>);

impl Recorder for Cpu {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        print!("{} ", key.name());
        Counter::from_arc(self.0.clone())
    }
    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }
    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

fn main() {
    while metrics_process::collector::collect().cpu_seconds_total.unwrap() < 0.2 {}
    let cpu = Cpu(Arc::default());
    metrics::with_local_recorder(&cpu, || metrics_process::Collector::default().collect());
    println!("{}", cpu.0.load(Ordering::SeqCst));
}
RUST

recorded=$(cargo run --quiet)
echo "after 0.2 s of CPU time: $recorded"
if [ "$recorded" != 'process_cpu_seconds_total 0' ]; then
    echo 'metrics-process no longer behaves as described at the top of this script.' >&2
    exit 1
fi
