//! The counts that have not been reported yet.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tokio::sync::Notify;

use torii_api_types::traffic::{OTHER_SERIES, count_request};
use torii_proto::torii::traffic::v1::{ProxySeries, ProxyTrafficReport};

use super::entry::{TrafficEntry, split_series};

/// Number of series from which requests are counted only by port, until the next report.
const MAX_SERIES: usize = 10_000;

/// The counts that the reader adds to and the reporter takes.
#[derive(Debug, Default)]
pub(super) struct PendingTraffic {
    batch: Mutex<Option<TrafficBatch>>,
    started: Notify,
}

#[derive(Debug)]
struct TrafficBatch {
    since: Instant,
    /// By [`TrafficEntry::series`]. The values get their names when they are taken.
    series: HashMap<String, ProxySeries>,
}

impl PendingTraffic {
    pub(super) fn count(&self, entry: &TrafficEntry<'_>) {
        let mut batch = self.lock();
        let TrafficBatch { series, .. } = batch.get_or_insert_with(|| {
            self.started.notify_one();
            TrafficBatch {
                since: Instant::now(),
                series: HashMap::new(),
            }
        });
        let add_to = |series: &mut ProxySeries| {
            count_request(
                series.counts.get_or_insert_default(),
                entry.outcome,
                entry.duration_us,
            );
            if let Some(cause) = entry.cause {
                *series.failures.entry(cause.into()).or_default() += 1;
            }
        };
        if let Some(known) = series.get_mut(entry.series) {
            return add_to(known);
        }
        let key = if series.len() < MAX_SERIES {
            entry.series.to_owned()
        } else {
            let (port, ..) = split_series(entry.series);
            format!("{port}\t{OTHER_SERIES}\t{OTHER_SERIES}")
        };
        add_to(series.entry(key).or_default());
    }

    /// Returns once the first request has been counted.
    pub(super) async fn wait_for_request(&self) {
        self.started.notified().await;
    }

    /// Removes and returns the counts, unless there are none.
    pub(super) fn take(&self) -> Option<ProxyTrafficReport> {
        let batch = self.lock().take()?;
        let series = batch.series.into_iter().map(|(key, counted)| {
            let (port, cluster, route) = split_series(&key);
            ProxySeries {
                port,
                route: route.to_owned(),
                cluster: cluster.to_owned(),
                ..counted
            }
        });
        Some(ProxyTrafficReport {
            node: Vec::new(),
            series: series.collect(),
            age_ms: u64::try_from(batch.since.elapsed().as_millis()).unwrap_or(u64::MAX),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Option<TrafficBatch>> {
        // The counts are consistent after every statement, so poisoning can be ignored.
        self.batch.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_beyond_series_limit_are_still_counted() {
        let pending = PendingTraffic::default();
        for route in 0..MAX_SERIES + 7 {
            let line = format!("200\t9\tvia_upstream\t80\t-\troute-{route}\n");
            pending.count(&TrafficEntry::parse(&line).unwrap());
        }
        let series = pending.take().unwrap().series;
        assert_eq!(series.len(), MAX_SERIES + 1);
        let other = series
            .iter()
            .find(|entry| entry.route == OTHER_SERIES)
            .unwrap();
        assert_eq!(
            (other.port, &other.counts.as_ref().unwrap().outcomes[..]),
            (80, &[7][..])
        );
        assert_eq!(pending.take(), None);
    }
}
