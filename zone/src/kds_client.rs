//! The KDS client: one connection to the global control plane, carrying several streams that are
//! retried independently.
//!
//! `torii-kds` decides what to accept or reject. Losing the connection does not change what the
//! zone serves.

mod attestation;
mod connect;
mod digests;
mod global_nodes;
mod global_to_zone;
mod ingest;
mod insights;
mod kuma_admin;
mod liveness;
mod query;
mod query_stream;
mod revocations;
mod status_stream;
mod token_renewal;
mod traffic_stream;
mod zone_to_global;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use torii_api::ServerInfo;
use torii_api_types::hosts::HostProblem;
use torii_api_types::status::ProblemCode;
use torii_auth::Validity;
use torii_kds::kuma::ZoneInstanceId;
use torii_kds::receiver::InvalidResource;
use torii_resource::{KindName, ResourceKey, kinds};
use torii_runtime::{Backoff, clock};
use torii_status::ClockSkew;
use torii_status_proto::status::v1::{Problem, Severity};
use torii_store::{Error, Store};

use crate::api::proxy_query::ProxyQueryHandler;
use crate::config::{GlobalAddress, ZoneConfig};
use crate::engine;
use crate::metrics;
use crate::problem::problem;
use crate::proxies::attestation::AttestationTokens;
use crate::proxies::inventory::ProxyInventory;
use crate::proxies::rejections::RejectedProxies;
use crate::storage::replica;
pub(crate) use connect::reaches_global;
use ingest::PendingFenceState;
use liveness::{Liveness, SilenceLimits};

pub(crate) use ingest::{accept_global, plan_upsert};

/// Initial and maximum delay between connection attempts.
const RECONNECT_BACKOFF: (Duration, Duration) =
    (Duration::from_millis(100), Duration::from_secs(10));

/// State of the connection to the global control plane, for status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KdsClientStatus {
    /// Address of the connected global. Empty while disconnected.
    pub(crate) connected_to: String,
    /// Unix time in milliseconds when the connection was established, or 0 if never.
    pub(crate) connected_at_unix_ms: u64,
    /// Why updates from the global are rejected or pending approval. Empty otherwise.
    pub(crate) fence_reason: String,
    /// Whether the current stream has updates pending approval. While set, storing other types does
    /// not clear `fence_reason`.
    pub(crate) approval_pending: bool,
    /// Why the last attempt failed. Empty while connected.
    pub(crate) error: String,
    /// How the zone's clock differs from that of the connected global node.
    pub(crate) clock_skew: Option<ClockSkew>,
    /// Validity period of the zone's token, if it has one.
    pub(crate) token: Option<Validity>,
    /// Validity period of the token in the file, if the zone uses a successor.
    pub(crate) original_token: Option<Validity>,
    /// Resources from the global that were not imported, because they are invalid or a zone
    /// resource has the same name.
    pub(crate) conflicts: BTreeSet<InvalidResource>,
    /// Per resource type, why the global does not have all of the zone's resources.
    pub(crate) rejected: BTreeMap<KindName, String>,
    /// Why the last zone-to-global stream ended. Cleared when a new one opens.
    pub(crate) upload_error: String,
    pub(crate) kuma_import: KumaImport,
    /// What `torii run` has last reported about the zone's host.
    pub(crate) host_problems: Vec<HostProblem>,
}

/// Whether the zone replaces a Kuma zone, and does not have that zone's resources yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum KumaImport {
    /// The initial sync will tell.
    Unknown,
    /// The zone waits for `torii migrate take-over`.
    Awaited,
    /// The global control plane holds the zone, which runs without `--kuma-cert-file`.
    LacksCertificate,
    /// The zone has the resources, or needs none.
    #[default]
    Settled,
}

impl KumaImport {
    pub(crate) const fn is_held(self) -> bool {
        matches!(self, Self::Awaited | Self::LacksCertificate)
    }
}

impl KdsClientStatus {
    /// Records that the zone is connected to a global.
    fn set_connected(&mut self, address: &str) {
        if self.connected_to.is_empty() {
            let now = clock::now().as_millisecond();
            self.connected_at_unix_ms = now.try_into().unwrap_or_default();
        }
        address.clone_into(&mut self.connected_to);
        self.error.clear();
    }

    /// Sets or clears the global's rejection of a resource type.
    fn set_rejection(&mut self, type_name: &KindName, rejection: Option<String>) {
        match rejection {
            Some(reason) => self.rejected.insert(type_name.clone(), reason),
            None => self.rejected.remove(type_name),
        };
    }

