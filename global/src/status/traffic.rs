//! Shares the traffic reports of zones between nodes (decision 025).
//!
//! They have their own stream, because they change on a timer and must not wake the clients that
//! wait for a revision.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use tokio_stream::wrappers::WatchStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use torii_api::traffic::{TrafficByZone, ZoneTrafficReports};
use torii_cluster::dial::Dialer;
use torii_runtime::{Backoff, clock};
use torii_status_proto::traffic::v1::traffic_peer_client::TrafficPeerClient;
use torii_status_proto::traffic::v1::traffic_peer_server::TrafficPeer;
use torii_status_proto::traffic::v1::{ReceivedTraffic, WatchTrafficRequest, ZoneTrafficReport};
use torii_store::Member;

/// Maximum size of a zone's report, in bytes. A series takes about 200.
pub(crate) const MAX_TRAFFIC_BYTES: usize = 32 << 20;

/// The traffic reports that a node knows. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct SharedTraffic {
    /// The reports of all zones.
    pub(crate) all: ZoneTrafficReports,
    /// The reports that zones sent to this node.
    local: ZoneTrafficReports,
    stop: CancellationToken,
}

impl SharedTraffic {
    /// Creates an empty state. Streams to other nodes end when `stop` is canceled.
    pub(crate) fn new(stop: CancellationToken) -> Self {
        Self {
            all: ZoneTrafficReports::default(),
            local: ZoneTrafficReports::default(),
            stop,
        }
    }

    /// Stores and returns a report that a zone sent to this node.
    pub(crate) fn receive(&self, zone: &str, report: ZoneTrafficReport) -> Arc<ReceivedTraffic> {
        let received = Arc::new(ReceivedTraffic {
            zone: zone.to_owned(),
            received_unix_ms: clock::now().as_millisecond(),
            ended: false,
            report: Some(report),
        });
        self.insert_local(Arc::clone(&received));
        received
    }

    /// Makes the last report of a stream stale. A report from a later stream is not affected.
    pub(crate) fn record_end(&self, last: Arc<ReceivedTraffic>) {
        self.insert_local(Arc::new(ReceivedTraffic {
            ended: true,
            ..Arc::unwrap_or_clone(last)
        }));
    }

    fn insert_local(&self, received: Arc<ReceivedTraffic>) {
        self.local.insert(Arc::clone(&received));
        self.all.insert(received);
    }

    /// Removes the reports of zones that no longer exist.
    pub(crate) fn forget_deleted_zones(&self, exists: impl Fn(&str) -> bool) {
        self.local.retain(&exists);
        self.all.retain(&exists);
    }

    /// Subscribes to the reports that `member` receives, reconnecting with backoff. Never returns.
    pub(crate) async fn watch_peer(self, member: Member, dialer: Dialer) {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        loop {
            let streaming = async {
                let channel = dialer
                    .channel(&member)
                    .map_err(|error| Status::unavailable(error.to_string()))?;
                let mut client = TrafficPeerClient::new(channel)
                    .max_decoding_message_size(2 * MAX_TRAFFIC_BYTES);
                let reports = client.watch_traffic(WatchTrafficRequest {}).await?;
                let mut reports = reports.into_inner();
                while let Some(received) = reports.message().await? {
                    backoff.reset();
                    self.all.insert(Arc::new(received));
                }
                Ok::<_, Status>(())
            };
            if let Err(error) = streaming.await {
                tracing::debug!(node = %member.name, %error, "peer traffic stream failed");
            }
            backoff.wait().await;
        }
    }
}

#[tonic::async_trait]
impl TrafficPeer for SharedTraffic {
    type WatchTrafficStream = Pin<Box<dyn Stream<Item = Result<ReceivedTraffic, Status>> + Send>>;

    /// Streams all local reports, followed by changes. A slow reader skips intermediate reports.
    async fn watch_traffic(
        &self,
        _request: Request<WatchTrafficRequest>,
    ) -> Result<Response<Self::WatchTrafficStream>, Status> {
        let mut sent = TrafficByZone::new();
        let changes = WatchStream::new(self.local.subscribe())
            .flat_map(move |zones| {
                let changed: Vec<_> = zones
                    .iter()
                    .filter(|(zone, received)| {
                        sent.get(*zone)
                            .is_none_or(|sent| !Arc::ptr_eq(sent, received))
                    })
                    .map(|(_, received)| Arc::clone(received))
                    .collect();
                sent = zones;
                stream::iter(changed).map(Arc::unwrap_or_clone).map(Ok)
            })
            .take_until(self.stop.clone().cancelled_owned());
        Ok(Response::new(Box::pin(changes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn peer_gets_only_changes_and_keeps_report_of_later_stream() {
        let node = SharedTraffic::new(CancellationToken::new());
        let east = node.receive("east", ZoneTrafficReport::default());
        node.receive("west", ZoneTrafficReport::default());
        let request = Request::new(WatchTrafficRequest {});
        let mut changes = node.watch_traffic(request).await.unwrap().into_inner();
        let mut next = async || changes.next().await.unwrap().unwrap();
        assert_eq!([next().await.zone, next().await.zone], ["east", "west"]);

        // The zone has moved to the peer before this node notices.
        let peer = SharedTraffic::new(CancellationToken::new());
        peer.all.insert(Arc::new(ReceivedTraffic {
            received_unix_ms: east.received_unix_ms + 1,
            ..ReceivedTraffic::clone(&east)
        }));
        node.record_end(east);
        let ended = next().await;
        assert_eq!((&*ended.zone, ended.ended), ("east", true));
        peer.all.insert(Arc::new(ended));
        assert!(!peer.all.subscribe().borrow()["east"].ended);
    }
}
