//! Shares zone status between nodes. Each node publishes what its connected zones have reported.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use torii_api::{Problem, admin::expiry};
use torii_api_types::status as document;
use torii_cluster::dial::Dialer;
use torii_kds::Checkpoint;
use torii_kds::kuma::ZoneInstanceId;
use torii_resource::kinds::{Zone, ZoneDrain};
use torii_resource::{Kind as _, ResourceKey};
use torii_runtime::{Backoff, clock};
use torii_status_proto::status::v1::status_peer_client::StatusPeerClient;
use torii_status_proto::status::v1::status_peer_server::StatusPeer;
use torii_status_proto::status::v1::{
    KumaSupport, NodeStatus, ProxyReport, WatchStatusRequest, ZoneReport,
};
use torii_store::{ClusterVersion, Member, Membership, Store, StoreEvent, View};

use super::aggregate::{Connection, Disconnect, ReportStream, SentStatuses, StatusAggregate};
use super::traffic::SharedTraffic;
use crate::gateway_api::ZoneObjects;

/// Maximum size of a status message between nodes, in bytes. One message can hold all zones of a
/// node with all their proxies. Each zone is limited when it reports, and a limit on the sum would
/// let large zones hide the others.
const MAX_MESSAGE_BYTES: usize = usize::MAX;

/// How long a name conflict stays in the status after the last rejection. The rejected zone retries
/// every ten seconds.
const NAME_CONFLICT_TTL: Duration = Duration::from_secs(30);

/// The node's zone status, with change notifications. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct SharedStatus {
    node: Arc<str>,
    aggregate: Arc<Mutex<StatusAggregate>>,
    /// Signaled when the status of any zone changes.
    changes: watch::Sender<()>,
    /// Signaled when the status of a zone connected to this node changes.
    local_changes: watch::Sender<()>,
    /// The traffic counters, whose changes are signaled separately.
    pub(crate) traffic: SharedTraffic,
    stop: CancellationToken,
}

impl SharedStatus {
    /// Creates an empty status for `node`. Streams to other nodes end when `stop` is canceled.
    pub(crate) fn new(node: &str, stop: CancellationToken) -> Self {
        Self {
            node: Arc::from(node),
            aggregate: Arc::default(),
            changes: watch::Sender::new(()),
            local_changes: watch::Sender::new(()),
            traffic: SharedTraffic::new(stop.clone()),
            stop,
        }
    }

    /// Records that the zones in `view` may have been connected until this node started.
    pub(crate) fn record_start(&self, view: &View) {
        let zones = view
            .list(Zone::DESCRIPTOR.name)
            .map(|zone| zone.key.name.clone());
        self.lock()
            .record_start(zones, disconnect_now("").at_unix_ms);
    }

    /// Records that a zone opened a stream to this node.
    pub(crate) fn record_connect(&self, zone: &str, connection: Connection) {
        self.update_local(|aggregate| {
            // Update the metric under the lock, so that the disconnect of the previous stream
            // cannot clear it afterward.
            let token = connection.token;
            let is_newest = aggregate.record_connect(zone, connection);
            if is_newest && let Some(token) = token {
                expiry::record_zone_token(zone, &token);
            }
            is_newest
        });
    }

    /// Records that a zone's connection to this node ended.
    pub(crate) fn record_disconnect(&self, zone: &str, number: u64, reason: &str) {
        self.update_local(|aggregate| {
            let was_current = aggregate.record_disconnect(zone, number, disconnect_now(reason));
            if was_current {
                expiry::clear_zone_token(zone);
            }
            was_current
        });
    }

    /// Records that a zone was rejected. Only for zones that are identified by a validly signed
    /// token.
    pub(crate) fn record_rejection(&self, zone: &str, reason: &str) {
        self.update_local(|aggregate| aggregate.record_rejection(zone, disconnect_now(reason)));
    }

    /// Records that a second zone with the same name was rejected, and returns whether the conflict
    /// is new. The conflict expires after `NAME_CONFLICT_TTL` without another attempt.
    pub(crate) fn record_name_conflict(&self, zone: &str, address: &str) -> bool {
        let (number, is_new) = self.lock().record_name_conflict(zone, address);
        if is_new {
            self.update_local(|_| true);
        }
        let shared = self.clone();
        let zone = zone.to_owned();
        tokio::spawn(async move {
            tokio::time::sleep(NAME_CONFLICT_TTL).await;
            shared.update_local(|aggregate| aggregate.clear_name_conflict(&zone, number));
        });
        is_new
    }

