//! The counts of one scope: its baseline, and the signals of its canaries and its control over time.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use torii_api_types::rollout::Signal;
use torii_api_types::traffic::{DURATION_BOUNDS_US, LatencyPercentiles, OutcomeCounts, add_counts};
use torii_status_proto::traffic::v1::Counts;

use super::ProxyCounts;

/// The baseline is the median of this many periods, so that a burst in it hides no fault.
const BASELINE_PERIODS: usize = 5;
/// Fewer requests than this are a rare signal, which most periods lack, and not a burst.
const MIN_BURST: f64 = 10.0;
/// The requests that a proxy needs for a baseline of its own.
const MIN_OWN_REQUESTS: u64 = 1_000;
/// More than the longest window and the longest delay before it.
const HISTORY_SECONDS: usize = 400;
/// Below this duration, scheduling alone doubles the 95th percentile.
const MIN_SLOW_US: f64 = 25_000.0;

/// The requests that have a signal, among all requests.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Ratio {
    pub(super) count: f64,
    pub(super) total: f64,
    /// The count that the baseline predicts.
    normal: f64,
}

impl Ratio {
    pub(super) fn baseline(self) -> f64 {
        self.normal / self.total.max(1.0)
    }

    pub(super) fn share(self) -> f64 {
        (self.count / self.total.max(1.0)).max(0.0)
    }
}

/// The signals of ordinary requests, in the order of their discriminants.
pub(super) const REQUEST_SIGNALS: [Signal; 7] = [
    Signal::Failed,
    Signal::Refused,
    Signal::NoRoute,
    Signal::ClientErrors,
    Signal::Redirects,
    Signal::Slow,
    Signal::Silent,
];

type Ratios = [Ratio; REQUEST_SIGNALS.len()];
type Shares = [f64; REQUEST_SIGNALS.len()];

/// Returns a signal's index in [`Ratios`]. Some are the failures of a scope that has no other signal.
const fn position(signal: Signal) -> usize {
    match signal {
        Signal::Handshakes | Signal::Unhealthy | Signal::Lost => Signal::Failed as usize,
        _ => signal as usize,
    }
}

/// What is normal for a scope.
#[derive(Clone, Debug, Default)]
pub(super) struct Baseline {
    /// False if the scope had no request, as for a gateway that starts during the rollout.
    pub(super) is_measured: bool,
    /// Of all proxies together.
    shares: Shares,
    /// Of each busy proxy. Clients keep their connections, so the errors of one are not normal for another.
    own_shares: BTreeMap<String, Shares>,
    /// The first duration bucket that is slow. `None` if no request had a duration.
    slow_bucket: Option<usize>,
    /// The requests per second of each proxy. Empty for routes, between which requests may move.
    rates: BTreeMap<String, f64>,
}

impl Baseline {
    /// Computes the baseline from the counts of each second. Returns `None` if they have no request.
    pub(super) fn new(seconds: &[Vec<&ProxyCounts>], has_rates: bool) -> Option<Self> {
        let periods = seconds.chunks(seconds.len().div_ceil(BASELINE_PERIODS).max(1));
        let sums: Vec<_> = periods
            .clone()
            .map(|period| sum(period.iter().flatten().map(|proxy| &proxy.counts)))
            .collect();
        let latencies = sums.iter().filter_map(LatencyPercentiles::of);
        let slow_bucket = median(latencies.map(|latency| latency.p95_ms).collect()).map(|p95_ms| {
            let slow_us = MIN_SLOW_US.max(2_000.0 * p95_ms);
            DURATION_BOUNDS_US.partition_point(|bound| (*bound as f64) < slow_us) + 1
        });
        let mut baseline = Self {
            is_measured: true,
            slow_bucket,
            ..Self::default()
        };
        baseline.shares = baseline.typical_shares(&sums)?;
        let mut by_proxy = BTreeMap::<_, Vec<Counts>>::new();
        for (index, period) in periods.clone().enumerate() {
            for proxy in period.iter().flatten() {
                let sums = by_proxy
                    .entry(&proxy.proxy)
                    .or_insert_with(|| vec![Counts::default(); periods.len()]);
                add_counts(&mut sums[index], &proxy.counts);
            }
        }
        let requests = |counts: &Counts| OutcomeCounts::from(counts).requests();
        for (proxy, sums) in by_proxy {
            let rates = sums
                .iter()
                .zip(periods.clone())
                .map(|(sum, period)| requests(sum) as f64 / period.len() as f64);
            if has_rates {
                baseline
                    .rates
                    .insert(proxy.clone(), median(rates.collect())?);
            }
            if requests(&sum(sums.iter())) >= MIN_OWN_REQUESTS {
                let shares = baseline.typical_shares(&sums)?;
                baseline.own_shares.insert(proxy.clone(), shares);
            }
        }
        Some(baseline)
    }

    /// Returns the share of each signal without bursts, or `None` if no period has a request.
    fn typical_shares(&self, periods: &[Counts]) -> Option<Shares> {
        let ratios: Vec<_> = periods
            .iter()
            .map(|period| self.ratios(period, None))
            .filter(|period| period[0].total > 0.0)
            .collect();
        let total: f64 = ratios.iter().map(|period| period[0].total).sum();
        let mut shares = Shares::default();
        for (signal, share) in shares.iter_mut().enumerate() {
            *share = median(ratios.iter().map(|period| period[signal].share()).collect())?;
            let count: f64 = ratios.iter().map(|period| period[signal].count).sum();
            if *share == 0.0 && count < MIN_BURST {
                *share = count / total;
            }
        }
        Some(shares)
    }

