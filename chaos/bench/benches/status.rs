//! Measures `apply --wait` of one route among 5,000 against one among 10, for each route API. Each
//! route has its own hostname. Prints the medians and merges them into `target/bench/status.json`,
//! where `wait_growth` is the worst ratio.
//!
//! Run it with `make bench-status`. Two deployments with a real Envoy run side by side and take turns.
//!
//! | Variable | Default | Meaning |
//! | --- | --- | --- |
//! | `TORII_BENCH_ROUNDS` | 20 | Pairs of changes for each API |
//! | `TORII_BENCH_BINARY` | The release build | The `torii` binary to measure |

#[path = "shared/many_routes.rs"]
mod many_routes;

use std::path::Path;

use torii_bench::results::{Results, compare};
use torii_bench::zone::{BenchResult, env_number};
use torii_system_tests::route_api::RouteApi;

use many_routes::{request, route, start};

fn main() -> BenchResult<()> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let runtime = tokio::runtime::Runtime::new()?;
    let mut results = Results::default();
    let mut worst = 0.0_f64;
    for api in RouteApi::ALL {
        worst = worst.max(runtime.block_on(measure(&mut results, api))?);
    }
    results.add("wait_growth", worst);
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench/status.json");
    Ok(results.write(&file)?)
}

/// Returns the median ratio for one API.
async fn measure(results: &mut Results, api: RouteApi) -> BenchResult<f64> {
    let keys = match api {
        RouteApi::MeshGatewayRoute => [
            "meshgatewayroute_wait_5000_ms",
            "meshgatewayroute_wait_10_ms",
            "meshgatewayroute_wait_growth",
        ],
        RouteApi::MeshHTTPRoute => [
            "meshhttproute_wait_5000_ms",
            "meshhttproute_wait_10_ms",
            "meshhttproute_wait_growth",
        ],
        RouteApi::HTTPRoute => [
            "httproute_wait_5000_ms",
            "httproute_wait_10_ms",
            "httproute_wait_growth",
        ],
    };
    let rounds = env_number("TORII_BENCH_ROUNDS", 20).max(1);
    let sides = [start(api, 5_000).await?, start(api, 10).await?];
    let growth = compare(results, keys, rounds, async |side, pair| {
        let document = route(api, 0, pair + 1).to_string();
        sides[side].0.apply_and_wait(&document).await?;
        Ok(())
    })
    .await?;
    for (deployment, proxy) in sides {
        request(&deployment, 0, rounds + 1).await?;
        proxy.kill9().await;
        deployment.stop().await;
    }
    Ok(growth)
}