    /// Returns a different instance with the zone's name that connected to another node first.
    pub(crate) fn conflicting_instance(
        &self,
        zone: &str,
        process: Option<&ZoneInstanceId>,
    ) -> Option<Option<ZoneInstanceId>> {
        self.lock().conflicting_instance(zone, process)
    }

    /// Returns the address of a Torii zone that is connected to any node.
    pub(crate) fn zone_address(&self, zone: &str) -> Option<IpAddr> {
        self.lock().zone_address(zone)
    }

    /// Records that a zone rejected resources of a type.
    pub(crate) fn record_nack(&self, zone: &str, type_name: &str, message: &str) {
        self.update_local(|aggregate| {
            aggregate.record_nack(zone, type_name, message);
            true
        });
    }

    /// Records that a zone accepted the last response for a type.
    pub(crate) fn record_ack(&self, zone: &str, type_name: &str) {
        self.update_local(|aggregate| aggregate.record_ack(zone, type_name));
    }

    /// Records the checkpoint up to which a Kuma zone has replied to all changes.
    pub(crate) fn record_kuma_progress(
        &self,
        zone: &str,
        checkpoint: &Checkpoint,
        support: KumaSupport,
    ) {
        self.update_local(|aggregate| {
            aggregate.record_kuma_progress(zone, checkpoint, support);
            true
        });
    }

    /// Applies a status report from a zone.
    pub(crate) fn apply_report(&self, zone: &str, apply_report: ZoneReport) {
        self.update_local(|aggregate| {
            aggregate.apply_report(zone, apply_report);
            true
        });
    }

    /// Records why the reports on stream `number` leave the zone's state unknown, or that they do not.
    pub(crate) fn set_report_error(
        &self,
        zone: &str,
        stream: ReportStream,
        number: u64,
        error: Option<String>,
    ) {
        self.update_local(|aggregate| aggregate.set_report_error(zone, stream, number, error));
    }

    /// Replaces the proxies that a Kuma zone reports as insights.
    pub(crate) fn set_kuma_proxies(&self, zone: &str, proxies: Vec<ProxyReport>) {
        self.update_local(|aggregate| {
            aggregate.set_kuma_proxies(zone, proxies);
            true
        });
    }

