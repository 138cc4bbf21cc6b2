//! Saves the configuration that Envoy accepted, so that it can start without the zone (decision 037).

mod accepted;
mod certificates;
mod file;
mod protection;
mod saved;
mod slots;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use torii_api_types::agent::ServedConfig;
use torii_auth::token::TokenCipher;
use torii_ir::name::AGENT_CLUSTER;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};

use crate::StateDir;
use crate::resolver::Resolver;
use crate::state_dir::StateFile;
use accepted::AcceptedConfig;
use accepted::Rejection;
pub(crate) use accepted::{SavedResource, Source};
pub(crate) use certificates::{Certificate, Certificates};
use file::ConfigWriter;
pub(crate) use file::read_config;
pub(crate) use saved::SavedConfig;

/// Time from a change to its write, in which further changes are collected.
const WRITE_DELAY: Duration = Duration::from_secs(1);
/// Interval at which a failed write is repeated, and a replaced token file is noticed.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Interval at which the header of an unchanged file is written again, so that its age is that of the last connection.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3_600);
/// Interval at which changed addresses are saved. Some hostnames resolve differently on every lookup.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(30);

/// What the zone last told the proxy, and when.
#[derive(Clone, Debug, Default)]
struct LastContact {
    version: String,
    /// `None` if the proxy has no configuration.
    at: Option<Timestamp>,
    is_connected: bool,
}

/// What Envoy has accepted, and its file.
#[derive(Debug, Default)]
pub(crate) struct XdsCache {
    accepted: Mutex<AcceptedConfig>,
    certificates: Arc<Certificates>,
    /// `None` for a sidecar and an ingress, whose Envoy resolves names itself.
    pub(crate) resolver: Option<Arc<Resolver>>,
    contact: Mutex<LastContact>,
    changed: Notify,
    /// When the configuration was saved, while Envoy serves it without the zone.
    serving_saved: watch::Sender<Option<Timestamp>>,
    has_changed: CancellationToken,
    has_agent_cluster: CancellationToken,
    closes_connections_at: watch::Sender<Option<Timestamp>>,
    /// The bootstrap and the settings of this process.
    header: SavedConfig,
    state_dir: StateDir,
    /// Locked during a write.
    written: Arc<tokio::sync::Mutex<Written>>,
    /// Whether the file still belongs to the running predecessor.
    is_suspended: AtomicBool,
    /// Whether the zone has forgotten the proxy.
    is_deregistered: AtomicBool,
}

#[derive(Debug, Default)]
struct Written {
    /// The version of the accepted configuration that is in the file, and the file's cipher.
    content: Option<(u64, TokenCipher)>,
    is_deleted: bool,
    writer: ConfigWriter,
    has_failed: bool,
}

impl XdsCache {
    /// Creates the cache of a new Envoy. `resources` are those that an earlier one accepted.
    pub(crate) fn new(
        state_dir: StateDir,
        config: SavedConfig,
        resources: Vec<SavedResource>,
    ) -> Self {
        let certificates = Certificates::default();
        for saved in &resources {
            certificates.insert(&saved.resource);
        }
        let accepted = AcceptedConfig::new(resources);
        Self {
            accepted: Mutex::new(accepted),
            certificates: Arc::new(certificates),
            contact: Mutex::new(LastContact {
                version: config.version.clone(),
                at: config.saved_at(),
                is_connected: false,
            }),
            header: config,
            state_dir,
            ..Self::default()
        }
    }

    /// Leaves the file unchanged until [`Self::resume_saving`], for an Envoy that may not take over.
    pub(crate) fn suspend_saving(&mut self) {
        *self.is_suspended.get_mut() = true;
    }

    /// Keeps the file up to date from now on.
    pub(crate) fn resume_saving(&self) {
        self.is_suspended.store(false, Ordering::Relaxed);
        self.changed.notify_one();
    }

    /// Returns the certificates that Envoy loads on demand.
    pub(crate) fn certificates(&self) -> &Arc<Certificates> {
        &self.certificates
    }

    /// Returns the directory of the file.
    pub(crate) fn state_dir(&self) -> &StateDir {
        &self.state_dir
    }

    /// Records that Envoy has opened a stream.
    pub(crate) fn start_stream(&self, source: Source) {
        self.record_disconnect();
        let mut accepted = self.lock();
        accepted.start_stream(source);
        if source == Source::Disk && !accepted.has_listeners_of_zone() {
            self.serving_saved.send_replace(self.header.saved_at());
        }
    }

    /// Records that the zone does not serve Envoy's stream.
    pub(crate) fn record_disconnect(&self) {
        self.lock().set_connected(false);
        self.contact().is_connected = false;
    }

