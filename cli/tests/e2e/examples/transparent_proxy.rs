//! Examples that install the transparent proxy. They run in their own network namespace, which
//! requires root.

use torii_local::LocalDeployment;

use super::runner::ExampleRunner;
use super::stop_deployment;
use crate::transparent_proxy::rerun_in_namespace;
use crate::with_envoy;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, nftables, curl, nginx"]
async fn applications_and_nginx_reach_services_by_hostname() {
    const TEST_NAME: &str =
        "examples::transparent_proxy::applications_and_nginx_reach_services_by_hostname";
    const IN_NAMESPACE_ENV: &str = "TORII_TEST_EXAMPLES_INSIDE";
    let options = with_envoy();
    let envoy = options.envoy.clone().unwrap();
    if std::env::var_os(IN_NAMESPACE_ENV).is_none() {
        rerun_in_namespace(TEST_NAME, IN_NAMESPACE_ENV, &envoy);
        return;
    }
    let deployment = LocalDeployment::start(options.nodes(1).without_gateways().zones(&["east"]))
        .await
        .unwrap();
    let mut runner = ExampleRunner::new(&deployment, &envoy);
    runner.install_fake_sudo();
    runner.run_example("hostnames-dns").await;
    runner.kill("proxies/visitor.yaml").await;
    runner.run_example("delegated-gateway/by-name").await;
    runner.kill("proxies/nginx.yaml").await;
    runner.run_example("delegated-gateway/kuma-3").await;
    stop_deployment(deployment, runner).await;
}
