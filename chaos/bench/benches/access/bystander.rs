//! Measures a team's change from its write to the first changed response, among 5,000 HTTPRoutes on
//! one port. Envoy rejects ten routes of another team in one deployment, and none in the other.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use torii_api_types::status::Severity;
use torii_bench::results::{Results, compare};
use torii_bench::zone::BenchResult;
use torii_local::{LocalDeployment, Server, wait_until};
use torii_system_tests::route_api::{NAMESPACE, RouteApi};

use crate::many_routes::{self, GATEWAY};

const API: RouteApi = RouteApi::HTTPRoute;
const ROUTES: usize = 5_000;
const OTHER_ROUTES: usize = 10;
const OTHER_PREFIX: &str = "other-";
const CHANGED_ROUTE: usize = 0;
const CHANGES_PER_ROUND: usize = 5;
const TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) async fn measure(results: &mut Results, rounds: usize) -> BenchResult<()> {
    // Torii knows both scripts, and Envoy only the second.
    let sides = [
        start(r"/\p{Garay}", OTHER_ROUTES).await?,
        start(r"/\p{Greek}", 0).await?,
    ];
    let clients = [sides[0].0.client()?, sides[1].0.client()?];
    let keys = [
        "bystander_change_ms",
        "undisturbed_change_ms",
        "bystander_change_ratio",
    ];
    compare(
        results,
        keys,
        rounds * CHANGES_PER_ROUND,
        async |side, pair| {
            let version = pair + 1;
            let route = many_routes::route(API, CHANGED_ROUTE, version).to_string();
            clients[side].apply(route, |_, _| String::new()).await?;
            let started = Instant::now();
            while let Err(error) =
                many_routes::request(&sides[side].0, CHANGED_ROUTE, version).await
            {
                if started.elapsed() > TIMEOUT {
                    return Err(error.into());
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            Ok(())
        },
    )
    .await?;
    wait_for_errors(&sides[0].0, OTHER_ROUTES).await?;
    for (deployment, proxy) in sides {
        proxy.kill9().await;
        deployment.stop().await;
    }
    Ok(())
}

/// Starts a gateway on which the other team's routes match `pattern`.
async fn start(pattern: &str, rejected: usize) -> BenchResult<(LocalDeployment, Server)> {
    let (deployment, proxy) = Box::pin(many_routes::start(API, ROUTES - OTHER_ROUTES)).await?;
    let mut gateway = API.gateway(GATEWAY, false);
    gateway["spec"]["listeners"][0]["allowedRoutes"] = json!({"namespaces": {"from": "All"}});
    deployment.apply_and_wait(&gateway.to_string()).await?;
    let routes: Vec<_> = (0..OTHER_ROUTES)
        .map(|number| other_route(number, pattern).to_string())
        .collect();
    if rejected == 0 {
        deployment.apply_and_wait(&routes.join("\n---\n")).await?;
    } else {
        deployment.apply(&routes.join("\n---\n")).await?;
        wait_for_errors(&deployment, rejected).await?;
    }
    Ok((deployment, proxy))
}

/// Half of the routes have the hostname of the changed route, and so share its route table.
fn other_route(number: usize, pattern: &str) -> Value {
    let host = if number < OTHER_ROUTES / 2 {
        CHANGED_ROUTE
    } else {
        number
    };
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"name": format!("{OTHER_PREFIX}{number}"), "namespace": "blog"},
        "spec": {
            "parentRefs": [{"name": GATEWAY, "namespace": NAMESPACE}],
            "hostnames": [many_routes::hostname(host)],
            "rules": [{
                "matches": [{"path": {"type": "RegularExpression", "value": format!("{pattern}/{number}")}}],
                "filters": [{"type": "RequestRedirect", "requestRedirect": {"hostname": "blog.example.com"}}],
            }],
        },
    })
}

/// Waits until this many routes of the other team have an error in status.
async fn wait_for_errors(deployment: &LocalDeployment, expected: usize) -> BenchResult<()> {
    let check = || async {
        let status = deployment
            .status()
            .await
            .map_err(|error| error.to_string())?;
        let mut names = BTreeSet::new();
        for problem in status.zones.iter().flat_map(|zone| &zone.problems) {
            for key in problem.resource.iter().chain(&problem.related) {
                if problem.severity == Severity::Error && key.name.contains(OTHER_PREFIX) {
                    names.insert(key.name.clone());
                }
            }
        }
        if names.len() == expected {
            return Ok(());
        }
        Err(format!("these have one: {names:?}"))
    };
    Ok(wait_until("each rejected route has an error", TIMEOUT, check).await?)
}