    /// Returns whether the zone has sent listeners to this Envoy, on any stream.
    pub(crate) fn has_listeners_of_zone(&self) -> bool {
        self.lock().has_listeners_of_zone()
    }

    /// Records a response of the zone.
    pub(crate) fn record_response(&self, response: &DeltaDiscoveryResponse) {
        self.observe(response);
        if !self.has_changed.is_cancelled() && self.lock().differs_from_saved(response) {
            tracing::debug!(
                r#type = response.type_url,
                resources = ?response.resources.iter().map(|resource| &resource.name).collect::<Vec<_>>(),
                removed = ?response.removed_resources,
                "the configuration differs from the saved one"
            );
            self.has_changed.cancel();
        }
        self.lock().record_response(response);
        self.contact()
            .version
            .clone_from(&response.system_version_info);
        // Until then, Envoy may serve saved listeners and routes, which must keep their age.
        if self.has_listeners_of_zone() {
            self.lock().set_connected(true);
            self.serving_saved
                .send_if_modified(|since| since.take().is_some());
            let mut contact = self.contact();
            contact.at = Some(Timestamp::now());
            contact.is_connected = true;
        }
        self.changed.notify_one();
    }

    /// Returns whether a response changes only the logs, tracing or timeouts of a gateway's listeners.
    pub(crate) fn changes_only_settings(&self, response: &DeltaDiscoveryResponse) -> bool {
        self.lock().changes_only_settings(response)
    }

    /// Returns what the proxy has from its zone, if anything.
    pub(crate) fn served_config(&self) -> Option<ServedConfig> {
        let LastContact { version, at, .. } = self.contact().clone();
        Some(ServedConfig {
            name: self.header.name.clone(),
            version,
            current_at: at?,
        })
    }

    /// Records a request of Envoy. Returns whether it rejected a listener that the saved version
    /// can stand in for.
    pub(crate) fn record_request(&self, request: &DeltaDiscoveryRequest) -> bool {
        let needs_fallback = self.lock().record_request(request);
        self.changed.notify_one();
        needs_fallback
    }

    /// Records a request of Envoy, and returns the response from the saved configuration.
    pub(crate) fn respond(
        &self,
        request: &DeltaDiscoveryRequest,
    ) -> Option<DeltaDiscoveryResponse> {
        let mut response = self.lock().respond(request)?;
        self.observe(&response);
        self.use_resolver(&mut response);
        Some(response)
    }

    /// Makes the clusters of a response use the agent's resolver. Returns whether that changed any.
    pub(crate) fn use_resolver(&self, response: &mut DeltaDiscoveryResponse) -> bool {
        self.resolver
            .as_ref()
            .is_some_and(|resolver| resolver.convert(response))
    }

    /// Returns a token that is canceled when Envoy gets the cluster through which policies call the
    /// agent. That precedes the routes with those policies.
    pub(crate) fn has_agent_cluster(&self) -> CancellationToken {
        self.has_agent_cluster.clone()
    }

    /// Returns when the zone has sent anything that the earlier Envoy did not have.
    pub(crate) async fn has_changed(&self) {
        self.has_changed.cancelled().await;
    }

    /// Returns the time from which Envoy must close its connections, while its zone is drained.
    pub(crate) fn closes_connections_at(&self) -> watch::Receiver<Option<Timestamp>> {
        self.closes_connections_at.subscribe()
    }

    /// Takes from a response what concerns the agent itself.
    fn observe(&self, response: &DeltaDiscoveryResponse) {
        crate::zone_drain::observe(response, &self.closes_connections_at);
        let mut resources = response.resources.iter();
        if resources.any(|resource| resource.name == AGENT_CLUSTER) {
            self.has_agent_cluster.cancel();
        }
    }

    /// Returns the clusters that Envoy must get before the response to `request`, if any.
    pub(crate) fn deferred_clusters(
        &self,
        request: &DeltaDiscoveryRequest,
    ) -> Option<DeltaDiscoveryResponse> {
        let mut response = self.lock().deferred_clusters(request)?;
        self.use_resolver(&mut response);
        Some(response)
    }

    /// Returns whether Envoy has clusters that are not warm yet.
    pub(crate) fn has_warming_clusters(&self) -> bool {
        self.lock().has_warming_clusters()
    }

    /// Returns whether Envoy is busy with a response, after which it may request more.
    pub(crate) fn is_applying(&self) -> bool {
        self.lock().is_applying()
    }

