//! A gateway keeps serving through what happens to a site that nobody attends to: restarts without
//! a control plane, expiring tokens, upgrades and overload.

mod certificates;
mod mesh_ca;
mod overload;
mod reload;
mod saved_config;
mod token_renewal;

use torii_local::{LocalDeployment, wait_until};

use crate::{DEADLINE, with_envoy};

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
        let output = deployment.torii(arguments, "").await;
        let output = output.map_err(|error| error.to_string())?;
        output.contains(text).then_some(()).ok_or(output)
    })
    .await
    .unwrap();
}
