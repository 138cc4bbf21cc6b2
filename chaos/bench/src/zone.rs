//! A real zone with mTLS, and the Dataplanes of its simulated sidecars.

use std::error::Error;
use std::time::{Duration, Instant};

use torii_local::{LocalDeployment, LocalOptions};
use torii_testing::proc_stats::cpu_seconds;

use crate::pods;

pub const ZONE: &str = "east";
/// Number of documents per write, as in `torii-kube`.
const BATCH_SIZE: usize = 200;
/// The zone counts as idle if it uses less than `IDLE_CPU_SHARE` of a core for this long.
const IDLE_WINDOW: Duration = Duration::from_secs(4);
const IDLE_CPU_SHARE: f64 = 0.03;
/// Timeout for every wait. An unoptimized zone takes minutes to configure the sidecars.
pub const TIMEOUT: Duration = Duration::from_secs(1800);

pub type BenchResult<T> = Result<T, Box<dyn Error>>;

/// The zone under test.
pub struct SidecarZone {
    pub deployment: LocalDeployment,
    pub pid: u32,
    /// Names of the Dataplanes whose sidecars connect.
    pub clients: Vec<String>,
}

impl SidecarZone {
    /// Starts a zone at 127.0.`net`.x, whose `proxies` sidecars are replicas of the first
    /// `workloads` Services.
    pub async fn start(net: u8, workloads: usize, proxies: usize) -> BenchResult<Self> {
        let binary = torii_testing::torii_binary();
        let options = LocalOptions::new(&binary).nodes(1).zones(&[ZONE]);
        let mut options = options.without_gateways();
        (options.net, options.apps) = (Some(net), false);
        let deployment = LocalDeployment::start(options).await?;
        let pid = deployment.zone(ZONE)?.control_plane.id().await;
        let pid = pid.ok_or("zone control plane is not running")?;
        deployment.apply(pods::MESH).await?;
        let replicas = || (0..proxies).map(|n| (n % workloads, 1 + n / workloads));
        let zone = Self {
            deployment,
            pid,
            clients: replicas().map(pods::dataplane_name).collect(),
        };
        zone.write(replicas().map(pods::dataplane).collect())
            .await?;
        Ok(zone)
    }

    pub async fn write(&self, documents: Vec<String>) -> BenchResult<()> {
        let client = self.deployment.zone_client(ZONE)?;
        for batch in documents.chunks(BATCH_SIZE) {
            client
                .apply(batch.join("\n---\n"), |n, _| n.to_string())
                .await?;
        }
        Ok(())
    }

    /// Waits until the zone is idle, and returns the share of a core that it then uses.
    pub async fn wait_until_idle(&self) -> BenchResult<f64> {
        let started = Instant::now();
        while started.elapsed() < TIMEOUT {
            let before = cpu_seconds(self.pid)?;
            tokio::time::sleep(IDLE_WINDOW).await;
            let share = (cpu_seconds(self.pid)? - before) / IDLE_WINDOW.as_secs_f64();
            if share < IDLE_CPU_SHARE {
                return Ok(share);
            }
        }
        Err("timed out waiting for the zone to become idle".into())
    }
}

/// Reads a number from an environment variable, or returns `default`.
pub fn env_number(variable: &str, default: usize) -> usize {
    let value = std::env::var(variable).ok();
    value.and_then(|text| text.parse().ok()).unwrap_or(default)
}
