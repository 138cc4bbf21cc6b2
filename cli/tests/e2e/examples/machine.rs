//! Examples that change the rules of a machine: each gets one of its own, which only root can have.

use torii_local::Playground;

use super::end;
use super::reader::Reader;
use crate::transparent_proxy::{has_machines, pass_on_a_machine};
use crate::with_envoy;

#[tokio::test(flavor = "multi_thread")]
async fn applications_and_nginx_ask_for_services_by_name() {
    const NAME: &str = "examples::machine::applications_and_nginx_ask_for_services_by_name";
    const INSIDE: &str = "TORII_TEST_EXAMPLES_INSIDE";
    let Some(options) = with_envoy() else { return };
    let envoy = options.envoy.clone().unwrap();
    if std::env::var_os(INSIDE).is_none() {
        if has_machines() {
            pass_on_a_machine(NAME, INSIDE, &envoy);
        }
        return;
    }
    let site = Playground::start(options.nodes(1).without_gateways().zones(&["east"]));
    let site = site.await.unwrap();
    let mut reader = Reader::new(&site, &envoy);
    reader.can_become_others();
    reader.follow("names").await;
    reader.kill("proxies/visitor.yaml").await;
    if let Err(error) = std::process::Command::new("nginx").arg("-v").output() {
        torii_testing::skip("nginx", error);
    } else {
        reader.follow("delegated-gateway/by-name").await;
        reader.kill("proxies/nginx.yaml").await;
    }
    reader.follow("delegated-gateway/kuma-3").await;
    end(site, reader).await;
}
