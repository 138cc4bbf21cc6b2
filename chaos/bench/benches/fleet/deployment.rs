//! One candidate: a global node with its routes, its real zones and the credentials of its
//! simulated zones.

use std::cell::Cell;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::runtime::Handle;
use tonic::transport::Certificate;

use torii_api_types::status::{PropagationStatus, WaitRequest};
use torii_api_types::tokens::ZoneTokenRequest;
use torii_client::RestClient;
use torii_local::{LocalDeployment, LocalOptions};
use torii_resource::Kind as _;
use torii_resource::kinds::MeshGatewayRoute;

use crate::simulated::{SimulatedConfig, SimulatedZone, Storage};
use crate::{Fallible, TIMEOUT};

/// Number of zones that connect for the first time together.
const REGISTRATION_BATCH: usize = 50;
/// Interval at which a real zone is asked whether it has a change.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A committed change to the first route.
#[derive(Debug)]
pub(crate) struct RouteChange {
    pub(crate) revision: u64,
    /// The route's new path.
    path: String,
}

/// A running candidate.
pub(crate) struct Fleet {
    local: LocalDeployment,
    global: RestClient,
    real: Vec<RestClient>,
    pub(crate) simulated: Vec<Arc<SimulatedConfig>>,
    changes: Cell<usize>,
}

impl Fleet {
    /// Starts `binary` with default settings, registers all zones and creates the routes. Leaves
    /// the candidate [suspended](Self::suspend).
    pub(crate) async fn start(
        binary: &Path,
        (real, simulated): (usize, usize),
        routes: usize,
    ) -> Fallible<Self> {
        let options = LocalOptions::new(&torii_testing::torii_binary()).mesh_gateway();
        let mut options = options.binary(binary).nodes(1).without_gateways();
        options.apps = false;
        options.zones = (0..real).map(|index| format!("real-{index}")).collect();
        let local = LocalDeployment::start(options).await?;
        let zones = local
            .layout()
            .zones
            .iter()
            .map(|zone| local.zone_client(zone));
        let mut fleet = Self {
            global: local.client()?,
            real: zones.collect::<Result<_, _>>()?,
            local,
            simulated: Vec::new(),
            changes: Cell::new(0),
        };
        fleet.register(simulated).await?;
        let routes = (0..routes).map(|index| route(index, &format!("/route/{index}")));
        let documents: Vec<_> = [torii_local::kuma::gateway()]
            .into_iter()
            .chain(routes)
            .collect();
        fleet.apply(documents.join("---\n")).await?;
        fleet.wait_for_real(&fleet.change().await?).await?;
        fleet.suspend().await?;
        Ok(fleet)
    }

    /// Connects each simulated zone once. The first connection of a zone writes to the store, and a
    /// reconnect does not.
    async fn register(&mut self, count: usize) -> Fallible<()> {
        let layout = self.local.layout();
        let global_ca = Certificate::from_pem(std::fs::read(layout.global_ca())?);
        for index in 0..count {
            let request = ZoneTokenRequest {
                zone: format!("simulated-{index}"),
                scope: Some(vec!["cp".to_owned()]),
                valid_for: "24h".to_owned(),
                no_renewal: false,
            };
            let first = Ipv4Addr::new(127, 31, 0, 1).to_bits();
            self.simulated.push(Arc::new(SimulatedConfig {
                token: self.global.issue_zone_token(&request).await?,
                name: request.zone,
                address: Ipv4Addr::from_bits(first + u32::try_from(index)?),
                global: layout.node_address(0),
                global_ca: global_ca.clone(),
            }));
        }
        for batch in self.simulated.chunks(REGISTRATION_BATCH) {
            for zone in &connect(batch, &Handle::current()) {
                zone.wait_for(1).await?;
            }
        }
        Ok(())
    }

    /// Pauses the real zones and kills the global node, so that the candidate uses no CPU time.
    pub(crate) async fn suspend(&self) -> Fallible<()> {
        for zone in self.local.zones() {
            zone.control_plane.freeze(true).await;
        }
        self.local.global(0)?.kill9().await;
        Ok(())
    }

    /// Starts the global node and returns its process ID.
    pub(crate) async fn start_global(&self) -> Fallible<u32> {
        let global = self.local.global(0)?;
        global.start().await?;
        self.local.wait_global_ready(0).await?;
        Ok(global.id().await.ok_or("the global node is not running")?)
    }

    /// Continues the real zones. They find their connections closed and reconnect.
    pub(crate) async fn resume_zones(&self) {
        for zone in self.local.zones() {
            zone.control_plane.freeze(false).await;
        }
    }

    /// Changes one route.
    pub(crate) async fn change(&self) -> Fallible<RouteChange> {
        self.changes.set(self.changes.get() + 1);
        let path = format!("/change/{}/", self.changes.get());
        let revision = self.apply(route(0, &path)).await?;
        Ok(RouteChange { revision, path })
    }

    async fn apply(&self, documents: String) -> Fallible<u64> {
        let locate = |index, field: &str| format!("document {index}, {field}");
        Ok(self.global.apply(documents, locate).await?.revision)
    }

    /// Waits until the API of every real zone returns the changed route. Unlike the status, this
    /// costs the global node nothing.
    pub(crate) async fn wait_for_real(&self, change: &RouteChange) -> Fallible<()> {
        let has_change = async |zone: &RestClient| {
            let route = zone
                .get(&MeshGatewayRoute::DESCRIPTOR, "default", "route-0")
                .await;
            route.is_ok_and(|route| route.to_string().contains(&change.path))
        };
        let zones = self.real.iter().map(|zone| {
            tokio::time::timeout(TIMEOUT, async {
                while !has_change(zone).await {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            })
        });
        let waited = try_join_all(zones).await;
        waited.map_err(|_| format!("a real zone did not store {change:?}"))?;
        Ok(())
    }

    /// Waits, as `torii apply --wait` does, until the global node knows that `zones` zones have
    /// stored the change.
    pub(crate) async fn wait_for_status(&self, change: &RouteChange, zones: usize) -> Fallible<()> {
        let is_confirmed = |status: &PropagationStatus| {
            let confirmed = status
                .zones
                .iter()
                .filter(|zone| zone.has_revision(status.epoch, change.revision));
            confirmed.count() >= zones
        };
        let description = WaitRequest::default();
        let watching =
            self.global
                .watch_propagation(change.revision, &description, TIMEOUT, is_confirmed);
        match watching.await? {
            Some(status) if is_confirmed(&status) => Ok(()),
            _ => Err(format!("fewer than {zones} zones confirmed {change:?}").into()),
        }
    }

    /// Stops all processes.
    pub(crate) async fn stop(self) {
        self.resume_zones().await;
        self.local.stop().await;
    }
}

/// Connects simulated zones, all at once.
pub(crate) fn connect(zones: &[Arc<SimulatedConfig>], runtime: &Handle) -> Vec<SimulatedZone> {
    zones
        .iter()
        .map(|zone| SimulatedZone::start(zone, Storage::None, runtime))
        .collect()
}

fn route(index: usize, path: &str) -> String {
    format!(
        "\
type: MeshGatewayRoute
mesh: default
name: route-{index}
selectors:
  - match:
      kuma.io/service: edge-gateway
      port: http-8080
conf:
  http:
    rules:
      - matches:
          - path:
              match: PREFIX
              value: {path}
        backends:
          - destination:
              kuma.io/service: demo-app_kuma-demo_svc_5000
"
    )
}
