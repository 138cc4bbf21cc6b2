//! Limits the number of concurrent initial syncs.
//!
//! An initial sync needs far more memory, CPU time and bandwidth than a change. Without a limit,
//! zones that all reconnect at once would delay changes to the zones that are up to date.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit, watch};

use crate::metrics::InitialSyncMetrics;

/// Number of concurrent initial syncs in each direction. A sync mostly waits for the network and
/// the zone's disk, so this is far more than the number of cores.
const MAX_INITIAL_SYNCS: usize = 32;
/// How long a sync counts toward the limit. After that it continues without a slot, so that slow
/// zones cannot block the others. Its stream still closes if an acknowledgment times out.
const SLOT_TIMEOUT: Duration = Duration::from_secs(10);

/// The limits of one node. Each direction has its own, because a zone's streams are independent.
#[derive(Debug)]
pub(crate) struct SyncLimits {
    pub(super) to_zone: SyncLimit,
    pub(super) from_zone: SyncLimit,
}

impl SyncLimits {
    /// Allows `slots` syncs in each direction, each for at most `timeout`.
    pub(super) fn new(slots: usize, timeout: Duration) -> Self {
        let limit = |direction| SyncLimit {
            slots: Semaphore::new(slots),
            timeout,
            metrics: InitialSyncMetrics::register(direction),
        };
        Self {
            to_zone: limit("global_to_zone"),
            from_zone: limit("zone_to_global"),
        }
    }
}

impl Default for SyncLimits {
    fn default() -> Self {
        Self::new(MAX_INITIAL_SYNCS, SLOT_TIMEOUT)
    }
}

/// The slots of one direction. Streams get them in the order of their arrival.
#[derive(Debug)]
pub(super) struct SyncLimit {
    pub(super) slots: Semaphore,
    timeout: Duration,
    metrics: InitialSyncMetrics,
}

/// One stream's claim on a slot. Dropping it releases the slot.
#[derive(Debug)]
pub(super) struct SyncSlot<'a> {
    limit: &'a SyncLimit,
    held: watch::Sender<Option<(SemaphorePermit<'a>, GaugeIncrement<'a>)>>,
}

impl<'a> SyncSlot<'a> {
    /// Creates a claim that holds no slot yet.
    pub(super) fn new(limit: &'a SyncLimit) -> Self {
        let held = watch::Sender::new(None);
        Self { limit, held }
    }

    /// Waits for a free slot and takes it. Cancel safe.
    pub(super) async fn acquire(&self) {
        let SyncLimit { slots, metrics, .. } = self.limit;
        let _waiting = GaugeIncrement::new(&metrics.waiting);
        // The semaphore is never closed.
        if let Ok(permit) = slots.acquire().await {
            let running = GaugeIncrement::new(&metrics.running);
            self.held.send_replace(Some((permit, running)));
        }
    }

    /// Releases the slot, if it is held.
    pub(super) fn release(&self) {
        self.held.send_if_modified(|held| held.take().is_some());
    }

    /// Releases the slot once it has been held for too long. Must run alongside the stream.
    pub(super) async fn expire(&self, zone: &str) -> ! {
        let mut held = self.held.subscribe();
        // Neither wait can fail, because `self` holds the sender.
        let _ = held.wait_for(Option::is_some).await;
        let released = async { drop(held.wait_for(Option::is_none).await) };
        let timeout = self.limit.timeout;
        if tokio::time::timeout(timeout, released).await.is_err() {
            tracing::info!(zone, ?timeout, "initial sync is slow; starting the next");
            self.limit.metrics.overdue.increment(1);
            self.release();
        }
        std::future::pending().await
    }
}

/// Adds one to a gauge until it is dropped.
#[derive(Debug)]
struct GaugeIncrement<'a>(&'a metrics::Gauge);

impl<'a> GaugeIncrement<'a> {
    fn new(gauge: &'a metrics::Gauge) -> Self {
        gauge.increment(1);
        Self(gauge)
    }
}

impl Drop for GaugeIncrement<'_> {
    fn drop(&mut self) {
        self.0.decrement(1);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use futures::FutureExt as _;
    use metrics::{Counter, Gauge};
    use tokio::time::Instant;

    use super::*;

    /// Returns a limit of one slot, and a function that reads its waiting, running and overdue
    /// syncs.
    fn single_slot() -> (SyncLimit, impl Fn() -> (f64, f64, u64)) {
        let [waiting, running, overdue] = [(); 3].map(|()| Arc::new(AtomicU64::new(0)));
        let limit = SyncLimit {
            slots: Semaphore::new(1),
            timeout: SLOT_TIMEOUT,
            metrics: InitialSyncMetrics {
                waiting: Gauge::from_arc(waiting.clone()),
                running: Gauge::from_arc(running.clone()),
                overdue: Counter::from_arc(overdue.clone()),
            },
        };
        let gauge = |gauge: &AtomicU64| f64::from_bits(gauge.load(Ordering::Relaxed));
        let read = move || {
            let overdue = overdue.load(Ordering::Relaxed);
            (gauge(&waiting), gauge(&running), overdue)
        };
        (limit, read)
    }

    #[tokio::test]
    async fn slot_passes_in_arrival_order_and_metrics_follow() {
        let (limit, read) = single_slot();
        let [first, gone, second, third] = [(); 4].map(|()| SyncSlot::new(&limit));
        first.acquire().await;
        let mut waiting = [&gone, &second, &third].map(|slot| Box::pin(slot.acquire()));
        assert!(waiting.iter_mut().all(|wait| wait.now_or_never().is_none()));
        assert_eq!(read(), (3.0, 1.0, 0));
        let [gone_wait, second_wait, mut third_wait] = waiting;
        drop(gone_wait);
        first.release();
        first.release();
        assert!((&mut third_wait).now_or_never().is_none());
        second_wait.await;
        assert_eq!(read(), (1.0, 1.0, 0));
        second.release();
        third_wait.await;
        third.release();
        assert_eq!(read(), (0.0, 0.0, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn slot_expires_after_timeout_that_excludes_waiting() {
        let (limit, read) = single_slot();
        let [first, second, third] = [(); 3].map(|()| SyncSlot::new(&limit));
        let started = Instant::now();
        let in_turn = async {
            for slot in [&first, &second, &third] {
                slot.acquire().await;
            }
        };
        tokio::select! {
            () = in_turn => {}
            never = first.expire("first") => match never {},
            never = second.expire("second") => match never {},
        }
        assert_eq!(started.elapsed(), SLOT_TIMEOUT * 2);
        assert_eq!(read(), (0.0, 1.0, 2));
    }
}
