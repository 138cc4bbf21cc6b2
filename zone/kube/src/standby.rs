//! Lets a control plane without a volume run as a Deployment (decision 019).
//!
//! One replica is active, and the others stand by without data. A standby takes over by restoring the state
//! Secrets and reading the cluster's objects. It does so when it gets the Lease, and also without the Lease if it
//! can reach no active replica. Only the holder of the Lease writes to the cluster. A replica that finds another
//! one leading retires: it stops, and deletes its pod, so that a new standby replaces it. So does a leader
//! whose proxies have moved to another replica, because it would report them as disconnected.

mod peers;
mod state_file;
mod while_active;

use std::path::Path;
use std::time::Duration;

use kube::Client;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use torii_api_types::status::{ControlPlaneRole, ProxyState};
use torii_runtime::{Backoff, Blocker};

use crate::config::{KubeFlags, StandbyFlags};
use crate::control_plane::ControlPlaneClient;
use crate::leader_election::LeaderElector;
use crate::recovery::{StateError, StateSecret};
use peers::Peers;
use state_file::{ReplicaState, StateFile};

pub(crate) use peers::LEADER_PATH;
pub(crate) use while_active::while_active;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time without a reachable active replica after which a standby does not wait for the Lease. It is then ready
/// before the proxies have noticed the loss, which takes them 10 s.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(4);
/// Time for which a leader must have lost its proxies before it gives way. A new leader gets them sooner.
const ISOLATION_TIMEOUT: Duration = Duration::from_secs(15);
/// Time in which a deleted pod is replaced, if it is to be.
const REPLACEMENT_TIME: Duration = Duration::from_secs(5);
/// Time in which every node learns that the Service has another endpoint.
const PROPAGATION_TIME: Duration = Duration::from_secs(2);

/// What a replica does at the moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Duty {
    /// Its control plane does not have the cluster's objects yet.
    #[default]
    Starting,
    /// It serves proxies and webhooks.
    Serving,
    /// It also holds the Lease, and runs the controllers.
    Leading,
}

/// This replica among those of its Deployment.
pub(crate) struct Standby {
    peers: Peers,
    state: StateFile,
    secrets: Vec<StateSecret>,
}

impl Standby {
    /// Starts to watch the other replicas. Returns `None` if the control plane is no Deployment.
    pub(crate) fn start(flags: &KubeFlags, client: &Client, identity: &str) -> Option<Self> {
        let StandbyFlags {
            deployment: Some(deployment),
            state_file: Some(state_file),
        } = &flags.standby
        else {
            return None;
        };
        let contexts = [
            (ControlPlaneRole::Global, &flags.control_plane_context),
            (ControlPlaneRole::Zone, flags.zone_context.as_ref()?),
        ];
        let secrets = contexts.map(|(role, context)| {
            let data_dir = context.parent().unwrap_or_else(|| Path::new("."));
            StateSecret::new(client.clone(), &flags.namespace, identity, role, data_dir)
        });
        let port = flags.diagnostics_address.port();
        Some(Self {
            peers: Peers::watch(client, &flags.namespace, deployment, identity, port),
            state: StateFile::new(state_file),
            secrets: secrets.into(),
        })
    }

