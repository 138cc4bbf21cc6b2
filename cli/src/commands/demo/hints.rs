//! Hints that are printed once the demo is running.

use torii_local::Playground;

/// Returns commands that the user can run as printed.
pub(super) fn render(playground: &Playground) -> String {
    let layout = playground.layout();
    let mut text =
        "\nSend requests through the gateways. Each responds with the name of its zone:\n"
            .to_owned();
    for zone in playground.zones() {
        let url = layout.gateway_url(zone.index);
        text.push_str(&format!("  curl -H 'Host: foo.example.com' {url}/\n"));
    }
    let context = layout.global_context();
    text.push_str(&format!(
        "\nIn another terminal:\n  export TORII_CONFIG={}\n  torii status\n  torii get meshgatewayroute edge-gateway-route -o \
         yaml\n  torii apply --wait -f …\n\nLogs are in {}\nCtrl-C stops everything.\n",
        context.display(),
        layout.log_dir().display()
    ));
    text
}
