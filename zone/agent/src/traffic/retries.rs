//! Keeps the repeats of requests that a backend has read and dropped below a fifth of its requests.
//!
//! Envoy's budget cannot: it counts the retries that are open, and its minimum must let 100 requests wait for a
//! backend that restarts. So each request earns its cluster a part of a repeat, and a cluster that keeps dropping
//! requests while it is in debt gets no retries.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use torii_status_proto::traffic::v1::FailureCause;

use super::entry::{TrafficEntry, split_series};
use crate::EnvoyAdmin;

/// The number of requests that earn one repeat, and so its price. With 5, a debt would be more than a fifth.
const REPEAT_PRICE: i32 = 6;
/// What a cluster starts with and can save, and what it can owe.
const MAX_CREDIT: i32 = 10 * REPEAT_PRICE;
const MAX_DEBT: i32 = 1_000 * REPEAT_PRICE;
/// Time for which a debt is tolerated, because a crash drops all open requests at once. Also the time between two
/// reports of one overload.
const GRACE_TIME: Duration = Duration::from_secs(1);
/// How long retries stay off after the last report.
const LIMIT_TIME: Duration = Duration::from_secs(5);
/// Time without a dropped request after which a cluster is forgotten.
const MEMORY: Duration = Duration::from_secs(120);
/// Number of clusters at which all are forgotten. Nothing else removes those that were deleted.
const MAX_CLUSTERS: usize = 10_000;
/// The values below `circuit_breakers.CLUSTER.default.retry_budget` in Envoy's runtime that are 0 during an overload.
const BUDGET_VALUES: [&str; 2] = ["budget_percent", "min_retry_concurrency"];

/// The account of each cluster that has recently dropped a request.
#[derive(Debug, Default)]
pub(super) struct OverloadDetector {
    clusters: HashMap<String, Account>,
}

#[derive(Debug)]
struct Account {
    credit: i32,
    dropped_at: Instant,
    /// While it is in debt: the time from which a dropped request is reported.
    report_at: Option<Instant>,
}

impl OverloadDetector {
    /// Records an attempt that the backend got and ended without an answer. Returns whether to stop its retries.
    pub(super) fn record_drop(&mut self, cluster: &str, now: Instant) -> bool {
        if self.clusters.len() >= MAX_CLUSTERS {
            self.clusters.clear();
        }
        let account = self.clusters.entry(cluster.to_owned()).or_insert(Account {
            credit: MAX_CREDIT,
            dropped_at: now,
            report_at: None,
        });
        account.dropped_at = now;
        account.credit = (account.credit - REPEAT_PRICE).max(-MAX_DEBT);
        if account.credit >= 0 || now < *account.report_at.get_or_insert(now + GRACE_TIME) {
            return false;
        }
        account.report_at = Some(now + GRACE_TIME);
        true
    }

    /// Records a request that has ended.
    pub(super) fn record_request(&mut self, entry: &TrafficEntry<'_>, now: Instant) {
        if self.clusters.is_empty() {
            return;
        }
        let cluster = split_series(entry.series).1;
        let Some(account) = self.clusters.get_mut(cluster) else {
            return;
        };
        // The last attempt was dropped, and not repeated.
        let refund = if entry.cause == Some(FailureCause::Reset) {
            REPEAT_PRICE
        } else {
            0
        };
        account.credit = (account.credit + 1 + refund).min(MAX_CREDIT);
        // Not at 0 already, or each of the many short debts of an overload would be tolerated anew.
        if account.credit == MAX_CREDIT {
            account.report_at = None;
        }
        if now.duration_since(account.dropped_at) >= MEMORY {
            self.clusters.remove(cluster);
        }
    }
}

/// Stops the retries of each cluster in `overloaded` for a while. Returns when the channel closes.
pub(super) async fn limit_retries(admin: EnvoyAdmin, mut overloaded: mpsc::Receiver<String>) {
    let mut limited: HashMap<String, Instant> = HashMap::new();
    loop {
        let first_end = limited.values().min().copied();
        let ended = tokio::time::sleep_until(first_end.unwrap_or_else(Instant::now).into());
        tokio::select! {
            cluster = overloaded.recv() => {
                let Some(cluster) = cluster else { return };
                if !limited.contains_key(&cluster) {
                    tracing::warn!(cluster, "the backend keeps closing connections without an answer; repeating no requests for a while");
                }
                set_budget(&admin, &cluster, true).await;
                limited.insert(cluster, Instant::now() + LIMIT_TIME);
            }
            () = ended, if first_end.is_some() => {
                let now = Instant::now();
                let ended: Vec<_> = limited.extract_if(|_, end| *end <= now).collect();
                for (cluster, _) in ended {
                    if !set_budget(&admin, &cluster, false).await {
                        limited.insert(cluster, now + LIMIT_TIME);
                    }
                }
            }
        }
    }
}

/// Returns whether Envoy has made the change.
async fn set_budget(admin: &EnvoyAdmin, cluster: &str, is_off: bool) -> bool {
    let values = BUDGET_VALUES.map(|name| {
        let key = format!("circuit_breakers.{cluster}.default.retry_budget.{name}");
        (key, if is_off { "0" } else { "" })
    });
    let result = admin.set_runtime(&values).await;
    if let Err(error) = &result {
        tracing::warn!(cluster, %error, "failed to change the retry budget");
    }
    result.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the deliveries for each request to a backend that drops these attempts, counted from 0.
    fn amplification(per_second: u32, seconds: u32, is_dropped: impl Fn(u32) -> bool) -> f64 {
        let mut detector = OverloadDetector::default();
        let start = Instant::now();
        let mut limited_until = start;
        let mut deliveries = 0;
        for request in 0..per_second * seconds {
            let now = start + Duration::from_secs(1) * request / per_second;
            let mut details = "upstream_reset_before_response_started{connection_termination}";
            for _ in 0..if now < limited_until { 1 } else { 6 } {
                deliveries += 1;
                if !is_dropped(deliveries - 1) {
                    details = "via_upstream";
                    break;
                }
                if detector.record_drop("web", now) {
                    limited_until = now + LIMIT_TIME;
                }
            }
            let status = if details == "via_upstream" { 200 } else { 503 };
            let line = format!("{status}\t9\t{details}\t80\tweb\tr\n");
            detector.record_request(&TrafficEntry::parse(&line).unwrap(), now);
        }
        f64::from(deliveries) / f64::from(per_second * seconds)
    }

    #[test]
    fn repeats_stay_below_fifth_of_requests() {
        for per_second in [3, 20, 200] {
            for dropped in [1, 3, 5, 9, 10] {
                let ratio = amplification(per_second, 600, |attempt| attempt % 10 < dropped);
                assert!(
                    ratio > 1.05 && ratio <= 1.2,
                    "{per_second}/s, {dropped} of 10: {ratio}"
                );
            }
        }
    }

    #[test]
    fn crash_stops_no_retries() {
        let mut detector = OverloadDetector::default();
        let now = Instant::now();
        assert!((0..500).all(|_| !detector.record_drop("web", now)));
        assert!(detector.record_drop("web", now + GRACE_TIME));
    }
}
