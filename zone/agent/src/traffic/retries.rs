//! Lowers the retry budget of a backend that keeps closing connections without an answer.
//!
//! The budget's minimum lets 100 requests wait for a backend that restarts. Envoy also uses it for requests
//! that a backend has read and dropped, which would multiply the load of one that is overloaded.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use torii_status_proto::traffic::v1::FailureCause;

use super::entry::{TrafficEntry, split_series};
use crate::EnvoyAdmin;

/// The time in which requests are counted together.
const WINDOW: Duration = Duration::from_secs(5);
/// How long a budget stays low after the last window with an overload.
const LIMIT_TIME: Duration = Duration::from_secs(12);
/// Number of attempts from which repeating a request has not helped. A crash ends only one.
const MIN_ATTEMPTS: u32 = 3;
/// Number of dropped requests in a window that is an overload, if they are also 2% of all.
const MIN_DROPPED: u32 = 5;
/// Number of requests in a window that show that the backend drops what it can also answer.
const MIN_REPAIRED: u32 = 2;
/// Number of clusters at which all are forgotten. Nothing else removes those that were deleted.
const MAX_CLUSTERS: usize = 10_000;
/// The values below `circuit_breakers.CLUSTER.default.retry_budget` in Envoy's runtime while the budget is low.
const LOW_BUDGET: [(&str, &str); 2] = [("budget_percent", "10"), ("min_retry_concurrency", "1")];

/// The recent requests of each cluster that has dropped any.
#[derive(Debug, Default)]
pub(super) struct OverloadDetector {
    clusters: HashMap<String, Window>,
}

#[derive(Debug)]
struct Window {
    start: Instant,
    requests: u32,
    dropped: u32,
    /// The dropped requests that had at least [`MIN_ATTEMPTS`].
    repeated: u32,
    /// The requests that a later attempt got answered.
    repaired: u32,
    /// Whether the previous window had an overload. Few requests are then repeated.
    follows_overload: bool,
    is_overloaded: bool,
}

impl Window {
    fn new(start: Instant, follows_overload: bool) -> Self {
        Self {
            start,
            requests: 0,
            dropped: 0,
            repeated: 0,
            repaired: 0,
            follows_overload,
            is_overloaded: false,
        }
    }
}

impl OverloadDetector {
    /// Records a request. Returns its cluster if that is overloaded, at most once in a window.
    pub(super) fn record<'a>(&mut self, entry: &TrafficEntry<'a>, now: Instant) -> Option<&'a str> {
        let attempts = entry.attempts?;
        let is_dropped = entry.cause == Some(FailureCause::Reset);
        if !is_dropped && self.clusters.is_empty() {
            return None;
        }
        let cluster = split_series(entry.series).1;
        if is_dropped && !self.clusters.contains_key(cluster) {
            if self.clusters.len() >= MAX_CLUSTERS {
                self.clusters.clear();
            }
            self.clusters
                .insert(cluster.to_owned(), Window::new(now, false));
        }
        let window = self.clusters.get_mut(cluster)?;
        let age = now.duration_since(window.start);
        if age >= WINDOW {
            let follows_overload = window.is_overloaded && age < LIMIT_TIME;
            if !is_dropped && !follows_overload {
                self.clusters.remove(cluster);
                return None;
            }
            *window = Window::new(now, follows_overload);
        }
        window.requests += 1;
        window.dropped += u32::from(is_dropped);
        window.repeated += u32::from(is_dropped && attempts >= MIN_ATTEMPTS);
        window.repaired += u32::from(entry.is_answered && attempts > 1);
        // A backend that always drops some requests and never the others is not overloaded. Any client could send those.
        let hits_all =
            window.repaired >= MIN_REPAIRED || window.dropped >= window.requests.div_ceil(2);
        let evidence = if window.follows_overload {
            window.dropped
        } else {
            window.repeated
        };
        if window.is_overloaded
            || !hits_all
            || evidence < MIN_DROPPED
            || window.dropped < window.requests / 50
        {
            return None;
        }
        window.is_overloaded = true;
        Some(cluster)
    }
}

/// Keeps the budget of each cluster in `overloaded` low for a while. Returns when the channel closes.
pub(super) async fn limit_retries(admin: EnvoyAdmin, mut overloaded: mpsc::Receiver<String>) {
    let mut limited: HashMap<String, Instant> = HashMap::new();
    loop {
        let first_end = limited.values().min().copied();
        let ended = tokio::time::sleep_until(first_end.unwrap_or_else(Instant::now).into());
        tokio::select! {
            cluster = overloaded.recv() => {
                let Some(cluster) = cluster else { return };
                if !limited.contains_key(&cluster) {
                    tracing::warn!(cluster, "the backend keeps closing connections without an answer; repeating fewer requests");
                }
                set_budget(&admin, &cluster, true).await;
                limited.insert(cluster, Instant::now() + LIMIT_TIME);
            }
            () = ended, if first_end.is_some() => {
                let now = Instant::now();
                let ended: Vec<_> = limited.extract_if(|_, end| *end <= now).collect();
                for (cluster, _) in ended {
                    if !set_budget(&admin, &cluster, false).await {
                        limited.insert(cluster, now + WINDOW);
                    }
                }
            }
        }
    }
}

/// Returns whether Envoy has made the change.
async fn set_budget(admin: &EnvoyAdmin, cluster: &str, is_low: bool) -> bool {
    let values = LOW_BUDGET.map(|(name, value)| {
        let key = format!("circuit_breakers.{cluster}.default.retry_budget.{name}");
        (key, if is_low { value } else { "" })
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

    #[test]
    fn overload_needs_requests_that_were_dropped_again_and_again() {
        let dropped = |attempts| {
            format!(
                "503 9,0,9,{attempts},- upstream_reset_before_response_started{{connection_termination}} 80 web r"
            )
        };
        let answered = "200 9,0,9,1,- via_upstream 80 web r".to_owned();
        let mut detector = OverloadDetector::default();
        let start = Instant::now();
        for (second, fields, count, overloads) in [
            // A crash, and a MeshGateway.
            (0, dropped("1"), 100, 0),
            (1, dropped("-"), 100, 0),
            (10, dropped("6"), 100, 1),
            (16, dropped("1"), 100, 1),
            (22, answered.clone(), 100, 0),
            (28, dropped("1"), 100, 0),
            // Only the requests of one client are dropped, and then others too.
            (40, dropped("6"), 1, 0),
            (41, answered, 100, 0),
            (42, dropped("6"), 10, 0),
            (43, "200 9,0,9,2,- via_upstream 80 web r".to_owned(), 2, 1),
        ] {
            let line = fields.replace(' ', "\t") + "\n";
            let entry = TrafficEntry::parse(&line).unwrap();
            let now = start + Duration::from_secs(second);
            let found = (0..count).filter_map(|_| detector.record(&entry, now));
            assert_eq!(found.count(), overloads, "second {second}");
        }
    }
}
