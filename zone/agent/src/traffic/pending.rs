//! The counts that have not been reported yet.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use torii_api_types::traffic::{OTHER_SERIES, count_request};
use torii_status_proto::traffic::v1::{
    FailedRequest, FailureCause, Outcome, ProxySeries, ProxyTrafficReport, RequestSample,
};

use super::entry::{TrafficEntry, split_sample, split_series};
use super::hosts::{HostCounts, HostEntry};

/// Number of series from which requests are counted only by port, until the next report.
const MAX_SERIES: usize = 10_000;
/// Number of endpoints and of failed requests in a report, from which further ones are left out.
const MAX_ENDPOINTS: usize = 10_000;
const MAX_FAILED: usize = 2_000;
/// Number of failed requests of one series in a report, and that of refused ones.
const MAX_FAILED_OF_SERIES: usize = 25;

/// The counts that the reader adds to and the reporter takes.
#[derive(Debug, Default)]
pub(super) struct PendingTraffic {
    batch: Mutex<Option<TrafficBatch>>,
}

#[derive(Debug)]
struct TrafficBatch {
    since: Instant,
    /// By [`TrafficEntry::series`]. The values get their names when they are taken.
    series: HashMap<String, PendingSeries>,
    hosts: HostCounts,
    endpoints: usize,
    failed: usize,
}

#[derive(Default)]
struct PendingSeries {
    counted: ProxySeries,
    requests: u64,
    has_unknown_key: bool,
    /// The [`TrafficEntry::sample`] of one of the requests. Each is equally likely.
    sample: String,
}

impl std::fmt::Debug for PendingSeries {
    /// Omits the sample, whose path can hold a secret.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.counted.fmt(f)
    }
}

impl PendingTraffic {
    fn start_batch() -> TrafficBatch {
        TrafficBatch {
            since: Instant::now(),
            series: HashMap::new(),
            hosts: HostCounts::default(),
            endpoints: 0,
            failed: 0,
        }
    }

    pub(super) fn count_connection(&self, entry: &HostEntry<'_>) {
        let mut batch = self.lock();
        let batch = batch.get_or_insert_with(Self::start_batch);
        batch.hosts.count(entry);
        // Such a connection gets no other line.
        let Some((port, host)) = entry.unmatched() else {
            return;
        };
        let series = &mut batch
            .series
            .entry(format!("{port}\t-\t-"))
            .or_default()
            .counted;
        count_request(
            series.counts.get_or_insert_default(),
            Outcome::NoRoute,
            None,
        );
        if batch.failed < MAX_FAILED && series.failed.len() < MAX_FAILED_OF_SERIES {
            batch.failed += 1;
            series.failed.push(FailedRequest {
                cause: FailureCause::UnknownServerName.into(),
                request: Some(RequestSample {
                    method: "TLS".to_owned(),
                    host: host.to_owned(),
                    path: String::new(),
                }),
                ..FailedRequest::default()
            });
        }
    }

    pub(super) fn count(&self, entry: &TrafficEntry<'_>) {
        let mut batch = self.lock();
        let TrafficBatch {
            series,
            hosts,
            endpoints,
            failed,
            ..
        } = batch.get_or_insert_with(Self::start_batch);
        if let Some(by_host) = HostEntry::of_request(entry) {
            hosts.count(&by_host);
        }
        // A balancer keeps probing a zone that is unhealthy or drained.
        if entry.is_health_check() {
            return;
        }
        let mut add_to = |pending: &mut PendingSeries| {
            pending.requests += 1;
            pending.has_unknown_key |= entry.has_unknown_key;
            if !entry.sample.is_empty() && rand::random_range(0..pending.requests) == 0 {
                entry.sample.clone_into(&mut pending.sample);
            }
            let series = &mut pending.counted;
            count_request(
                series.counts.get_or_insert_default(),
                entry.outcome,
                entry.duration_us,
            );
            if let Some(cause) = entry.cause {
                *series.failures.entry(cause.into()).or_default() += 1;
            }
            count_endpoint(entry, series, endpoints);
            if let Some(cause) = entry.problem() {
                let is_alike =
                    |other: &&FailedRequest| other.cause().is_refusal() == cause.is_refusal();
                if *failed < MAX_FAILED
                    && series.failed.iter().filter(is_alike).count() < MAX_FAILED_OF_SERIES
                {
                    *failed += 1;
                    series.failed.push(entry.to_failed(cause));
                }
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

    /// Removes and returns the counts, unless there are none.
    pub(super) fn take(&self) -> Option<ProxyTrafficReport> {
        let batch = self.lock().take()?;
        let has_unknown_key = batch.series.values().any(|series| series.has_unknown_key);
        let series = batch.series.into_iter().map(|(key, pending)| {
            let (port, cluster, route) = split_series(&key);
            ProxySeries {
                port,
                route: route.to_owned(),
                cluster: cluster.to_owned(),
                sample: split_sample(&pending.sample),
                ..pending.counted
            }
        });
        Some(ProxyTrafficReport {
            has_unknown_key,
            node: Vec::new(),
            overloaded: false,
            state: None,
            series: series.collect(),
            hosts: batch.hosts.into_series(),
            age_ms: u64::try_from(batch.since.elapsed().as_millis()).unwrap_or(u64::MAX),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Option<TrafficBatch>> {
        // The counts are consistent after every statement, so poisoning can be ignored.
        self.batch.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Counts a request that its endpoint has answered or failed. `total` is the number of endpoints in the report.
fn count_endpoint(entry: &TrafficEntry<'_>, series: &mut ProxySeries, total: &mut usize) {
    if entry.endpoint.is_empty() || !entry.is_answered && entry.cause.is_none() {
        return;
    }
    if !series.endpoints.contains_key(entry.endpoint) && *total < MAX_ENDPOINTS {
        *total += 1;
        series
            .endpoints
            .entry(entry.endpoint.to_owned())
            .or_default();
    }
    if let Some(counts) = series.endpoints.get_mut(entry.endpoint) {
        match entry.cause {
            Some(cause) => *counts.failures.entry(cause.into()).or_default() += 1,
            None => counts.succeeded += 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_of_series_can_be_its_sample() {
        let pending = PendingTraffic::default();
        let mut chosen = [0; 4];
        for _ in 0..2000 {
            for path in 0..4 {
                let line = format!("200\t9\tvia_upstream\t80\tweb\tr\t-\tGET\ta\t/{path}\n");
                pending.count(&TrafficEntry::parse(&line).unwrap());
            }
            let [series] = &pending.take().unwrap().series[..] else {
                panic!("the path is part of the series");
            };
            let sample = series.sample.as_ref().unwrap();
            assert_eq!(
                [&series.route, &sample.method, &sample.host],
                ["r", "GET", "a"]
            );
            chosen[sample.path[1..].parse::<usize>().unwrap()] += 1;
        }
        // Ten standard deviations below the mean.
        assert!(chosen.iter().all(|count| *count > 300), "{chosen:?}");
    }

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
