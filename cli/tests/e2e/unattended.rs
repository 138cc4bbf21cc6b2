//! A gateway keeps serving through what happens to an unattended site: restarts without
//! a control plane, expiring tokens, upgrades and overload.

mod certificates;
mod mesh_ca;
mod overload;
mod reload;
mod saved_config;
mod token_renewal;
mod zone_nodes;

use torii_local::{LocalDeployment, wait_until};

use crate::{DEADLINE, with_envoy};

/// Adds a measurement to `target/bench/unattended.json`.
pub(crate) fn record(key: &str, value: impl Into<serde_json::Value>) {
    let dir = crate::binary().ancestors().nth(2).unwrap().join("bench");
    let file = dir.join("unattended.json");
    let saved = std::fs::read(&file).unwrap_or_default();
    let mut results: serde_json::Value = serde_json::from_slice(&saved).unwrap_or_default();
    results[key] = value.into();
    println!("{key}: {}", results[key]);
    std::fs::create_dir_all(dir).unwrap();
    std::fs::write(file, format!("{results:#}")).unwrap();
}

/// Starts one global node, and the zone `east` with a gateway.
async fn start() -> LocalDeployment {
    let options = with_envoy().nodes(1).zones(&["east"]);
    LocalDeployment::start(options).await.unwrap()
}

/// Waits until the log of a process has more than `count` lines with `text`.
async fn wait_for_log(deployment: &LocalDeployment, process: &str, text: &str, count: usize) {
    wait_until(text, DEADLINE, || async {
        let log = std::fs::read_to_string(deployment.layout().log(process)).unwrap();
        (log.matches(text).count() > count).then_some(()).ok_or(log)
    })
    .await
    .unwrap();
}

/// Waits until `torii` succeeds with these arguments and prints `text`.
async fn wait_for_output(deployment: &LocalDeployment, arguments: &[&str], text: &str) {
    wait_until(text, DEADLINE, || async {
        let output = deployment
            .torii(arguments, "")
            .await
            .map_err(|error| error.to_string())?;
        output.contains(text).then_some(()).ok_or(output)
    })
    .await
    .unwrap();
}
