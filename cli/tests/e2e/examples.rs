//! Tests the examples in `deploy/examples`. Each is applied unmodified, and the commands in its
//! README must print the documented output.
//!
//! Each test starts one deployment and runs its examples in sequence, each replacing the previous
//! one. Checks that cannot be written as shell commands are implemented here.

mod backend;
mod certificates;
mod listeners;
mod mesh;
mod protocols;
mod routes;
pub(crate) mod runner;
mod tls;
mod transparent_proxy;
mod tunnel;
mod zones;

use std::path::Path;

use runner::{ExampleRunner, find_files, repository_root};
use torii_local::LocalDeployment;

use crate::{with_mesh_gateway, without_envoy};

/// Starts a deployment with one zone, `east`, and the services that most examples use.
async fn start_deployment() -> (LocalDeployment, ExampleRunner) {
    let options = with_mesh_gateway();
    let envoy = options.envoy.clone().unwrap();
    let deployment = LocalDeployment::start(options.nodes(1).zones(&["east"]))
        .await
        .unwrap();
    let mut runner = ExampleRunner::new(&deployment, &envoy);
    runner.run_example("services").await;
    (deployment, runner)
}

pub(crate) async fn stop_deployment(deployment: LocalDeployment, runner: ExampleRunner) {
    runner.stop().await;
    deployment.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs curl"]
async fn rest_api_docs_examples_match_output() {
    let deployment = LocalDeployment::start(without_envoy().nodes(1).zones(&[]))
        .await
        .unwrap();
    let mut runner = ExampleRunner::new(&deployment, Path::new("envoy"));
    runner.run_page("docs/reference/rest-api.md").await;
    stop_deployment(deployment, runner).await;
}

#[test]
fn every_example_is_used_by_a_test() {
    let root = repository_root();
    let mut files = find_files(&root.join("cli/tests/e2e"), "rs");
    files.push(root.join("common/resource/tests/resource/examples.rs"));
    let tests: String = files
        .iter()
        .map(|file| std::fs::read_to_string(file).unwrap())
        .collect();
    // The commands in the top-level README and the tutorials are also run by a test.
    let pages = crate::docs::TUTORIALS
        .map(|page| std::fs::read_to_string(root.join(page)))
        .map(Result::unwrap)
        .concat();
    for entry in std::fs::read_dir(root.join("deploy/examples")).unwrap() {
        let entry = entry.unwrap();
        if !entry.path().is_dir() {
            continue;
        }
        let name = entry.file_name().into_string().unwrap();
        // Policy tests refer to their examples without the prefix.
        let short = name.strip_prefix("policy-").unwrap_or(&name);
        let is_used = tests.contains(&format!("\"{short}\""))
            || tests.contains(&format!("deploy/examples/{name}"))
            || pages.contains(&format!("deploy/examples/{name}"));
        assert!(is_used, "no test uses deploy/examples/{name}");
    }
}
