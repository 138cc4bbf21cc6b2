//! The soft state of a node, shared with the other nodes: each tells what its own zones reported.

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
use torii_kds::kuma::ZoneInstanceId;
use torii_proto::torii::status::v1::status_peer_client::StatusPeerClient;
use torii_proto::torii::status::v1::status_peer_server::StatusPeer;
use torii_proto::torii::status::v1::{NodeStatus, ShareRequest, ZoneReport};
use torii_resource::Kind as _;
use torii_resource::kinds::Zone;
use torii_runtime::{Backoff, clock};
use torii_store::{Member, Membership, View};

use super::aggregate::{Connection, Disconnect, StatusAggregate};
use crate::dial::Dialer;

/// Largest message between nodes, in bytes: all zones of a node with all their proxies.
const MESSAGE_LIMIT: usize = 64 << 20;

/// Time for which a refused zone is named: it tries every ten seconds.
const RIVAL_KEPT: Duration = Duration::from_secs(30);

/// The node's soft state with a change signal. Cheap to clone: all clones share one state.
#[derive(Clone, Debug)]
pub(crate) struct SharedStatus {
    node: Arc<str>,
    soft: Arc<Mutex<StatusAggregate>>,
    /// Changes with anything that is told of any zone.
    changes: watch::Sender<()>,
    /// Changes with this node's own zones.
    own_changes: watch::Sender<()>,
    stop: CancellationToken,
}

impl SharedStatus {
    /// Nothing known yet, on the node of this name. Others are told nothing any more after `stop`.
    pub(crate) fn new(node: &str, stop: CancellationToken) -> Self {
        Self {
            node: Arc::from(node),
            soft: Arc::default(),
            changes: watch::Sender::new(()),
            own_changes: watch::Sender::new(()),
            stop,
        }
    }

    /// A zone's stream opened here.
    pub(crate) fn connected(&self, zone: &str, connection: Connection) {
        self.own(|soft| {
            // With the lock held: the end of the connection before must not take it back.
            let token = connection.token;
            let is_newest = soft.connected(zone, connection);
            if let Some(token) = token.filter(|_| is_newest) {
                expiry::measure_zone(zone, &token);
            }
            is_newest
        });
    }

    /// A connection of a zone to this node ended, and why.
    pub(crate) fn disconnected(&self, zone: &str, number: u64, reason: &str) {
        self.own(|soft| {
            let is_gone = soft.disconnected(zone, number, ended(reason));
            if is_gone {
                expiry::forget_zone(zone);
            }
            is_gone
        });
    }

    /// A zone that is known by a token of its own was not let in, and why.
    pub(crate) fn turned_away(&self, zone: &str, reason: &str) {
        self.own(|soft| soft.turned_away(zone, ended(reason)));
    }

    /// Another zone with the name, at this address, was refused: status names it until it has not tried for a while.
    /// Returns whether that is news.
    pub(crate) fn rival(&self, zone: &str, address: &str) -> bool {
        let (number, news) = self.lock().rival(zone, address);
        if news {
            self.own(|_| true);
        }
        let (shared, zone) = (self.clone(), zone.to_owned());
        tokio::spawn(async move {
            tokio::time::sleep(RIVAL_KEPT).await;
            shared.own(|soft| soft.no_rival(&zone, number));
        });
        news
    }

    /// A process with the zone's name that is connected to another node, and is not this one.
    pub(crate) fn elsewhere(
        &self,
        zone: &str,
        process: Option<&ZoneInstanceId>,
    ) -> Option<ZoneInstanceId> {
        self.lock().elsewhere(zone, process)
    }

    /// A zone does not take some resources of a type.
    pub(crate) fn refused(&self, zone: &str, type_name: &str, message: &str) {
        self.own(|soft| {
            soft.refused(zone, type_name, message);
            true
        });
    }

    /// A zone has taken what was sent of a type.
    pub(crate) fn taken(&self, zone: &str, type_name: &str) {
        self.own(|soft| soft.taken(zone, type_name));
    }

    /// A zone reports.
    pub(crate) fn report(&self, zone: &str, report: ZoneReport) {
        self.own(|soft| {
            soft.report(zone, report);
            true
        });
    }

