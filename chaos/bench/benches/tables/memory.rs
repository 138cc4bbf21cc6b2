//! Memory that a zone needs for itself: with nothing to do, and with many routes.

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use tokio::runtime::Runtime;
use torii_local::{Playground, PlaygroundOptions};

use torii_testing::proc_stats::resident_mib;

/// Until a process has given back what a change took.
const QUIET: Duration = Duration::from_secs(30);
const ROUTES: usize = 500;

/// Resident memory in MiB of a zone with one gateway: idle, and with 500 more routes.
pub(crate) fn of_zone(runtime: &Runtime, envoy: &Path) -> Result<[f64; 2], Box<dyn Error>> {
    let binary = torii_testing::torii_binary();
    let options = PlaygroundOptions::new(&binary)
        .envoy(envoy)
        .nodes(1)
        .zones(&["east"]);
    runtime.block_on(async {
        let site = Playground::start(options).await?;
        let zone = site.zone("east")?.control_plane.id().await;
        let zone = zone.ok_or("the zone does not run")?;
        tokio::time::sleep(QUIET).await;
        let idle = resident_mib(zone)?;
        site.apply_and_wait(&routes()?).await?;
        tokio::time::sleep(QUIET).await;
        let busy = resident_mib(zone)?;
        site.stop().await;
        Ok([idle, busy])
    })
}

fn routes() -> Result<String, std::fmt::Error> {
    let mut all = String::new();
    for route in 0..ROUTES {
        writeln!(
            all,
            "---\n{{type: MeshGatewayRoute, mesh: default, name: other-{route}, selectors: [{{match: {{kuma.io/service: edge-gateway}}}}], \
             conf: {{http: {{rules: [{{matches: [{{path: {{match: PREFIX, value: /other/{route}}}}}], backends: [{{destination: \
             {{kuma.io/service: demo-app_kuma-demo_svc_5000}}}}]}}]}}}}}}"
        )?;
    }
    Ok(all)
}
