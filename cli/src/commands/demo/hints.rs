//! Hints that are printed once the demo is running.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use torii_client::RestClient;
use torii_local::LocalDeployment;
use torii_runtime::settings::loopback;

use super::activity::RESTART_DELAY;
use super::shop::{self, Shop};
use crate::error::Failure;

/// Port of plain HTTP on a control plane.
const HTTP_PORT: u16 = 5681;

/// Returns commands that the user can run as printed.
pub(super) async fn render(
    deployment: &LocalDeployment,
    shop: Option<&Shop>,
) -> Result<String, Failure> {
    let layout = deployment.layout();
    let host = super::host(shop);
    let mut text =
        "\nSend requests through the gateways. A backend responds with the name of its zone:\n"
            .to_owned();
    for zone in deployment.zones() {
        let url = layout.gateway_url(zone.index);
        text.push_str(&format!("  curl -H 'Host: {host}' {url}/\n"));
    }
    let commands = if shop.is_some() {
        let url = layout.gateway_url(0);
        text.push_str(&format!(
            "  curl -H 'Host: {host}' {url}/checkout   # nine in ten go from east to west\n"
        ));
        text.push_str(&format!(
            "  curl -i -H 'Host: {host}' {url}{}   # 503 while east is drained or app-east is down\n",
            shop::HEALTH_PATH
        ));
        format!(
            "  torii get httproutes\n  torii explain http://{host}:8080/checkout\n  torii apply --wait -f {}   # after you have edited it\n  \
             torii zone drain east --close-connections-after 10s --wait   # the demo's clients move to west\n  torii zone undrain east\n\n\
             Roll out a bad route. After a baseline of 30 s, east serves it and rolls it back. West never gets it:\n  \
             torii apply --rollout -f {}\n  torii rollout status --wait   # or open Rollouts in the console\n",
            shop::routes_file(deployment).display(),
            super::rollout::bad_route_file(deployment).display()
        )
    } else {
        String::new()
    };
    text.push_str(&format!(
        "\nKill a process, and watch it fail and recover. The demo restarts it after {} s:\n",
        RESTART_DELAY.as_secs()
    ));
    for zone in deployment.zones().iter().take(1) {
        let gateway = shop.and_then(|shop| shop.gateways.first());
        for server in gateway
            .into_iter()
            .chain(&zone.gateway)
            .chain(&zone.app)
            .chain([&zone.control_plane])
        {
            let id = server.id().await.unwrap_or_default();
            text.push_str(&format!("  kill -9 {id:<10} # {}\n", server.name()));
        }
    }
    if shop.is_some() {
        text.push_str("While app-east is down, the gateway in east gets / from west.\n");
    }
    let context = layout.global_context();
    text.push_str(&format!(
        "\nIn another terminal:\n  export TORII_CONFIG={}\n  torii console\n  torii status\n{commands}\nLogs are in {}\nCtrl-C stops everything.\n",
        context.display(),
        layout.log_dir().display()
    ));
    text.push_str(&console_link(&deployment.client()?).await?);
    Ok(text)
}

/// Returns a sentence with a login link for the console on this host. The control plane must run with
/// `--http`, because browsers do not trust its CA.
pub(in crate::commands) async fn console_link(client: &RestClient) -> Result<String, Failure> {
    let (node, link) = client.login_link().await?;
    let address = node.trim_start_matches("https://").trim_end_matches('/');
    let address = address.parse().map(|node: SocketAddr| loopback(node.ip()));
    Ok(format!(
        "\nOpen the console. The link works once, within {} minutes:\n  http://{}{}\n",
        link.valid_for_seconds / 60,
        SocketAddr::new(
            address.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)),
            HTTP_PORT
        ),
        link.path
    ))
}
