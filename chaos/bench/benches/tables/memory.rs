//! Measures a zone control plane's memory use when idle and with many routes.

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use tokio::runtime::Runtime;
use torii_local::{LocalDeployment, LocalOptions};

use torii_testing::proc_stats::resident_mib;

/// Time for a process to release the memory that it allocated for a change.
const SETTLE_TIME: Duration = Duration::from_secs(30);
const ROUTES: usize = 500;

/// Returns the resident memory in MiB of a zone control plane with one gateway: idle, and with 500
/// more routes.
pub(crate) fn measure_zone(runtime: &Runtime, envoy: &Path) -> Result<[f64; 2], Box<dyn Error>> {
    let binary = torii_testing::torii_binary();
    let options = LocalOptions::new(&binary)
        .mesh_gateway()
        .envoy(envoy)
        .nodes(1)
        .zones(&["east"]);
    runtime.block_on(async {
        let deployment = LocalDeployment::start(options).await?;
        let zone = deployment.zone("east")?.control_plane.id().await;
        let zone = zone.ok_or("zone control plane is not running")?;
        tokio::time::sleep(SETTLE_TIME).await;
        let idle = resident_mib(zone)?;
        deployment.apply_and_wait(&routes()?).await?;
        tokio::time::sleep(SETTLE_TIME).await;
        let busy = resident_mib(zone)?;
        deployment.stop().await;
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