    /// Returns the status of the connected zones and the zones in `names`.
    pub(crate) fn zones<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
    ) -> Vec<document::ReportedZone> {
        self.lock().zones(&self.node, names)
    }

    /// Returns the status of every zone that is connected or has a Zone resource in `view`.
    pub(crate) fn all_zones(&self, view: &View) -> Vec<document::ReportedZone> {
        let names = view.list(Zone::DESCRIPTOR.name);
        let mut zones = self.zones(names.map(|zone| zone.key.name.as_str()));
        for zone in &mut zones {
            crate::zones::report_hold(view, zone);
            crate::zones::takeover::report(view, zone, clock::now());
        }
        zones
    }

    /// Returns what each zone in `view` has reported about Gateway API objects.
    pub(crate) fn zone_objects(&self, view: &View) -> BTreeMap<String, ZoneObjects> {
        let aggregate = self.lock();
        let zones = view.list(Zone::DESCRIPTOR.name).map(|zone| {
            let mut objects = aggregate.zone_objects(&zone.key.name);
            objects.is_drained |= ZoneDrain::of(zone).is_some();
            (zone.key.name.clone(), objects)
        });
        zones.collect()
    }

    /// Returns whether this node currently receives status from `node`, or `None` before the first
    /// attempt.
    pub(crate) fn is_peer_connected(&self, node: &str) -> Option<bool> {
        self.lock().is_peer_connected(node)
    }

    /// Returns the Torii version of `node` and the newest cluster version that it supports. They are
    /// empty and 0 if the node is unreachable.
    pub(crate) fn node_versions(&self, node: &str) -> (String, u32) {
        if self.is_local_node(node) {
            let supported = ClusterVersion::supported().number();
            return (env!("CARGO_PKG_VERSION").to_owned(), supported);
        }
        self.lock().peer_versions(node).unwrap_or_default()
    }

    /// Checks that all other members report their status. Call this before treating a zone with
    /// unknown status as disconnected, because it may be connected to an unreachable node.
    pub(crate) fn check_all_peers_connected(
        &self,
        zone: &str,
        members: &Membership,
    ) -> Result<(), Problem> {
        let names = members.nodes.iter().map(|node| &node.name);
        let mut others = names.filter(|name| !self.is_local_node(name));
        match others.find(|name| self.is_peer_connected(name) != Some(true)) {
            None => Ok(()),
            Some(node) => Err(Problem::unavailable(format!(
                "zone {zone} may be connected to node {node}, which is unreachable. Retry when the node is back, or remove it with `torii global members remove {node}` if it is permanently gone"
            ))),
        }
    }

    /// Returns whether `node` is the name of this node.
    pub(crate) fn is_local_node(&self, node: &str) -> bool {
        *self.node == *node
    }

    /// Drops the status of a node that is no longer a member.
    pub(crate) fn remove_peer(&self, node: &str) {
        self.update(|aggregate| aggregate.remove_peer(node));
    }

    /// Returns a receiver that is notified when the status of any zone changes, on any node.
    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Subscribes to the zone status of `member`, reconnecting with backoff. Never returns.
    pub(crate) async fn watch_peer(self, member: Member, dialer: Dialer) {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        loop {
            if let Err(error) = self.stream_from_peer(&member, &dialer, &mut backoff).await {
                tracing::debug!(node = %member.name, %error, "peer status stream failed");
            }
            self.update(|aggregate| {
                aggregate.record_peer_disconnect(&member.name, disconnect_now("").at_unix_ms)
            });
            backoff.wait().await;
        }
    }

    async fn stream_from_peer(
        &self,
        member: &Member,
        dialer: &Dialer,
        backoff: &mut Backoff,
    ) -> Result<(), Status> {
        let channel = dialer
            .channel(member)
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let request = WatchStatusRequest {
            node: self.node.to_string(),
        };
        let mut client =
            StatusPeerClient::new(channel).max_decoding_message_size(MAX_MESSAGE_BYTES);
        let mut updates = client.watch_status(request).await?.into_inner();
        while let Some(mut status) = updates.message().await? {
            backoff.reset();
            // Identify the sender by the authenticated connection, not by the message.
            status.node.clone_from(&member.name);
            self.apply_peer_status(status);
        }
        Ok(())
    }

    /// Drops the status of zones as they are deleted, until the store stops.
    pub(crate) async fn forget_deleted_zones(self, store: Store) {
        let mut events = store.watch(store.view().revision());
        while let Some(event) = events.next().await {
            if let StoreEvent::Batch(batch) = event {
                let mut deleted = batch.changes.iter().filter(|change| change.after.is_none());
                if !deleted.any(|change| change.key.kind.as_str() == Zone::DESCRIPTOR.name) {
                    continue;
                }
            }
            let view = store.view();
            let exists = |zone: &str| view.get(&ResourceKey::of::<Zone>("", zone)).is_some();
            self.lock().forget_deleted_zones(exists);
            self.traffic.forget_deleted_zones(exists);
        }
    }

    /// Applies a status update from another node.
    pub(crate) fn apply_peer_status(&self, status: NodeStatus) {
        self.update(|aggregate| aggregate.apply_peer_status(status));
    }

    /// Updates the status of this node's zones. `change` returns whether it modified anything.
    fn update_local(&self, change: impl FnOnce(&mut StatusAggregate) -> bool) {
        // Release the lock before waking tasks that need it.
        let changed = change(&mut self.lock());
        if changed {
            self.changes.send_replace(());
            self.local_changes.send_replace(());
        }
    }

    fn update(&self, update: impl FnOnce(&mut StatusAggregate)) {
        update(&mut self.lock());
        self.changes.send_replace(());
    }

    fn lock(&self) -> MutexGuard<'_, StatusAggregate> {
        // The state is consistent after every statement, so lock poisoning can be ignored.
        self.aggregate
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the current change counter and the update for a peer that is at `counter`. A
    /// `counter` of 0 yields the full status.
    fn changes_since(&self, counter: u64, sent: &mut SentStatuses) -> (u64, NodeStatus) {
        let aggregate = self.lock();
        let (latest, zones) = aggregate.local_changes_since(counter);
        let names = zones.iter().map(|state| &state.zone);
        let gateway_api = names
            .filter_map(|zone| Some((zone.clone(), aggregate.object_changes(zone, sent)?)))
            .collect();
        drop(aggregate);
        let (version, max_cluster_version) = self.node_versions(&self.node);
        let status = NodeStatus {
            node: self.node.to_string(),
            full: counter == 0,
            zones,
            version,
            max_cluster_version,
            gateway_api,
        };
        (latest, status)
    }
}