    /// Returns the problems with syncing in either direction, and those of the host.
    pub(crate) fn problems(&self, zone: &str) -> impl Iterator<Item = Problem> {
        let zone = ResourceKey::of::<kinds::Zone>("", zone);
        let awaits_import = self.kuma_import.is_held().then(|| {
            let reason = format!(
                "the zone serves no proxies and sends nothing to other zones until it has the resources of the Kuma zone: run `torii migrate take-over {0} -f FILE --context {0}`",
                zone.name
            );
            problem(ProblemCode::TakeoverPending, &zone, Severity::Error, "", reason)
        });
        let lacks_certificate = (self.kuma_import == KumaImport::LacksCertificate).then(|| {
            let reason = format!(
                "restart zone {0} with --kuma-cert-file and --kuma-key-file, or the chart's controlPlane.replaceKuma, because the proxies of the Kuma zone trust no other certificate. To start without those proxies, run `torii migrate forget {0} --all`",
                zone.name
            );
            problem(ProblemCode::KumaCertificateMissing, &zone, Severity::Error, "", reason)
        });
        let upload_ok = self.upload_error.is_empty() || self.connected_to.is_empty();
        let upload_error = (!upload_ok).then(|| {
            let reason = format!(
                "proxy updates from this zone are not reaching the global control plane or other zones: {}",
                self.upload_error
            );
            problem(ProblemCode::SyncRejected, &zone, Severity::Error, "", reason)
        });
        let clock_skew = self.clock_skew.map(|skew| {
            let reason = skew.reason("the global control plane");
            problem(ProblemCode::ClockSkew, &zone, Severity::Warning, "", reason)
        });
        let of_host = self.host_problems.iter().map(move |found| {
            problem(
                found.code.clone(),
                &zone,
                Severity::Error,
                "",
                &found.reason,
            )
        });
        let conflicts = self.conflicts.iter().map(|rejected| {
            let (mesh, name) = rejected
                .key
                .as_ref()
                .map_or(("", ""), |key| (&*key.mesh, &*key.name));
            let key = ResourceKey::new(rejected.type_name.as_str(), mesh, name);
            let reason = format!(
                "not imported from the global control plane: {}",
                rejected.reason
            );
            problem(ProblemCode::SyncRejected, &key, Severity::Error, "", reason)
        });
        let rejected = self.rejected.iter().map(|(type_name, reason)| {
            let kind = ResourceKey::new(type_name.as_str(), "", "");
            let reason =
                format!("the global control plane rejected resources of this zone: {reason}");
            problem(
                ProblemCode::SyncRejected,
                &kind,
                Severity::Error,
                "",
                reason,
            )
        });
        let zone = lacks_certificate
            .into_iter()
            .chain(awaits_import)
            .chain(upload_error);
        zone.chain(of_host)
            .chain(clock_skew)
            .chain(conflicts)
            .chain(rejected)
    }
}

/// The KDS client and the state shared by its streams. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct KdsClient {
    pub(crate) config: Arc<ZoneConfig>,
    pub(crate) store: Store,
    pub(crate) engine: engine::EngineHandle,
    pub(crate) inventory: ProxyInventory,
    pub(crate) gateway_api: crate::gateway_api::GatewayApiStatus,
    /// Handles queries forwarded by the global.
    pub(crate) queries: ProxyQueryHandler,
    /// Tokens that prove to the global that this zone runs proxies of a mesh.
    pub(crate) attestation_tokens: AttestationTokens,
    /// Rejected proxies without a row in status.
    pub(crate) rejections: RejectedProxies,
    pub(crate) traffic: crate::traffic::TrafficCounters,
    pub(crate) server_info: Arc<ServerInfo>,
    /// Identifies this process, so that the global can detect two zones with the same name.
    pub(crate) instance: Arc<ZoneInstanceId>,
    pub(crate) status: Arc<watch::Sender<KdsClientStatus>>,
    /// The encrypted successor of the zone's token, in case the store could not save it.
    pub(crate) renewed_token: watch::Sender<Vec<u8>>,
    /// Notified to reconnect immediately, after an operator accepts the global or the token changes.
    pub(crate) reconnect: Arc<Notify>,
    /// Tracks the transaction that is being persisted. There is at most one.
    pub(crate) persist_tasks: TaskTracker,
    /// Sync progress that has not been persisted yet.
    pub(crate) pending_fence: Arc<PendingFenceState>,
}

impl KdsClient {
    /// Syncs with the global control plane until `stop` is cancelled.
    pub(crate) async fn run(self, stop: CancellationToken) {
        // Closing only allows `wait` to return. Tasks can still be spawned.
        self.persist_tasks.close();
        Box::pin(self.reconnect_loop(stop)).await;
        if let Err(error) = self.flush().await {
            tracing::debug!(%error, "failed to persist the KDS checkpoint; the next start will resume from an earlier one");
        }
    }

    /// Waits until everything received on the last stream is persisted.
    async fn flush(&self) -> Result<(), Error> {
        self.persist_tasks.wait().await;
        ingest::flush_checkpoint(&self.store, &self.pending_fence).await
    }

