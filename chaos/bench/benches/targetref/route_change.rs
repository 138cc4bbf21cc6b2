//! Measures the time from the write of one route to the first changed response of a real Envoy.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::runtime::Runtime;

use torii_bench::probe::{BenchResponse, Probe};
use torii_bench::results::{Results, millis};
use torii_bench::zone::{BenchResult, ZONE, env_number};
use torii_local::{LocalDeployment, LocalOptions};

use crate::median;

const POLICIES: usize = 50;
const CHANGES_PER_ROUND: usize = 5;
/// Pause before each change, in which Envoy frees the route table that the previous one replaced.
const PAUSE: Duration = Duration::from_millis(150);
const TIMEOUT: Duration = Duration::from_secs(20);
/// The hostname and the service of the demo.
const HOST: &str = "foo.example.com";
const APP: &str = "demo-app_kuma-demo_svc_5000";

/// Returns a route, given its number and the value of its response header.
type RouteFn = fn(usize, usize) -> Value;

pub(crate) fn measure(runtime: &Runtime, rounds: usize, results: &mut Results) -> BenchResult<()> {
    let policies = (0..POLICIES).map(policy).collect();
    let gateways = [
        runtime.block_on(Gateway::start(http_route, policies))?,
        runtime.block_on(Gateway::start(gateway_route, Vec::new()))?,
    ];
    let mut times = vec![[0.0; 2]; rounds];
    for change in 0..rounds * CHANGES_PER_ROUND {
        for (time, gateway) in times[change / CHANGES_PER_ROUND].iter_mut().zip(&gateways) {
            std::thread::sleep(PAUSE);
            *time += millis(gateway.change(runtime, change)?) / CHANGES_PER_ROUND as f64;
        }
    }
    results.add("http_route_change_ms", median(&times, |[http, _]| *http));
    results.add("gateway_route_change_ms", median(&times, |[_, old]| *old));
    results.add(
        "route_change_ratio",
        median(&times, |[http, old]| http / old),
    );
    for gateway in gateways {
        runtime.block_on(gateway.deployment.stop());
    }
    Ok(())
}

struct Gateway {
    deployment: LocalDeployment,
    route: RouteFn,
}

impl Gateway {
    async fn start(route: RouteFn, policies: Vec<Value>) -> BenchResult<Self> {
        let envoy = std::env::var_os("TORII_ENVOY").map(PathBuf::from);
        let options = LocalOptions::new(&torii_testing::torii_binary())
            .mesh_gateway()
            .envoy(&torii_agent::find_envoy(envoy.as_deref())?)
            .nodes(1)
            .zones(&[ZONE]);
        let deployment = LocalDeployment::start(options).await?;
        let delete = ["delete", "meshgatewayroute", "edge-gateway-route"];
        deployment.torii(&delete, "").await?;
        let routes = (0..env_number("TORII_BENCH_ROUTES", 500)).map(|number| route(number, 0));
        let documents: Vec<_> = routes.chain(policies).map(|one| one.to_string()).collect();
        deployment
            .apply_and_wait(&documents.join("\n---\n"))
            .await?;
        Ok(Self { deployment, route })
    }

    /// Changes the header of route 0 from `previous` to the next number.
    fn change(&self, runtime: &Runtime, previous: usize) -> BenchResult<Duration> {
        let client = self.deployment.client()?;
        // Opens the connection before the clock starts.
        runtime
            .block_on(client.apply((self.route)(0, previous).to_string(), |n, _| n.to_string()))?;
        let response = |change: usize| BenchResponse::ok(&change.to_string(), ZONE);
        let address = (self.deployment.layout().zone_address(0), 8080);
        let probe = Probe::start(address.into(), HOST);
        probe.expect(response(previous), response(previous + 1));
        let document = (self.route)(0, previous + 1).to_string();
        let started = Instant::now();
        runtime.block_on(client.apply(document, |n, _| n.to_string()))?;
        let observed = probe.wait(TIMEOUT);
        if let Some(response) = probe.last_unexpected() {
            return Err(format!("unexpected response: {response:?}").into());
        }
        let observed = observed.ok_or("timed out waiting for a change to reach the gateway")?;
        Ok(observed.saturating_duration_since(started))
    }
}

fn path(route: usize) -> String {
    match route {
        0 => "/".to_owned(),
        route => format!("/route-{route}"),
    }
}

fn header(change: usize) -> Value {
    json!({"set": [{"name": "x-torii-change", "value": change.to_string()}]})
}

fn http_route(number: usize, change: usize) -> Value {
    let rule = json!({
        "matches": [{"path": {"type": "PathPrefix", "value": path(number)}}],
        "default": {
            "filters": [{"type": "ResponseHeaderModifier", "responseHeaderModifier": header(change)}],
            "backendRefs": [{"kind": "MeshService", "name": APP}],
        },
    });
    json!({"type": "MeshHTTPRoute", "mesh": "default", "name": format!("route-{number}"), "spec": {
        "targetRef": {"kind": "MeshGateway", "name": "edge-gateway"},
        "to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule]}],
    }})
}

fn gateway_route(number: usize, change: usize) -> Value {
    let rule = json!({
        "matches": [{"path": {"match": "PREFIX", "value": path(number)}}],
        "filters": [{"responseHeader": header(change)}],
        "backends": [{"destination": {"kuma.io/service": APP}}],
    });
    json!({
        "type": "MeshGatewayRoute", "mesh": "default", "name": format!("route-{number}"),
        "selectors": [{"match": {"kuma.io/service": "edge-gateway"}}],
        "conf": {"http": {"rules": [rule]}},
    })
}

/// Returns a timeout or retry policy. One in five is for the whole gateway, and the others are for
/// one route each.
fn policy(number: usize) -> Value {
    let target = match number % 5 {
        0 => json!({"kind": "MeshGateway", "name": "edge-gateway"}),
        _ => json!({"kind": "MeshHTTPRoute", "name": format!("route-{}", number - 1)}),
    };
    let (kind, http) = match number % 2 {
        0 => (
            "MeshTimeout",
            json!({"requestTimeout": format!("{}s", 10 + number)}),
        ),
        _ => ("MeshRetry", json!({"numRetries": 1 + number % 3})),
    };
    json!({"type": kind, "mesh": "default", "name": format!("policy-{number}"), "spec": {
        "targetRef": target,
        "to": [{"targetRef": {"kind": "Mesh"}, "default": {"http": http}}],
    }})
}