    /// Splits counts into signals. `expected` is the number of requests that they should have.
    fn ratios(&self, counts: &Counts, expected: Option<f64>) -> Ratios {
        let outcomes = OutcomeCounts::from(counts);
        let total = outcomes.requests() as f64;
        let of = |counts: &[u64]| Ratio {
            count: counts.iter().map(|count| *count as f64).sum(),
            total,
            normal: 0.0,
        };
        REQUEST_SIGNALS.map(|signal| match signal {
            Signal::Failed | Signal::Handshakes | Signal::Unhealthy | Signal::Lost => {
                of(&[outcomes.errors()])
            }
            Signal::NoRoute => of(&[outcomes.no_route]),
            Signal::Refused => of(&[outcomes.denied, outcomes.rate_limited, outcomes.rejected]),
            Signal::ClientErrors => of(&[outcomes.client_error]),
            Signal::Redirects => of(&[outcomes.redirect]),
            Signal::Slow => {
                let slow = self.slow_bucket.and_then(|at| counts.durations.get(at..));
                let count = of(slow.unwrap_or_default()).count + outcomes.canceled as f64;
                let count = count.min(total);
                Ratio { count, ..of(&[]) }
            }
            Signal::Silent => expected.map_or_else(Ratio::default, |expected| Ratio {
                count: expected - total,
                total: expected,
                normal: 0.0,
            }),
        })
    }
}

fn sum<'a>(all: impl Iterator<Item = &'a Counts>) -> Counts {
    all.fold(Counts::default(), |mut sum, counts| {
        add_counts(&mut sum, counts);
        sum
    })
}

/// Returns the median, or the lower of the two.
fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len().checked_sub(1)? / 2).copied()
}

/// The running totals at the end of a second, and the canaries' counts in it.
#[derive(Clone, Debug, Default)]
struct Second {
    canary: Ratios,
    control: Ratios,
    counts: Counts,
}

/// The recent signals of a scope. A range of ages selects seconds: `0..2` are the last two.
#[derive(Clone, Debug, Default)]
pub(super) struct ScopeHistory {
    pub(super) baseline: Baseline,
    /// All requests on the stable version since the baseline began.
    stable: Ratios,
    /// The requests on the candidate that succeeded or were redirected.
    pub(super) successes: u64,
    /// The newest first.
    seconds: VecDeque<Second>,
}

impl ScopeHistory {
    pub(super) fn new(baseline: Baseline) -> Self {
        Self {
            baseline,
            ..Self::default()
        }
    }

    /// Adds requests that the stable version has served.
    pub(super) fn add_stable(&mut self, counts: &Counts) {
        for (sum, ratio) in self
            .stable
            .iter_mut()
            .zip(self.baseline.ratios(counts, None))
        {
            sum.count += ratio.count;
            sum.total += ratio.total;
        }
    }

    /// Adds the successes among requests that the candidate has served.
    pub(super) fn add_successes(&mut self, counts: &Counts) {
        let outcomes = OutcomeCounts::from(counts);
        self.successes = self
            .successes
            .saturating_add(outcomes.success)
            .saturating_add(outcomes.redirect);
    }

    pub(super) const fn stable(&self, signal: Signal) -> Ratio {
        self.stable[position(signal)]
    }

    /// Adds a second. Unless it `is_complete`, missing requests are no signal.
    pub(super) fn push(&mut self, proxies: &[ProxyCounts], is_complete: bool) {
        let mut second = self.seconds.front().cloned().unwrap_or_default();
        second.counts = Counts::default();
        for proxy in proxies {
            let totals = if proxy.is_canary {
                add_counts(&mut second.counts, &proxy.counts);
                &mut second.canary
            } else {
                &mut second.control
            };
            let expected = if is_complete {
                self.baseline.rates.get(&proxy.proxy)
            } else {
                None
            };
            let ratios = self.baseline.ratios(&proxy.counts, expected.copied());
            let shares = self
                .baseline
                .own_shares
                .get(&proxy.proxy)
                .unwrap_or(&self.baseline.shares);
            for ((total, ratio), share) in totals.iter_mut().zip(ratios).zip(shares) {
                total.normal += ratio.total * share;
                total.count += ratio.count;
                total.total += ratio.total;
            }
        }
        self.seconds.truncate(HISTORY_SECONDS);
        self.seconds.push_front(second);
    }

    pub(super) fn canary(&self, signal: Signal, ages: Range<u64>) -> Ratio {
        self.between(ages, |second| second.canary[position(signal)])
    }

    pub(super) fn control(&self, signal: Signal, ages: Range<u64>) -> Ratio {
        self.between(ages, |second| second.control[position(signal)])
    }

    fn between(&self, ages: Range<u64>, read: impl Fn(&Second) -> Ratio) -> Ratio {
        let [new, old] = [ages.start, ages.end].map(|age| {
            let second = self.seconds.get(HISTORY_SECONDS.min(age as usize));
            second.map(&read).unwrap_or_default()
        });
        Ratio {
            count: new.count - old.count,
            total: new.total - old.total,
            normal: new.normal - old.normal,
        }
    }

    /// Returns the 99th percentile of the canaries' durations in the last `window` seconds, in seconds.
    pub(super) fn longest_seconds(&self, window: u64) -> u64 {
        let recent = self.seconds.iter().take(window as usize);
        let latency = LatencyPercentiles::of(&sum(recent.map(|second| &second.counts)));
        latency.map_or(0, |latency| (latency.p99_ms / 1_000.0).round() as u64)
    }
}