    /// Returns whether Envoy waits for something that the saved configuration has.
    pub(crate) fn can_serve(&self) -> bool {
        self.header.saved_at().is_some() && self.lock().lacks_saved_resources()
    }

    /// Returns a resource that the earlier Envoy had, and that this one lacks because it rejected it.
    pub(crate) fn lost_resource(&self) -> Option<Rejection> {
        self.lock().lost_resource().cloned()
    }

    /// Returns when the configuration was saved, for as long as Envoy serves it without the zone.
    pub(crate) fn serving_saved(&self) -> watch::Receiver<Option<Timestamp>> {
        self.serving_saved.subscribe()
    }

    /// Records that the token is revoked. The file is deleted, and not written until the zone
    /// accepts another token.
    pub(crate) fn record_revocation(&self) {
        self.lock().record_revocation();
        self.changed.notify_one();
    }

    /// Makes the next save delete the file. Status would not show a proxy that starts from it.
    pub(crate) fn record_deregistration(&self) {
        self.is_deregistered.store(true, Ordering::Relaxed);
    }

    /// Keeps the file up to date. `cipher` returns the cipher of the current token file.
    pub(crate) async fn run(&self, cipher: impl Fn() -> TokenCipher) {
        let mut checks = tokio::time::interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut refreshes = tokio::time::interval(REFRESH_INTERVAL);
        let mut address_checks = tokio::time::interval(ADDRESS_INTERVAL);
        loop {
            tokio::select! {
                _ = refreshes.tick() => self.written.lock().await.content = None,
                () = self.changed.notified() => {
                    // Envoy also looks settled for a moment between two steps of a rollback.
                    let was_settled = self.lock().is_settled();
                    tokio::time::sleep(WRITE_DELAY).await;
                    if was_settled {
                        self.lock().forget_candidate();
                    }
                }
                _ = address_checks.tick() => {
                    self.save_addresses(cipher()).await;
                    continue;
                }
                _ = checks.tick() => self.lock().record_minute(),
            }
            self.save(cipher()).await;
        }
    }

    /// Updates the file, if it is out of date. A failure is logged, and costs only the file.
    /// A write that has begun completes even if the future is dropped.
    pub(crate) async fn save(&self, cipher: TokenCipher) {
        self.save_config(cipher.clone()).await;
        self.save_addresses(cipher).await;
    }

    async fn save_addresses(&self, cipher: TokenCipher) {
        if let Some(resolver) = &self.resolver {
            resolver.lookups.save(self.state_dir.clone(), cipher).await;
        }
    }

    async fn save_config(&self, cipher: TokenCipher) {
        let mut written = Arc::clone(&self.written).lock_owned().await;
        let state_dir = self.state_dir.clone();
        if self.lock().is_revoked() {
            written.content = None;
            if !std::mem::replace(&mut written.is_deleted, true) {
                let _ =
                    tokio::task::spawn_blocking(move || state_dir.remove_after_revocation()).await;
            }
            return;
        }
        written.is_deleted = false;
        if self.is_suspended.load(Ordering::Relaxed) {
            return;
        }
        if self.lock().lacks_stable_version() || self.is_deregistered.load(Ordering::Relaxed) {
            // The file may miss later writes, and so allow what they deny.
            written.content = None;
            let _ = tokio::task::spawn_blocking(move || state_dir.remove(StateFile::Config)).await;
            return;
        }
        let content;
        let changes = {
            let mut accepted = self.lock();
            content = accepted.version().map(|version| (version, cipher.clone()));
            if content.is_none() || content == written.content {
                return;
            }
            accepted.take_changes()
        };
        let mut header = self.header.clone();
        let contact = self.contact().clone();
        header.version = contact.version;
        header.saved_at = contact.at.unwrap_or_else(Timestamp::now).as_second();
        let write = move || {
            let Err(error) = written.writer.write(&state_dir, &cipher, header, changes) else {
                written.content = content;
                written.has_failed = false;
                return;
            };
            written.content = None;
            if !std::mem::replace(&mut written.has_failed, true) {
                tracing::warn!(%error, "failed to save the configuration, so this proxy cannot start without its zone");
            }
        };
        let _ = tokio::task::spawn_blocking(write).await;
    }

    fn contact(&self) -> MutexGuard<'_, LastContact> {
        let mut contact = self.contact.lock().unwrap_or_else(PoisonError::into_inner);
        if contact.is_connected && contact.at.is_some() {
            contact.at = Some(Timestamp::now());
        }
        contact
    }

    fn lock(&self) -> MutexGuard<'_, AcceptedConfig> {
        // Nothing that runs under the lock panics.
        self.accepted.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
