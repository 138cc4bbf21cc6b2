//! Brings a zone that was restored from its Secret up to date with the cluster. Until then it refuses
//! proxies, which would otherwise lose their routes.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::SetOnce;
use tokio::task::JoinSet;
use torii_api_types::maintenance::AWAITS_CLUSTER_FILE;
use torii_resource::Mode;

use super::leader::{pod_origin, supervise};
use super::{Replica, Started};
use crate::cluster::{Leadership, WatchReadiness};
use crate::connections::ControlPlaneClients;
use crate::control_plane::ConnectedControlPlane;
use crate::events::EventRecorder;
use crate::gateway_api::{self, GatewayApiContext, ProvisionerLink};
use crate::pods;
use crate::resource_sync::{self, ResourceSyncContext};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_secs(5);

impl Replica {
    /// Returns when the zone accepts proxies, with the tasks that keep it up to date until they are dropped.
    ///
    /// They write nothing to the cluster, and need no Lease: a standby may never get it, and the other nodes of a
    /// zone get their join tokens only afterward.
    pub(super) async fn catch_up(
        &self,
        clients: &ControlPlaneClients,
        started: &Started,
    ) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        let Some(zone) = clients.zone() else {
            return tasks;
        };
        let marker = zone.data_dir.join(AWAITS_CLUSTER_FILE);
        if !marker.exists() {
            return tasks;
        }
        tracing::info!("writing the cluster's objects to the restored zone");
        let origin = pod_origin(&started.origin, zone);
        if let Err(reason) =
            pods::delete_orphans(&self.client, &self.scope, &zone.client, &origin).await
        {
            tracing::warn!(
                reason,
                "failed to delete the Dataplanes of deleted pods; their controller will retry"
            );
        }
        for settled in self.start_forwarding(clients, started, &mut tasks) {
            settled.wait().await;
        }
        if clients.zone.is_some() {
            wait_for_sync(&clients.primary, zone).await;
        }
        while let Err(error) = fs::remove_file(&marker) {
            tracing::warn!(%error, "failed to delete {AWAITS_CLUSTER_FILE}; retrying");
            tokio::time::sleep(RETRY_DELAY).await;
        }
        tracing::info!("the restored zone has the cluster's objects");
        tasks
    }

    /// Returns what each of the new tasks sets once its control plane has all objects that it does not reject.
    fn start_forwarding(
        &self,
        clients: &ControlPlaneClients,
        started: &Started,
        tasks: &mut JoinSet<()>,
    ) -> Vec<Arc<SetOnce<()>>> {
        let mut all = Vec::new();
        for (target, kinds) in clients.sync_targets() {
            let context = GatewayApiContext {
                client: self.client.clone(),
                leadership: Leadership::permanent(),
                scope: self.scope.clone(),
                readiness: WatchReadiness::default(),
                control_plane: target.client.clone(),
                origin: started.origin.clone(),
                is_shared: clients.is_shared(),
                provisioner: (target.mode() != Mode::Global).then(ProvisionerLink::default),
                events: None,
            };
            let settled = Arc::new(SetOnce::new());
            all.push(Arc::clone(&settled));
            let start = move || gateway_api::forward(context.clone(), Arc::clone(&settled));
            tasks.spawn(supervise(gateway_api::CONTROLLER, start));
            // A zone with volumes has recovered Kuma's kinds from a global control plane that has not lost them.
            if self.standby.is_none() {
                continue;
            }
            let settled = Arc::new(SetOnce::new());
            all.push(Arc::clone(&settled));
            let context = ResourceSyncContext {
                client: self.client.clone(),
                leadership: Leadership::permanent(),
                scope: self.scope.clone(),
                readiness: WatchReadiness::default(),
                control_plane: target.client.clone(),
                kinds,
                writes_status: false,
                origin: started.origin.clone(),
                // Without its writer, it drops the Events.
                events: EventRecorder::new(self.client.clone(), Leadership::permanent()).0,
                settled: Some(settled),
            };
            let start = move || resource_sync::start(context.clone());
            tasks.spawn(supervise(resource_sync::CONTROLLER, start));
        }
        all
    }
}

/// Waits until a zone has stored what its global control plane has now.
async fn wait_for_sync(global: &ConnectedControlPlane, zone: &ConnectedControlPlane) {
    let mut wanted = None;
    loop {
        if let Ok(status) = global.client.status().await {
            let wanted = *wanted.get_or_insert((status.epoch, status.revision));
            let mut zones = status.zones.iter();
            if zones.any(|found| {
                found.name == zone.status.name && (found.epoch, found.revision) >= wanted
            }) {
                return;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
