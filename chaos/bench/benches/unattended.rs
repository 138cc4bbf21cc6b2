//! Measures the time from the start of a gateway with 5,000 routes to its first response, from disk
//! against from a running zone. Merges that into `target/bench/unattended.json`, with the worst ratio of
//! medians in `propagation.json`.
//!
//! Run it with `make bench-unattended`. `TORII_BENCH_ROUNDS` sets the number of pairs (default 10).

#[path = "shared/many_routes.rs"]
mod many_routes;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use torii_bench::results::{Results, compare};
use torii_bench::zone::{BenchResult, env_number};
use torii_system_tests::route_api::RouteApi;

use many_routes::{request, start};

const ROUTES: usize = 5_000;

fn main() -> BenchResult<()> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench");
    let mut results = Results::default();
    tokio::runtime::Runtime::new()?.block_on(measure_starts(&mut results))?;
    let propagation: BTreeMap<String, f64> =
        serde_json::from_slice(&std::fs::read(dir.join("propagation.json"))?)?;
    let is_change =
        |key: &str| key.starts_with("header_p50_ratio") || key.starts_with("backend_p50_ratio");
    let ratios = propagation
        .iter()
        .filter(|(key, _)| is_change(key))
        .map(|(_, ratio)| *ratio);
    results.add(
        "propagation_ratio",
        ratios
            .reduce(f64::max)
            .ok_or("propagation.json has no comparison")?,
    );
    Ok(results.write(&dir.join("unattended.json"))?)
}

async fn measure_starts(results: &mut Results) -> BenchResult<()> {
    let (deployment, proxy) = start(RouteApi::HTTPRoute, ROUTES).await?;
    // A graceful stop saves what Envoy has acknowledged.
    deployment.wait_for_proxies().await?;
    proxy.stop().await;
    // Nothing listens on the first port, as on a host whose zone is down.
    let addresses =
        [1, 5678].map(|port| format!("https://{}:{port}", deployment.layout().zone_address(0)));
    let keys = ["offline_start_ms", "online_start_ms", "offline_start_ratio"];
    compare(
        results,
        keys,
        env_number("TORII_BENCH_ROUNDS", 10).max(1),
        async |side, pair| {
            proxy.set_flag("--cp-address", &addresses[side]);
            proxy.start().await?;
            let started = Instant::now();
            while let Err(error) = request(&deployment, ROUTES - 1, 0).await {
                if started.elapsed() > Duration::from_secs(60) {
                    return Err(format!("{}, pair {pair}: {error}", keys[side]).into());
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            proxy.kill9().await;
            Ok(())
        },
    )
    .await?;
    deployment.stop().await;
    Ok(())
}
