//! Adds up [`Counts`] and derives percentiles from them.

use torii_status_proto::traffic::v1::{Counts, Outcome};

use super::{LatencyPercentiles, OutcomeCounts};

/// Inclusive upper bounds of the duration buckets, in microseconds. One more bucket holds the rest.
/// Processes of different versions exchange bucket indexes, so the bounds must not change.
pub const DURATION_BOUNDS_US: [u64; 15] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000, 30_000_000,
];

/// All outcomes, in the order of [`Counts::outcomes`].
pub const OUTCOMES: [Outcome; 10] = [
    Outcome::Success,
    Outcome::Redirect,
    Outcome::ClientError,
    Outcome::ServerError,
    Outcome::NoRoute,
    Outcome::Denied,
    Outcome::RateLimited,
    Outcome::Rejected,
    Outcome::Failed,
    Outcome::Canceled,
];

/// Returns the value of the `outcome` label in Prometheus.
pub fn outcome_label(outcome: Outcome) -> String {
    outcome.as_str_name().to_ascii_lowercase()
}

/// Counts one request.
pub fn count_request(counts: &mut Counts, outcome: Outcome, duration_us: Option<u64>) {
    add_at(&mut counts.outcomes, outcome as usize, 1);
    if let Some(duration) = duration_us {
        let bucket = DURATION_BOUNDS_US.partition_point(|bound| *bound < duration);
        add_at(&mut counts.durations, bucket, 1);
        counts.duration_sum_us = counts.duration_sum_us.saturating_add(duration);
    }
}

/// Adds `other` to `sum`. `other` may come from a peer, so unknown outcomes and buckets are dropped.
pub fn add_counts(sum: &mut Counts, other: &Counts) {
    let add = |sum: &mut Vec<u64>, other: &[u64], known: usize| {
        for (index, count) in other.iter().enumerate().take(known).rev() {
            add_at(sum, index, *count);
        }
    };
    add(&mut sum.outcomes, &other.outcomes, OUTCOMES.len());
    let buckets = DURATION_BOUNDS_US.len() + 1;
    add(&mut sum.durations, &other.durations, buckets);
    sum.duration_sum_us = sum.duration_sum_us.saturating_add(other.duration_sum_us);
}

fn add_at(values: &mut Vec<u64>, index: usize, count: u64) {
    if values.len() <= index {
        values.resize(index + 1, 0);
    }
    values[index] = values[index].saturating_add(count);
}

impl From<&Counts> for OutcomeCounts {
    fn from(counts: &Counts) -> Self {
        let of = |outcome: Outcome| counts.outcomes.get(outcome as usize).copied().unwrap_or(0);
        Self {
            success: of(Outcome::Success),
            redirect: of(Outcome::Redirect),
            client_error: of(Outcome::ClientError),
            server_error: of(Outcome::ServerError),
            no_route: of(Outcome::NoRoute),
            denied: of(Outcome::Denied),
            rate_limited: of(Outcome::RateLimited),
            rejected: of(Outcome::Rejected),
            failed: of(Outcome::Failed),
            canceled: of(Outcome::Canceled),
        }
    }
}

impl LatencyPercentiles {
    /// Estimates the percentiles as Prometheus's `histogram_quantile` does: linear within a bucket,
    /// and at most the last bound. Returns `None` if no request has a duration.
    pub fn of(counts: &Counts) -> Option<Self> {
        let total: f64 = counts.durations.iter().map(|count| *count as f64).sum();
        let percentile_ms = |share: f64| {
            let mut rank = share * total;
            let mut lower = 0.0;
            for (count, upper) in counts.durations.iter().zip(DURATION_BOUNDS_US) {
                let count = *count as f64;
                let upper = upper as f64;
                if rank <= count {
                    return (lower + (upper - lower) * rank / count).round() / 1000.0;
                }
                (rank, lower) = (rank - count, upper);
            }
            lower / 1000.0
        };
        (total > 0.0).then(|| Self {
            p50_ms: percentile_ms(0.5),
            p95_ms: percentile_ms(0.95),
            p99_ms: percentile_ms(0.99),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_interpolated_and_capped() {
        let mut counts = Counts::default();
        count_request(&mut counts, Outcome::Canceled, None);
        assert_eq!(LatencyPercentiles::of(&counts), None);
        for (requests, duration_us) in [(90, 1_000), (8, 70_000), (2, u64::MAX)] {
            for _ in 0..requests {
                count_request(&mut counts, Outcome::Success, Some(duration_us));
            }
        }
        let latency = LatencyPercentiles::of(&counts).unwrap();
        assert_eq!(
            (latency.p50_ms, latency.p95_ms, latency.p99_ms),
            (0.778, 81.25, 30_000.0)
        );
        assert_eq!(OutcomeCounts::from(&counts).requests(), 101);
    }

    #[test]
    fn counts_of_peer_cannot_overflow_or_grow_sum() {
        let huge = Counts {
            outcomes: vec![u64::MAX; 1000],
            durations: vec![u64::MAX; 1000],
            duration_sum_us: u64::MAX,
        };
        let mut sum = Counts::default();
        add_counts(&mut sum, &huge);
        add_counts(&mut sum, &huge);
        assert_eq!((sum.outcomes.len(), sum.durations.len()), (10, 16));
        assert_eq!(OutcomeCounts::from(&sum).requests(), u64::MAX);
    }
}