fn disconnect_now(reason: &str) -> Disconnect<'_> {
    Disconnect {
        reason,
        at_unix_ms: u64::try_from(clock::now().as_millisecond()).unwrap_or_default(),
    }
}

#[tonic::async_trait]
impl StatusPeer for SharedStatus {
    type WatchStatusStream = Pin<Box<dyn Stream<Item = Result<NodeStatus, Status>> + Send>>;

    /// Streams the status of all local zones, followed by changes. A slow reader skips intermediate
    /// states.
    async fn watch_status(
        &self,
        _request: Request<WatchStatusRequest>,
    ) -> Result<Response<Self::WatchStatusStream>, Status> {
        let shared = self.clone();
        let changes = WatchStream::new(self.local_changes.subscribe());
        let mut sent = SentStatuses::new();
        let updates = changes
            .scan(0, move |counter, ()| {
                let (latest, status) = shared.changes_since(*counter, &mut sent);
                *counter = latest;
                std::future::ready(Some(Ok(status)))
            })
            .take_until(self.stop.clone().cancelled_owned());
        Ok(Response::new(Box::pin(updates)))
    }
}

#[cfg(test)]
mod tests {
    use torii_api::admin::expiry::METRIC;
    use torii_auth::Validity;
    use torii_telemetry::metrics::Metrics;

    use super::*;

    #[test]
    fn peer_receives_only_the_changed_statuses_of_gateway_api_objects() {
        use torii_status_proto::status::v1::{GatewayApiObject, GatewayApiReport};

        let [local, peer] =
            ["n1", "n2"].map(|node| SharedStatus::new(node, CancellationToken::new()));
        local.record_connect("east", Connection::default());
        let mut counter = 0;
        let mut sent = SentStatuses::new();
        let mut report = |sequence, objects: &[(&str, &str)]| {
            let objects = objects.iter().map(|(name, status)| GatewayApiObject {
                name: (*name).to_owned(),
                status: status.as_bytes().to_vec(),
                ..GatewayApiObject::default()
            });
            let report = ZoneReport {
                sequence,
                gateway_api: Some(GatewayApiReport {
                    objects: objects.collect(),
                    ..GatewayApiReport::default()
                }),
                ..ZoneReport::default()
            };
            local.apply_report("east", report);
            let status;
            (counter, status) = local.changes_since(counter, &mut sent);
            let count = status.gateway_api["east"].objects.len();
            peer.apply_peer_status(status);
            let known = peer.lock().zone_objects("east").objects.statuses.len();
            (count, known)
        };
        assert_eq!(report(1, &[("a", "{}"), ("b", "{}")]), (2, 2));
        assert_eq!(report(2, &[]), (0, 2));
        assert_eq!(report(3, &[("a", "")]), (1, 1));
    }

    #[test]
    fn zone_token_expiry_is_exported_only_while_zone_is_connected() {
        let metrics = Metrics::install(&[]).unwrap();
        let shared = SharedStatus::new("n1", CancellationToken::new());
        let connect_with_expiry = |second| {
            let connection = Connection {
                number: second,
                token: Some(Validity {
                    from: jiff::Timestamp::UNIX_EPOCH,
                    until: jiff::Timestamp::from_second(second as i64).unwrap(),
                }),
                ..Connection::default()
            };
            shared.record_connect("wanderer", connection);
        };
        let exported = || {
            let text = metrics.render();
            let line = text
                .lines()
                .find(|line| line.starts_with(METRIC) && line.contains("wanderer"));
            line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        };
        connect_with_expiry(1000);
        connect_with_expiry(2000);
        shared.record_disconnect("wanderer", 1000, "superseded by a newer stream");
        assert_eq!(exported(), Some(2000.0));
        shared.record_disconnect("wanderer", 2000, "moved to another node");
        assert!(exported().is_some_and(f64::is_nan), "{:?}", exported());
    }
}