    /// Returns when this replica is active. Until then, it is ready once it has seen another one lead.
    pub(crate) async fn wait_for_turn(&self, elector: &mut LeaderElector, blocker: &Blocker) {
        match self.state.read() {
            ReplicaState::Standby => blocker.block("no replica is active yet"),
            ReplicaState::Active => return,
            ReplicaState::Retired => match self.replace_pod(blocker).await {},
        }
        let mut has_seen_leader = false;
        let mut reached_at = Instant::now();
        let mut last_error = String::new();
        loop {
            let is_holder = elector.poll().await;
            if self.peers.reaches_active(elector.holder()).await {
                reached_at = Instant::now();
            }
            if is_holder || reached_at.elapsed() >= UNREACHABLE_TIMEOUT {
                match Box::pin(self.activate(is_holder, elector.holder())).await {
                    Ok(true) => return blocker.block("the control plane is starting"),
                    Ok(false) => {}
                    Err(error) if error.to_string() == last_error => {}
                    Err(error) => {
                        tracing::warn!(%error, "failed to take over; retrying");
                        last_error = error.to_string();
                        if is_holder {
                            blocker.block(&last_error);
                            has_seen_leader = false;
                        }
                    }
                }
            } else if !has_seen_leader && self.peers.another_leads().await {
                tracing::info!("another replica is active; standing by");
                blocker.clear();
                has_seen_leader = true;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Restores the Secrets and lets the other containers start. Returns whether it has.
    async fn activate(&self, is_holder: bool, holder: &str) -> Result<bool, StateError> {
        let mut is_restored = true;
        for secret in &self.secrets {
            is_restored &= secret.restore().await?;
        }
        // Only the holder may create a new control plane. And the reads may have waited for the end of a partition.
        if !is_holder && (!is_restored || self.peers.reaches_active(holder).await) {
            return Ok(false);
        }
        self.state.write(ReplicaState::Active)?;
        tracing::info!(has_lease = is_holder, "taking over as the active replica");
        Ok(true)
    }

    /// Keeps the Service on the replicas that serve. Returns when another one leads, and this one has retired.
    pub(crate) async fn follow_peers(&self, mut duties: watch::Receiver<Duty>) {
        let mut has_evicted_others = false;
        loop {
            let duty = *duties.borrow_and_update();
            if duty != Duty::Leading && self.peers.another_leads().await {
                return self.retire();
            }
            if duty != Duty::Starting {
                self.peers.join_service().await;
            }
            // Only once, because a replica that joins later serves proxies that cannot reach this one.
            has_evicted_others = duty == Duty::Leading
                && (has_evicted_others || self.peers.remove_others_from_service().await);
            let _ = tokio::time::timeout(POLL_INTERVAL, duties.changed()).await;
        }
    }

    /// Returns when this replica leads, but its node is cut off from the others: it cannot reach another replica
    /// that serves, and most proxies have left it. Without the second condition, the other one may be cut off.
    pub(crate) async fn wait_until_isolated(
        &self,
        zone: &ControlPlaneClient,
        duty: &watch::Sender<Duty>,
    ) {
        let mut connected_at = Instant::now();
        while connected_at.elapsed() < ISOLATION_TIMEOUT {
            sleep(POLL_INTERVAL).await;
            let is_leading = *duty.borrow() == Duty::Leading;
            if !is_leading
                || !self.peers.has_unreachable_rival().await
                || !has_lost_most_proxies(zone).await
            {
                connected_at = Instant::now();
            }
        }
    }

    /// Returns whether another replica has saved a state since this one restored its own. Waits for the answer.
    pub(crate) async fn is_superseded(&self) -> bool {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(2));
        for secret in &self.secrets {
            loop {
                match secret.is_superseded().await {
                    Ok(true) => return true,
                    Ok(false) => break,
                    Err(error) => tracing::warn!(%error, "failed to read a state Secret; retrying"),
                }
                backoff.wait().await;
            }
        }
        false
    }

    /// Saves what has changed since the last time. Call it only while the Lease is held.
    pub(crate) async fn save(&self) {
        for secret in &self.secrets {
            if let Err(error) = Box::pin(secret.save()).await {
                tracing::warn!(%error, "failed to save the last state for the next replica");
            }
        }
    }

    /// Returns when another replica has taken over, or when none is left that could.
    pub(crate) async fn wait_for_successor(&self) {
        tracing::info!("serving until another replica has taken over");
        let mut had_peers_at = Instant::now();
        while had_peers_at.elapsed() < REPLACEMENT_TIME {
            if self.peers.another_leads().await {
                return sleep(PROPAGATION_TIME).await;
            }
            if self.peers.any_remains() {
                had_peers_at = Instant::now();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Stops the control planes of this pod for good, if they have started.
    pub(crate) fn retire(&self) {
        if self.state.read() != ReplicaState::Active {
            return;
        }
        tracing::info!("stopping the control plane of this replica");
        if let Err(error) = self.state.write(ReplicaState::Retired) {
            tracing::error!(%error, "failed to stop the control plane");
        }
    }

    /// Deletes this pod, whose data is out of date, and waits to be stopped.
    pub(crate) async fn replace_pod(&self, blocker: &Blocker) -> ! {
        blocker.block("another replica has taken over; this pod is being replaced");
        let mut backoff = Backoff::new(POLL_INTERVAL, Duration::from_secs(10));
        while let Err(error) = self.peers.delete_own_pod().await {
            tracing::warn!(%error, "failed to delete this pod; retrying");
            backoff.wait().await;
        }
        std::future::pending().await
    }
}

/// Returns `false` if the zone does not answer.
async fn has_lost_most_proxies(zone: &ControlPlaneClient) -> bool {
    let Ok(status) = zone.status().await else {
        return false;
    };
    let proxies = status.zones.iter().flat_map(|zone| &zone.proxies);
    let lost = proxies
        .clone()
        .filter(|proxy| proxy.state == ProxyState::Disconnected);
    2 * lost.count() > proxies.count()
}