    async fn reconnect_loop(&self, stop: CancellationToken) {
        let mut backoff = Backoff::new(RECONNECT_BACKOFF.0, RECONNECT_BACKOFF.1);
        let mut limits = SilenceLimits::default();
        for attempt in 0.. {
            let Some(address) = &global_nodes::pick(&self.config, attempt).await else {
                return;
            };
            let error = tokio::select! {
                () = stop.cancelled() => return,
                disconnect = self.run_connection(address, &mut limits) => disconnect,
                () = self.reconnect.notified() => {
                    self.set_disconnected(None);
                    backoff.reset();
                    continue;
                }
            };
            let changed = error != self.status.borrow().error;
            if changed {
                tracing::warn!(global = %address, %error, "not connected to the global control plane; serving cached configuration");
            } else {
                tracing::debug!(global = %address, %error, "still not connected to the global control plane");
            }
            if self.set_disconnected(Some(error)) {
                backoff.reset();
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = backoff.wait() => {}
                () = self.reconnect.notified() => backoff.reset(),
            }
        }
    }

    /// Runs one connection and returns why it ended.
    async fn run_connection(&self, address: &GlobalAddress, limits: &mut SilenceLimits) -> String {
        // Status shows the expiry even if the global is unreachable. The streams report a bad file.
        let _ = connect::load_token(self).await;
        let liveness = Liveness::default();
        let trust_bundle = connect::trust_bundle(&self.store);
        let channel = connect::open_channel(&self.config, &trust_bundle, address, &liveness);
        let channel = match channel.await {
            Ok(channel) => channel,
            Err(error) => return error.to_string(),
        };
        Box::pin(token_renewal::renew_if_expired(self, channel.clone())).await;
        let upload = async {
            // Sync from the global first. A zone that lost its disk would otherwise report no
            // resources, and the global would delete them.
            if !replica::has_synced(&self.store.view()) {
                self.wait_until_connected().await;
            }
            self.wait_for_import().await;
            retry(|| async {
                let reason = zone_to_global::run(self, channel.clone()).await;
                self.update_status(|status| status.upload_error.clone_from(&reason));
                reason
            })
            .await
        };
        let reporting = retry(|| status_stream::run(self, channel.clone(), &liveness));
        let reporting_traffic = retry(|| traffic_stream::run(self, channel.clone()));
        let attesting = retry(|| attestation::run(self, channel.clone()));
        let saving_revocations = retry(|| Box::pin(revocations::run(self, channel.clone())));
        let serving_queries = async {
            // Do not serve queries until the global has passed the fencing checks.
            self.wait_until_connected().await;
            retry(|| query_stream::run(self, channel.clone())).await
        };
        let renewing = async {
            self.wait_until_connected().await;
            retry(|| token_renewal::run(self, channel.clone())).await
        };
        let silent = async {
            let node = address.to_string();
            let limit = || limits.get(&node, Instant::now());
            let seconds = liveness.wait_for_silence(limit).await.as_secs();
            limits.record_silence(&node, Instant::now());
            format!("the global control plane at {node} has sent nothing for {seconds} s")
        };
        tokio::select! {
            disconnect = global_to_zone::run(self, address, channel.clone()) => disconnect,
            reason = silent => reason,
            never = upload => match never {},
            never = reporting => match never {},
            never = reporting_traffic => match never {},
            never = attesting => match never {},
            never = saving_revocations => match never {},
            never = renewing => match never {},
            never = serving_queries => match never {},
        }
    }

    /// Waits until the initial sync is stored.
    pub(crate) async fn wait_until_connected(&self) {
        let mut status = self.status.subscribe();
        // Cannot fail, because `self` holds the sender.
        let _ = status
            .wait_for(|status| !status.connected_to.is_empty())
            .await;
    }

    /// Waits until a zone that replaces a Kuma zone has that zone's resources.
    pub(crate) async fn wait_for_import(&self) {
        let mut status = self.status.subscribe();
        // Cannot fail, because `self` holds the sender.
        let _ = status
            .wait_for(|status| status.kuma_import == KumaImport::Settled)
            .await;
    }

    /// Records a disconnect and its cause. Returns whether the zone was connected.
    fn set_disconnected(&self, error: Option<String>) -> bool {
        let was_connected = !self.status.borrow().connected_to.is_empty();
        self.update_status(|status| {
            status.connected_to.clear();
            status.clock_skew = None;
            status.upload_error.clear();
            if let Some(error) = error {
                status.error = error;
            }
        });
        was_connected
    }

    fn update_status(&self, change: impl FnOnce(&mut KdsClientStatus)) {
        self.status.send_if_modified(|status| {
            let before = status.clone();
            change(status);
            metrics::set_connected(!status.connected_to.is_empty());
            metrics::set_fenced(!status.fence_reason.is_empty());
            *status != before
        });
    }
}

/// Reopens a stream with backoff, forever. Secondary streams fail independently of the
/// global-to-zone stream (kds §10.2 P11).
async fn retry<F: Future<Output = String>>(mut stream: impl FnMut() -> F) -> ! {
    let mut backoff = Backoff::new(RECONNECT_BACKOFF.0, RECONNECT_BACKOFF.1);
    loop {
        let started = Instant::now();
        let error = stream().await;
        tracing::debug!(%error, "stream to the global control plane ended");
        if started.elapsed() > RECONNECT_BACKOFF.1 {
            backoff.reset();
        }
        backoff.wait().await;
    }
}
