//! A deployment with default settings: one global node, one zone, the demo application and a
//! gateway whose Envoy has one worker.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use torii_local::{LocalDeployment, LocalOptions, wait_until};
use torii_testing::proc_stats;

use crate::{Fallible, Run, documents};

const ZONE: &str = "east";
const TIMEOUT: Duration = Duration::from_secs(120);

/// The running processes, which are killed on drop.
pub(crate) struct Deployment<'a> {
    run: &'a Run,
    pub(crate) local: LocalDeployment,
}

impl<'a> Deployment<'a> {
    pub(crate) fn start(run: &'a Run, binary: &Path) -> Fallible<Self> {
        eprintln!("starting {}", binary.display());
        let options = LocalOptions::new(&run.current)
            .mesh_gateway()
            .binary(binary);
        let options = options.envoy(&run.envoy).nodes(1).zones(&[ZONE]);
        let local = run.runtime.block_on(LocalDeployment::start(options))?;
        Ok(Self { run, local })
    }

    /// Applies resources at the global control plane and waits until they are served.
    pub(crate) fn apply(&self, yaml: &str) -> Fallible<()> {
        self.run.runtime.block_on(self.local.apply_and_wait(yaml))?;
        Ok(())
    }

    /// Applies Dataplanes at the zone.
    pub(crate) fn register(&self, yaml: &str) -> Fallible<()> {
        let apply = self.local.torii_in(ZONE, &["apply", "-f", "-"], yaml);
        self.run.runtime.block_on(apply)?;
        Ok(())
    }

    /// Returns the address of the zone's processes.
    pub(crate) fn address(&self) -> Ipv4Addr {
        self.local.layout().zone_address(0)
    }

    pub(crate) fn gateway(&self) -> SocketAddr {
        (self.address(), 8080).into()
    }

    pub(crate) fn agent_id(&self) -> Fallible<u32> {
        let id = self.run.runtime.block_on(self.local.gateway(ZONE)?.id());
        Ok(id.ok_or("the gateway is not running")?)
    }

    pub(crate) fn envoy_id(&self) -> Fallible<u32> {
        proc_stats::child_id(self.agent_id()?)
    }

    /// Replaces the agent and its Envoy, and waits until the new ones serve the first route.
    pub(crate) async fn restart_gateway(&self) -> Fallible<()> {
        let gateway = self.local.gateway(ZONE)?;
        gateway.kill9().await;
        self.wait_until_serving(false).await?;
        gateway.start().await?;
        self.wait_until_serving(true).await
    }

    async fn wait_until_serving(&self, expected: bool) -> Fallible<()> {
        let condition = if expected {
            "Envoy serves"
        } else {
            "Envoy has exited"
        };
        let check = || async {
            let response = self.local.request(ZONE, &documents::path(0)).await;
            let status = response.map(|response| response.status);
            let is_serving = status.as_ref().is_ok_and(http::StatusCode::is_success);
            (is_serving == expected)
                .then_some(())
                .ok_or_else(|| format!("{status:?}"))
        };
        Ok(wait_until(condition, TIMEOUT, check).await?)
    }
}
