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

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use torii_bench::results::{Results, compare};
use torii_bench::zone::{BenchResult, env_number};
use torii_local::{LocalDeployment, LocalOptions, Server, wait_until};
use torii_system_tests::route_api::{RouteApi, RouteSpec, external_service};

const ZONE: &str = "east";
const GATEWAY: &str = "edge";
const BACKEND: &str = "app";
const START_TIMEOUT: Duration = Duration::from_secs(120);

fn main() -> BenchResult<()> {
    // `cargo test --benches` and `cargo bench -- --list` must not start a run.
    if std::env::args().any(|argument| argument == "--list" || argument == "--test") {
        return Ok(());
    }
    torii_auth::tls::install_provider();
    let runtime = tokio::runtime::Runtime::new()?;
    let (mut results, mut worst) = (Results::default(), 0.0_f64);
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

/// Starts a deployment, and a gateway that serves `routes` routes.
async fn start(api: RouteApi, routes: usize) -> BenchResult<(LocalDeployment, Server)> {
    let binary = std::env::var_os("TORII_BENCH_BINARY");
    let binary = binary.map_or_else(torii_testing::torii_binary, PathBuf::from);
    let options = LocalOptions::new(&binary).envoy(&torii_testing::envoy());
    let options = options.nodes(1).zones(&[ZONE]).without_gateways();
    let deployment = LocalDeployment::start(options).await?;
    let (address, port) = deployment.layout().app_address(0);
    let backend = external_service(BACKEND, &format!("{address}:{port}"));
    let mut documents = vec![backend.to_string(), api.gateway(GATEWAY, false).to_string()];
    documents.extend((0..routes).map(|number| route(api, number, 0).to_string()));
    deployment.apply(&documents.join("\n---\n")).await?;
    let dataplane = api.dataplane(GATEWAY, address).to_string();
    let proxy = deployment.proxy(ZONE, GATEWAY, &dataplane).await?;
    let last = || request(&deployment, routes - 1, 0);
    wait_until("the last route is served", START_TIMEOUT, last).await?;
    Ok((deployment, proxy))
}

/// Fails unless the gateway serves this version of a route.
async fn request(
    deployment: &LocalDeployment,
    number: usize,
    version: usize,
) -> Result<(), String> {
    let gateway = deployment.layout().gateway_url(0);
    let url = format!("{}/v{version}", gateway.trim_end_matches('/'));
    let host = hostname(number);
    let status = deployment.probe().get(&url, Some(&host)).await?.status;
    if status.is_success() {
        return Ok(());
    }
    Err(format!("{host}/v{version} responds with {status}"))
}

fn hostname(number: usize) -> String {
    format!("route-{number}.example.com")
}

fn route(api: RouteApi, number: usize, version: usize) -> Value {
    api.route(&RouteSpec {
        name: &format!("route-{number}"),
        gateway: GATEWAY,
        hostname: &hostname(number),
        prefix: &format!("/v{version}"),
        backend: BACKEND,
    })
}