    /// Every zone that is known, and those named that are not.
    pub(crate) fn zones<'a>(
        &self,
        names: impl Iterator<Item = &'a str>,
    ) -> Vec<document::ReportedZone> {
        self.lock().zones(&self.node, names)
    }

    /// Every zone that is connected, or has a Zone in this state.
    pub(crate) fn of_resources(&self, view: &View) -> Vec<document::ReportedZone> {
        let names = view.list(Zone::DESCRIPTOR.name);
        self.zones(names.map(|zone| zone.key.name.as_str()))
    }

    /// Whether this node hears of another one.
    pub(crate) fn hears(&self, node: &str) -> Option<bool> {
        self.lock().hears(node)
    }

    /// Refuses what must not happen to a connected zone, for one that nobody has told of: it may be connected to a node that this
    /// one does not hear of.
    pub(crate) fn all_heard(&self, zone: &str, members: &Membership) -> Result<(), Problem> {
        let names = members.nodes.iter().map(|node| &node.name);
        let mut others = names.filter(|name| !self.is_of(name));
        match others.find(|name| self.hears(name) != Some(true)) {
            None => Ok(()),
            Some(node) => Err(Problem::unavailable(format!(
                "zone {zone} may be connected to node {node}, of which this one does not hear: try again when it is back, or remove \
                 it if it is gone for good (`torii global members remove {node}`)"
            ))),
        }
    }

    /// Whether it is the state of the node of this name.
    pub(crate) fn is_of(&self, node: &str) -> bool {
        *self.node == *node
    }

    /// Another node is no member any more.
    pub(crate) fn forget(&self, node: &str) {
        self.change(|soft| soft.forget(node));
    }

    /// Changes whenever anything is told by any zone, to this node or another.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Follows another node's zones until the process ends.
    pub(crate) async fn follow(self, member: Member, dialer: Dialer) {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        loop {
            if let Err(error) = self.follow_once(&member, &dialer, &mut backoff).await {
                tracing::debug!(node = %member.name, %error, "no status from the node");
            }
            self.change(|soft| soft.peer_lost(&member.name));
            backoff.wait().await;
        }
    }

    async fn follow_once(
        &self,
        member: &Member,
        dialer: &Dialer,
        backoff: &mut Backoff,
    ) -> Result<(), Status> {
        let channel = dialer
            .channel(member)
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let request = ShareRequest {
            node: self.node.to_string(),
        };
        let mut client = StatusPeerClient::new(channel).max_decoding_message_size(MESSAGE_LIMIT);
        let mut told = client.share(request).await?.into_inner();
        while let Some(mut status) = told.message().await? {
            backoff.reset();
            // Who tells is known from the connection, not from the message.
            status.node.clone_from(&member.name);
            self.told(status);
        }
        Ok(())
    }

    /// Another node tells of its zones.
    pub(crate) fn told(&self, status: NodeStatus) {
        self.change(|soft| soft.peer(status));
    }

    /// Changes what is known of this node's own zones; `change` says whether it did.
    fn own(&self, change: impl FnOnce(&mut StatusAggregate) -> bool) {
        // The lock is given back before anybody is woken who needs it.
        let changed = change(&mut self.lock());
        if changed {
            self.changes.send_replace(());
            self.own_changes.send_replace(());
        }
    }

    fn change(&self, change: impl FnOnce(&mut StatusAggregate)) {
        change(&mut self.lock());
        self.changes.send_replace(());
    }

    fn lock(&self) -> MutexGuard<'_, StatusAggregate> {
        // Whole after every statement, so a panic elsewhere does not matter.
        self.soft.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns what another node that was told up to this value of the counter is to be told next; 0: it knows nothing.
    fn told_since(&self, counter: u64) -> (u64, NodeStatus) {
        let (now, zones) = self.lock().own_since(counter);
        let status = NodeStatus {
            node: self.node.to_string(),
            full: counter == 0,
            zones,
        };
        (now, status)
    }
}

fn ended(reason: &str) -> Disconnect<'_> {
    Disconnect {
        reason,
        at_unix_ms: u64::try_from(clock::now().as_millisecond()).unwrap_or_default(),
    }
}

#[tonic::async_trait]
impl StatusPeer for SharedStatus {
    type ShareStream = Pin<Box<dyn Stream<Item = Result<NodeStatus, Status>> + Send>>;

    /// All of the node's own zones first, then those that change: a slow reader skips what is outdated.
    async fn share(
        &self,
        _request: Request<ShareRequest>,
    ) -> Result<Response<Self::ShareStream>, Status> {
        let shared = self.clone();
        let changes = WatchStream::new(self.own_changes.subscribe());
        let told = changes.scan(0, move |counter, ()| {
            let (now, status) = shared.told_since(*counter);
            *counter = now;
            std::future::ready(Some(Ok(status)))
        });
        let told = told.take_until(self.stop.clone().cancelled_owned());
        Ok(Response::new(Box::pin(told)))
    }
}

#[cfg(test)]
mod tests {
    use torii_api::admin::expiry::METRIC;
    use torii_auth::Validity;
    use torii_telemetry::metrics::Metrics;

    use super::*;

    #[test]
    fn the_end_of_a_zones_token_is_measured_where_the_zone_is_connected() {
        let metrics = Metrics::install(&[]).unwrap();
        let shared = SharedStatus::new("n1", CancellationToken::new());
        let until = |second| {
            let connection = Connection {
                number: second,
                token: Some(Validity {
                    from: jiff::Timestamp::UNIX_EPOCH,
                    until: jiff::Timestamp::from_second(second as i64).unwrap(),
                }),
                ..Connection::default()
            };
            shared.connected("wanderer", connection);
        };
        let measured = || {
            let text = metrics.render();
            let mut lines = text.lines();
            let line = lines.find(|line| line.starts_with(METRIC) && line.contains("wanderer"));
            line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        };
        until(1000);
        until(2000);
        shared.disconnected("wanderer", 1000, "a newer stream took over");
        assert_eq!(measured(), Some(2000.0));
        shared.disconnected("wanderer", 2000, "it went to another node");
        assert!(measured().is_some_and(f64::is_nan), "{:?}", measured());
    }
}
