//! Reads what a Kuma zone reports about its proxies on the zone-to-global stream: whether it has
//! any, and their insights. Insights are status, so they bypass the store (kds §6.3).

use std::collections::BTreeMap;

use tokio::sync::{Notify, mpsc};
use tonic::Status;

use torii_kds::insights::InsightKind;
use torii_kds::receiver::ReceiverRequest;
use torii_kds::scope::SyncOrigin;
use torii_kds::{WireKey, driver};
use torii_proto::envoy::service::discovery::v3::DeltaDiscoveryResponse;
use torii_resource::kinds::Dataplane;
use torii_resource::{Kind as _, KindName, ResourceKey};
use torii_status_proto::status::v1::ProxyReport;

use super::hold;
use super::state::KdsServerState;

/// Maximum number of Dataplanes for which a zone is asked for insights. Kuma sends all of them in
/// one message, at up to 4 KiB each, and a message above the limit would end the resource sync.
const MAX_PROXIES: usize = 2_500;
/// Maximum number of insights to keep for a zone.
const MAX_INSIGHTS: usize = 100_000;

/// Returns the ID under which the proxy with this resource is reported.
pub(super) fn proxy_id(key: &ResourceKey) -> String {
    match key.mesh.as_str() {
        "" => format!("{}/{}", key.kind, key.name),
        mesh => format!("{mesh}/{}", key.name),
    }
}

/// The proxies of one Kuma zone, as of one stream.
pub(super) struct KumaProxies<'a> {
    zones: &'a KdsServerState,
    zone: &'a str,
    origin: &'a SyncOrigin,
    queue: mpsc::Sender<ReceiverRequest>,
    /// Notified if the zone connects without proxies.
    is_empty: &'a Notify,
    has_dataplane_response: bool,
    /// Reports by their ID, which contains the name of the proxy on this control plane.
    reports: BTreeMap<String, ProxyReport>,
}

impl<'a> KumaProxies<'a> {
    pub(super) fn new(
        zones: &'a KdsServerState,
        zone: &'a str,
        origin: &'a SyncOrigin,
        queue: mpsc::Sender<ReceiverRequest>,
        is_empty: &'a Notify,
    ) -> Self {
        Self {
            zones,
            zone,
            origin,
            queue,
            is_empty,
            has_dataplane_response: false,
            reports: BTreeMap::new(),
        }
    }

    /// Handles a response. Returns it unless it contains insights.
    ///
    /// # Errors
    /// Fails if the store is unavailable or the zone does not read its requests.
    pub(super) async fn intercept(
        &mut self,
        response: DeltaDiscoveryResponse,
    ) -> Result<Option<DeltaDiscoveryResponse>, Status> {
        if let Some(kind) = InsightKind::from_name(&response.type_url) {
            self.apply_insights(kind, &response);
            self.request(kind, response.nonce)?;
            return Ok(None);
        }
        if response.type_url == Dataplane::DESCRIPTOR.name && !self.has_dataplane_response {
            self.has_dataplane_response = true;
            self.on_first_dataplanes(response.resources.len()).await?;
        }
        Ok(Some(response))
    }

    async fn on_first_dataplanes(&self, count: usize) -> Result<(), Status> {
        // A zone with proxies is held once they are stored, so that an operator can review them.
        if count == 0 {
            let released = hold::record_proxies(&self.zones.store, self.zone, false).await;
            released.map_err(|error| Status::unavailable(error.to_string()))?;
            self.is_empty.notify_one();
        }
        if count > MAX_PROXIES {
            tracing::warn!(
                zone = self.zone,
                count,
                limit = MAX_PROXIES,
                "Kuma zone has too many proxies to report their insights; `kumactl inspect` shows them as offline"
            );
            return Ok(());
        }
        InsightKind::ALL
            .into_iter()
            .try_for_each(|kind| self.request(kind, String::new()))
    }

    fn apply_insights(&mut self, kind: InsightKind, response: &DeltaDiscoveryResponse) {
        let id = |key: &WireKey| {
            let key = self.origin.stored_key(&KindName::new(kind.proxy_kind), key);
            proxy_id(&key)
        };
        for name in &response.removed_resources {
            self.reports.remove(&id(&WireKey::parse(name)));
        }
        for resource in &response.resources {
            let Some((key, report)) = kind.decode(resource) else {
                tracing::debug!(zone = self.zone, "ignored an invalid insight");
                continue;
            };
            let id = id(&key);
            if self.reports.len() < MAX_INSIGHTS || self.reports.contains_key(&id) {
                self.reports
                    .insert(id.clone(), ProxyReport { id, ..report });
            }
        }
        let reports = self.reports.values().cloned().collect();
        self.zones.shared.set_kuma_proxies(self.zone, reports);
    }

    /// Acknowledges the response `nonce`, or subscribes if it is empty.
    fn request(&self, kind: InsightKind, nonce: String) -> Result<(), Status> {
        let request = ReceiverRequest {
            type_name: KindName::new(kind.name),
            subscribe: nonce
                .is_empty()
                .then(|| "*".to_owned())
                .into_iter()
                .collect(),
            nonce,
            unsubscribe: Vec::new(),
            error: None,
            offer: None,
        };
        let sent = self.queue.try_send(request);
        sent.map_err(|_| driver::CloseReason::QueueFull.status())
    }
}
