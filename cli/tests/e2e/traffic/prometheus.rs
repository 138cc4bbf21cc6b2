//! A real Prometheus scrapes the demo, and evaluates the shipped dashboard and alerts.

use std::fs::{self, File};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use serde_json::{Value, json};
use tokio::process::{Child, Command};
use torii_local::{LocalDeployment, wait_until};

use super::RATE_LIMIT;
use crate::with_mesh_gateway;

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy");
/// Time for a condition. An error ratio may have to outweigh five minutes of earlier traffic.
const TIMEOUT: Duration = Duration::from_secs(360);

/// Makes Envoy reject a listener. The zone cannot withhold it, because its trials have no socket.
const REJECTED_TEMPLATE: &str = "
type: ProxyTemplate
mesh: default
name: rejected
selectors: [{match: {kuma.io/service: edge-gateway}}]
conf:
  imports: [gateway-proxy]
  modifications:
    - listener:
        operation: add
        value: |
          name: rejected
          address: {socketAddress: {address: 127.0.0.1, portValue: 18099}}
          socketOptions: [{level: 1, name: 9999, intValue: 1, state: STATE_PREBIND}]
          filterChains: [{}]
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-telemetry`"]
async fn dashboard_queries_return_data_and_alerts_fire() {
    let deployment = LocalDeployment::start(with_mesh_gateway()).await.unwrap();
    let _prometheus = start_prometheus(&deployment);
    // At a constant rate. Failing requests are retried, so in sequence they would take minutes to
    // outweigh the successful ones.
    let ticks = stream::repeat(Duration::from_millis(100)).then(tokio::time::sleep);
    let load = ticks.for_each_concurrent(100, |()| async {
        for (zone, index) in [("east", 0), ("west", 1)] {
            let _ = deployment.request(zone, "/").await;
            let url = deployment.layout().gateway_url(index);
            let _ = deployment.probe().get(&url, Some("unknown.test")).await;
        }
    });
    tokio::select! {
        () = load => {}
        () = Box::pin(check(&deployment)) => {}
    }
    deployment.stop().await;
}

async fn check(deployment: &LocalDeployment) {
    wait_for_data(deployment, "count(up == 1) == 5").await;
    let dashboard = fs::read_to_string(format!("{DEPLOY}/grafana/torii.json")).unwrap();
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    // The panels about changes show data only after a change, and one after a rejected change.
    let changed = torii_local::kuma::route_with_header("x-change", "1");
    deployment.apply_and_wait(&changed).await.unwrap();
    for alert in [
        "ToriiGatewayErrors",
        "ToriiRouteFailing",
        "ToriiConfigRejected",
        "ToriiControlPlaneDown",
        "ToriiDiskStalled",
    ] {
        let firing = query(deployment, &format!("ALERTS{{alertname='{alert}'}}")).await;
        assert_eq!(firing, Ok(Vec::new()), "{alert} fires without a cause");
    }
    deployment.apply(REJECTED_TEMPLATE).await.unwrap();
    for target in dashboard["panels"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|panel| panel["targets"].as_array().unwrap())
    {
        let expression = target["expr"].as_str().unwrap();
        let expression = expression.replace("$__rate_interval", "10m");
        wait_for_data(deployment, &expression.replace("$gateway", ".*")).await;
    }

    wait_for_alert(deployment, "ToriiConfigRejected").await;
    wait_for_alert(deployment, "ToriiGatewayNoRoute").await;
    let delete = ["delete", "proxytemplate", "rejected"];
    deployment.torii(&delete, "").await.unwrap();
    for zone in deployment.zones() {
        zone.app.as_ref().unwrap().kill9().await;
    }
    for alert in ["ToriiGatewayErrors", "ToriiRouteFailing", "ToriiOutage"] {
        wait_for_alert(deployment, alert).await;
    }
    deployment.apply(RATE_LIMIT).await.unwrap();
    wait_for_alert(deployment, "ToriiGatewayRateLimited").await;
    deployment.gateway("west").unwrap().kill9().await;
    wait_for_alert(deployment, "ToriiProxyDisconnected").await;
    for node in deployment.globals() {
        node.kill9().await;
    }
    wait_for_alert(deployment, "ToriiZoneDisconnected").await;
    wait_for_alert(deployment, "ToriiControlPlaneDown").await;
    let missing = "ALERTS{alertname='ToriiControlPlaneMissing',role='global'}";
    wait_for_data(deployment, missing).await;

    let rules = get(deployment, "rules").await.unwrap();
    for rule in rules["groups"][0]["rules"].as_array().unwrap() {
        assert_eq!(rule["health"], "ok", "{rule}");
    }
}

/// Starts Prometheus with the shipped rules, without their `for` delays of several minutes.
fn start_prometheus(deployment: &LocalDeployment) -> Child {
    let layout = deployment.layout();
    let rules = fs::read_to_string(format!("{DEPLOY}/alerts/torii.yaml")).unwrap();
    let rules = rules
        .lines()
        .filter(|line| !line.trim().starts_with("for: "));
    let rule_file = layout.file("rules.yaml");
    fs::write(&rule_file, rules.collect::<Vec<_>>().join("\n")).unwrap();
    let nodes = (0..3).map(|node| layout.node_address(node));
    let targets: Vec<_> = nodes
        .chain((0..2).map(|zone| layout.zone_address(zone)))
        .map(|address| format!("{address}:5680"))
        .collect();
    let config = json!({
        "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
        "rule_files": [rule_file],
        "scrape_configs": [{"job_name": "torii", "static_configs": [{"targets": targets}]}],
    });
    let file = layout.file("prometheus.yaml");
    fs::write(&file, config.to_string()).unwrap();
    Command::new("prometheus")
        .arg("--config.file")
        .arg(file)
        .arg("--storage.tsdb.path")
        .arg(layout.data_dir("prometheus"))
        .arg(format!(
            "--web.listen-address={}:9090",
            layout.zone_address(0)
        ))
        .stderr(File::create(layout.log("prometheus")).unwrap())
        .kill_on_drop(true)
        .spawn()
        .expect("`make test-telemetry` should have installed Prometheus")
}

/// Returns the `data` of a response of Prometheus's API.
async fn get(deployment: &LocalDeployment, path: &str) -> Result<Value, String> {
    let address = deployment.layout().zone_address(0);
    let url = format!("http://{address}:9090/api/v1/{path}");
    let body = deployment.probe().get(&url, None).await?.body;
    let mut answer: Value = serde_json::from_str(&body).map_err(|_| body.clone())?;
    assert_ne!(answer["errorType"], "bad_data", "{body}");
    (answer["status"] == "success")
        .then(|| answer["data"].take())
        .ok_or(body)
}

/// Returns the values of an instant query that are numbers.
async fn query(deployment: &LocalDeployment, expression: &str) -> Result<Vec<f64>, String> {
    let parameters = serde_urlencoded::to_string([("query", expression)]).unwrap();
    let data = get(deployment, &format!("query?{parameters}")).await?;
    let values = data["result"]
        .as_array()
        .unwrap()
        .iter()
        .map(|sample| sample["value"][1].as_str().unwrap().parse().unwrap());
    Ok(values.filter(|value: &f64| !value.is_nan()).collect())
}

async fn wait_for_data(deployment: &LocalDeployment, expression: &str) {
    let check = || async {
        let has_data = !query(deployment, expression).await?.is_empty();
        has_data.then_some(()).ok_or_else(|| "no data".to_owned())
    };
    wait_until(expression, TIMEOUT, check).await.unwrap();
}

async fn wait_for_alert(deployment: &LocalDeployment, alert: &str) {
    let firing = format!("ALERTS{{alertname='{alert}',alertstate='firing'}}");
    wait_for_data(deployment, &firing).await;
}
