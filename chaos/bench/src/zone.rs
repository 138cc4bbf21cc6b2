//! A real zone with mTLS, and the Dataplanes of its simulated sidecars.

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use torii_local::{LocalDeployment, LocalOptions, wait_until};
use torii_testing::proc_stats::cpu_seconds;

use crate::pods;
use crate::sidecars::Sidecars;

pub const ZONE: &str = "east";
/// Number of documents per write, as in `torii-kube`.
const BATCH_SIZE: usize = 200;
/// The zone counts as idle if it uses less than `IDLE_CPU_SHARE` of a core for this long.
const IDLE_WINDOW: Duration = Duration::from_secs(4);
const IDLE_CPU_SHARE: f64 = 0.03;
/// What each sidecar adds to that share, for the HTTP/2 pings of its connection.
const PING_CPU_SHARE: f64 = 0.000_05;
/// Number of sidecars of each Service in a [`ConnectedMesh`].
pub const REPLICAS: usize = 10;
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
    pub async fn start(
        binary: &Path,
        net: u8,
        workloads: usize,
        proxies: usize,
    ) -> BenchResult<Self> {
        let options = LocalOptions::new(&torii_testing::torii_binary())
            .mesh_gateway()
            .binary(binary);
        let mut options = options.nodes(1).zones(&[ZONE]).without_gateways();
        (options.net, options.apps) = (Some(net), false);
        let deployment = LocalDeployment::start(options).await?;
        let pid = deployment
            .zone(ZONE)?
            .control_plane
            .id()
            .await
            .ok_or("zone control plane is not running")?;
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
            if share < IDLE_CPU_SHARE + PING_CPU_SHARE * self.clients.len() as f64 {
                return Ok(share);
            }
        }
        Err("timed out waiting for the zone to become idle".into())
    }
}

/// An idle zone with `TORII_BENCH_PROXIES` (1,000) connected sidecars, each of which can reach every
/// Service.
pub struct ConnectedMesh {
    pub zone: SidecarZone,
    sidecars: Sidecars,
    /// The share of a core that the zone uses while nothing changes.
    idle: f64,
}

impl ConnectedMesh {
    /// Starts the zone at 127.0.`net`.x.
    pub async fn start(binary: &Path, net: u8) -> BenchResult<Self> {
        let services = env_number("TORII_BENCH_PROXIES", 1_000)
            .div_ceil(REPLICAS)
            .max(2);
        let zone = SidecarZone::start(binary, net, services, services * REPLICAS).await?;
        zone.write((0..services).flat_map(pods::service).collect())
            .await?;
        let sidecars = Sidecars::connect(&zone.deployment, &zone.clients).await?;
        sidecars.wait_for(services - 1).await?;
        let idle = zone.wait_until_idle().await?;
        Ok(Self {
            zone,
            sidecars,
            idle,
        })
    }

    /// Applies a policy that changes the routes of `selected` sidecars to the Service with this number.
    /// Returns the CPU time that this costs the zone, in seconds.
    pub async fn apply(
        &mut self,
        policy: &Value,
        selected: usize,
        service: usize,
    ) -> BenchResult<f64> {
        let zone = &self.zone;
        let sidecars = &self.sidecars;
        let expected = sidecars.route_updates(service) + selected;
        let before = cpu_seconds(zone.pid)?;
        let started = Instant::now();
        zone.deployment.apply(&policy.to_string()).await?;
        wait_until("the sidecars have the policy", TIMEOUT, || async {
            let updates = sidecars.route_updates(service);
            (updates >= expected)
                .then_some(())
                .ok_or_else(|| format!("{updates} of {expected}"))
        })
        .await?;
        // Include the last ACKs and the status report.
        self.idle = self.idle.min(zone.wait_until_idle().await?);
        let cpu = cpu_seconds(zone.pid)? - before - self.idle * started.elapsed().as_secs_f64();
        Ok(cpu.max(0.0))
    }
}

/// Returns a MeshTimeout for the HTTP requests from the sidecars of `target` to `to`.
pub fn mesh_timeout(name: &str, target: &Value, to: &Value, http: &Value) -> Value {
    json!({"type": "MeshTimeout", "mesh": "default", "name": name, "spec": {
        "targetRef": target,
        "to": [{"targetRef": to, "default": {"http": http}}],
    }})
}

/// Reads a number from an environment variable, or returns `default`.
pub fn env_number(variable: &str, default: usize) -> usize {
    let value = std::env::var(variable).ok();
    value.and_then(|text| text.parse().ok()).unwrap_or(default)
}
