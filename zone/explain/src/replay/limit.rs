//! Compares new rate limits with the rate of the samples.

use std::collections::BTreeMap;

use torii_api_types::plan::Replay;
use torii_ir as ir;

use super::Sample;

/// A limit breaks its requests if it would have refused more than this share of them.
const MAX_REFUSED_SHARE: f64 = 0.5;
/// Traffic that has lasted this long, and had this many requests, is assumed to continue.
const STEADY_SECONDS: f64 = 60.0;
const STEADY_REQUESTS: f64 = 100.0;

/// A limit that all clients share. Samples cannot evaluate one per client.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Limit {
    source: ir::Source,
    /// Set if each listener counts by itself.
    port: Option<u32>,
    /// In the whole zone.
    requests: u64,
    interval: ir::Duration,
}

impl Limit {
    fn interval_seconds(&self) -> f64 {
        let (seconds, nanos) = self.interval.seconds_and_nanos();
        seconds as f64 + f64::from(nanos) / 1e9
    }

    fn per_second(&self) -> f64 {
        self.requests as f64 / self.interval_seconds()
    }
}

/// Returns the share that `allowed` requests per `interval` seconds refuse of `requests` in `seconds`.
fn share_over_limit(allowed: f64, interval: f64, requests: f64, seconds: f64) -> f64 {
    // The samples cover only minutes, in which a limit per day is rarely used up.
    let is_steady = seconds >= STEADY_SECONDS && requests >= STEADY_REQUESTS;
    let period = if is_steady {
        seconds.max(interval)
    } else {
        seconds
    };
    // The first interval can start with a burst.
    let admitted = allowed * (1.0 + period / interval);
    1.0 - admitted / (requests * period / seconds)
}

/// The sampled requests that each new or lowered limit would count.
#[derive(Debug)]
pub(super) struct LimitUsage<'a> {
    proxies: u64,
    /// Each sample has the index of its group in the replay.
    samples: BTreeMap<Limit, Vec<(usize, Sample<'a>)>>,
}

impl<'a> LimitUsage<'a> {
    pub(super) fn new(proxies: usize) -> Self {
        Self {
            proxies: proxies as u64,
            samples: BTreeMap::new(),
        }
    }

    fn limits(&self, route: &ir::Route, port: u32) -> Vec<Limit> {
        let mut limits = Vec::new();
        for limit in &route.rule.policies.shared_rate_limits {
            if limit.key.is_empty() && !limit.is_shadow {
                limits.push(Limit {
                    source: limit.source.clone(),
                    port: None,
                    requests: limit.requests.into(),
                    interval: limit.interval,
                });
            }
        }
        if let Some(limit) = route
            .traffic()
            .and_then(|traffic| traffic.rate_limit.as_ref())
        {
            limits.push(Limit {
                source: limit.source.clone(),
                port: Some(port),
                requests: u64::from(limit.requests) * self.proxies,
                interval: limit.interval,
            });
        }
        limits
    }

    /// Counts a sample for the limits of its new route that are below all those of its old one.
    pub(super) fn add(
        &mut self,
        group: usize,
        sample: Sample<'a>,
        old: &ir::Route,
        new: &ir::Route,
    ) {
        let earlier = self.limits(old, sample.port);
        for limit in self.limits(new, sample.port) {
            if earlier
                .iter()
                .all(|other| limit.per_second() < other.per_second())
            {
                self.samples.entry(limit).or_default().push((group, sample));
            }
        }
    }

    /// Marks the groups of the limits that are far too low. The groups must not be merged yet.
    pub(super) fn mark_exceeded(self, replay: &mut Replay) {
        for (limit, samples) in self.samples {
            let mut requests = 0.0_f64;
            let mut first = u64::MAX;
            let mut last = 0_u64;
            for (_, sample) in &samples {
                requests += sample.requests as f64;
                first = first.min(sample.first_second);
                last = last.max(sample.last_second);
            }
            let seconds = last.saturating_sub(first) + 1;
            let refused_share = share_over_limit(
                limit.requests as f64,
                limit.interval_seconds(),
                requests,
                seconds as f64,
            );
            if refused_share <= MAX_REFUSED_SHARE {
                continue;
            }
            let mut refused = 0.0_f64;
            for (index, sample) in samples {
                let change = &mut replay.groups[index].change;
                if !change.breaking {
                    change.breaking = true;
                    change.after = format!(
                        "mostly refused (over the limit of {})",
                        limit.source.resource
                    );
                    refused += sample.requests as f64 * refused_share;
                }
            }
            replay.breaking = replay.breaking.saturating_add(refused.round() as u64);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_per_day_is_compared_with_steady_rate() {
        for (allowed, requests, seconds, is_breaking) in [
            (10_000.0, 4_800.0, 600.0, true),
            // A daily peak, a burst and a rarely used route.
            (300_000.0, 4_800.0, 600.0, false),
            (10_000.0, 4_800.0, 10.0, false),
            (20.0, 3.0, 600.0, false),
        ] {
            let share = share_over_limit(allowed, 86_400.0, requests, seconds);
            assert_eq!(share > MAX_REFUSED_SHARE, is_breaking, "{share}");
        }
    }
}
