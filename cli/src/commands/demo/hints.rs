//! Hints that are printed once the demo is running.

use torii_local::LocalDeployment;

use super::activity::RESTART_DELAY;
use crate::error::Failure;

/// Port of plain HTTP on a control plane.
const HTTP_PORT: u16 = 5681;

/// Returns commands that the user can run as printed.
pub(super) async fn render(deployment: &LocalDeployment) -> Result<String, Failure> {
    let layout = deployment.layout();
    let mut text =
        "\nSend requests through the gateways. Each responds with the name of its zone:\n"
            .to_owned();
    for zone in deployment.zones() {
        let url = layout.gateway_url(zone.index);
        text.push_str(&format!("  curl -H 'Host: foo.example.com' {url}/\n"));
    }
    text.push_str(&format!(
        "\nKill a process, and watch it fail and recover. The demo restarts it after {} s:\n",
        RESTART_DELAY.as_secs()
    ));
    for zone in deployment.zones().iter().take(1) {
        for server in zone
            .gateway
            .iter()
            .chain(&zone.app)
            .chain([&zone.control_plane])
        {
            let id = server.id().await.unwrap_or_default();
            text.push_str(&format!("  kill -9 {id:<10} # {}\n", server.name()));
        }
    }
    let context = layout.global_context();
    text.push_str(&format!(
        "\nIn another terminal:\n  export TORII_CONFIG={}\n  torii console\n  torii status\n  torii get meshgatewayroute edge-gateway-route -o \
         yaml\n  torii apply --wait -f …\n\nLogs are in {}\nCtrl-C stops everything.\n",
        context.display(),
        layout.log_dir().display()
    ));
    let (node, link) = deployment.client()?.login_link().await?;
    let node = node.trim_start_matches("https://");
    let host = node.rsplit_once(':').map_or(node, |(host, _)| host);
    text.push_str(&format!(
        "\nOpen the console. The link works once, within {} minutes:\n  http://{host}:{HTTP_PORT}{}\n",
        link.valid_for_seconds / 60,
        link.path
    ));
    Ok(text)
}
