//! Detects likely DNS table changes in the xDS traffic that passes through the agent.
//!
//! The streams are searched for a substring instead of being decoded. A false positive costs one
//! extra poll, and a miss only delays the update.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use memchr::memmem;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// Substring of the names of the table's listener and routes, in both of Kuma's naming schemes
/// (names §2.1).
const TABLE_MARKER: &[u8] = b"dynamicconfig";
/// xDS types that carry the table: route configurations from Torii zones and listeners from Kuma.
const TABLE_TYPES: [&[u8]; 2] = [b"v3.RouteConfiguration", b"v3.Listener"];
/// How long after a table was sent Envoy's ACKs are assumed to refer to it.
const ACK_WINDOW: Duration = Duration::from_secs(1);

/// Change hints from one Envoy's xDS streams.
#[derive(Debug, Default)]
pub(crate) struct DnsTableHint {
    /// Number of chunks from the zone that contained a table and have not been counted yet.
    tables_sent: AtomicUsize,
    acked: Notify,
}

impl DnsTableHint {
    /// Inspects a chunk sent by the zone.
    pub(crate) fn on_zone_data(&self, chunk: &[u8]) {
        if memmem::find(chunk, TABLE_MARKER).is_some() {
            self.tables_sent.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Inspects a chunk sent by Envoy. Envoy ACKs an update after passing it to its workers.
    pub(crate) fn on_envoy_data(&self, chunk: &[u8]) {
        let mut types = TABLE_TYPES.iter();
        if types.any(|type_name| memmem::find(chunk, type_name).is_some()) {
            self.acked.notify_one();
        }
    }
}

/// Tables that were sent to Envoy but not yet fetched. Some never appear because they are
/// superseded or unchanged.
#[derive(Debug)]
pub(super) struct PendingDnsTables<'a> {
    hint: &'a DnsTableHint,
    count: usize,
    expires_at: Instant,
}

impl<'a> PendingDnsTables<'a> {
    /// Creates a tracker with no pending tables.
    pub(super) fn new(hint: &'a DnsTableHint) -> Self {
        Self {
            hint,
            count: 0,
            expires_at: Instant::now(),
        }
    }

    /// Records that a new table was fetched.
    pub(super) fn record_fetched(&mut self) {
        self.count = self.count.saturating_sub(1);
    }

    /// Waits until Envoy may have a new table, or at most `interval`.
    pub(super) async fn wait(&mut self, interval: Duration) {
        let deadline = Instant::now() + interval;
        while timeout_at(deadline, self.hint.acked.notified())
            .await
            .is_ok()
        {
            let now = Instant::now();
            if now > self.expires_at {
                self.count = 0;
            }
            let sent = self.hint.tables_sent.swap(0, Ordering::Relaxed);
            if sent > 0 {
                self.count += sent;
                self.expires_at = now + ACK_WINDOW;
            }
            if self.count > 0 {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(5);
    const ROUTES: &[u8] = b"type.googleapis.com/envoy.config.route.v3.RouteConfiguration";
    const ENDPOINTS: &[u8] = b"type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";

    async fn returns_immediately(pending: &mut PendingDnsTables<'_>) -> bool {
        let started = Instant::now();
        pending.wait(INTERVAL).await;
        started.elapsed().is_zero()
    }

    #[tokio::test(start_paused = true)]
    async fn wait_returns_early_only_after_table_ack() {
        let hint = DnsTableHint::default();
        let mut pending = PendingDnsTables::new(&hint);
        hint.on_zone_data(b"outbound:240.0.0.1:80");
        hint.on_envoy_data(ROUTES);
        assert!(!returns_immediately(&mut pending).await, "unrelated route");

        hint.on_zone_data(b"_kuma:dynamicconfig");
        hint.on_envoy_data(ENDPOINTS);
        assert!(
            !returns_immediately(&mut pending).await,
            "the table is not acknowledged yet"
        );
        for _ in 0..2 {
            hint.on_envoy_data(ROUTES);
            assert!(returns_immediately(&mut pending).await);
        }
        pending.record_fetched();
        hint.on_envoy_data(ROUTES);
        assert!(
            !returns_immediately(&mut pending).await,
            "the table was already fetched"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn pending_table_expires() {
        let hint = DnsTableHint::default();
        let mut pending = PendingDnsTables::new(&hint);
        hint.on_zone_data(b"system_dynamicconfig");
        hint.on_envoy_data(b"envoy.config.listener.v3.Listener");
        assert!(returns_immediately(&mut pending).await);
        tokio::time::advance(ACK_WINDOW * 2).await;
        hint.on_envoy_data(ROUTES);
        assert!(!returns_immediately(&mut pending).await);
    }
}
