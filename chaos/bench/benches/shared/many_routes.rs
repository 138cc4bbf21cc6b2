//! A gateway with many routes, each on its own hostname. `TORII_BENCH_BINARY` selects the `torii` binary.

use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use torii_bench::zone::BenchResult;
use torii_local::{LocalDeployment, LocalOptions, Server, wait_until};
use torii_system_tests::route_api::{RouteApi, RouteSpec, external_service};

const ZONE: &str = "east";
pub(crate) const GATEWAY: &str = "edge";
const BACKEND: &str = "app";
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Starts a deployment, and a gateway that serves `routes` routes.
pub(crate) async fn start(api: RouteApi, routes: usize) -> BenchResult<(LocalDeployment, Server)> {
    let binary = std::env::var_os("TORII_BENCH_BINARY")
        .map_or_else(torii_testing::torii_binary, PathBuf::from);
    let options = LocalOptions::new(&binary)
        .mesh_gateway()
        .envoy(&torii_testing::envoy());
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
pub(crate) async fn request(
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

pub(crate) fn hostname(number: usize) -> String {
    format!("route-{number}.example.com")
}

pub(crate) fn route(api: RouteApi, number: usize, version: usize) -> Value {
    api.route(&RouteSpec {
        name: &format!("route-{number}"),
        gateway: GATEWAY,
        hostname: &hostname(number),
        prefix: &format!("/v{version}"),
        backend: BACKEND,
    })
}
