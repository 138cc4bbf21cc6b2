//! Keeps weighted samples of the requests of the last ten minutes, for `torii plan` (decision 048).
//! Paths can hold secrets, so samples are never stored, logged or reported. Pure: the caller passes
//! the time and the randomness.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use rand::{Rng, RngExt as _};
use torii_api_types::traffic::OTHER_SERIES;
use torii_index::ProxyId;
use torii_status_proto::traffic::v1::{ProxySeries, RequestSample};

use super::table::CountedGateway;

/// How long a sample is kept.
pub(crate) const SAMPLE_WINDOW: Duration = Duration::from_secs(600);
/// Maximum number of samples of a gateway. Its series have equal shares.
const MAX_SAMPLES: usize = 10_000;
/// Number of samples to which each series is entitled: the newest, and one of the others.
const MIN_SHARE: usize = 2;
/// Maximum total length of a method, host and path, in bytes. Envoy truncates each.
const MAX_SAMPLE_BYTES: usize = 1024;

/// A request, and where it arrived.
pub(crate) struct SampledRequest {
    pub(crate) proxy: Arc<ProxyId>,
    port: u32,
    route: String,
    request: RequestSample,
    /// When it was reported, in seconds since the zone started.
    time: u64,
}

impl fmt::Debug for SampledRequest {
    /// Omits the request.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SampledRequest({})", self.route)
    }
}

/// A request that was chosen uniformly among those of consecutive reports.
#[derive(Clone, Debug)]
pub(crate) struct WeightedSample {
    pub(crate) chosen: Arc<SampledRequest>,
    /// Number of requests in those reports.
    requests: u64,
    /// Times of the first and the last report.
    first: u64,
    last: u64,
}

impl WeightedSample {
    pub(crate) fn for_replay(&self) -> torii_explain::Sample<'_> {
        let chosen = &*self.chosen;
        torii_explain::Sample {
            port: chosen.port,
            route: &chosen.route,
            method: &chosen.request.method,
            host: &chosen.request.host,
            path: &chosen.request.path,
            requests: self.requests,
            first_second: self.first,
            last_second: self.last,
        }
    }

    /// Adds the requests of later reports, so that each request is equally likely to be the sample.
    fn merge(&mut self, later: Self, rng: &mut impl Rng) {
        self.requests = self.requests.saturating_add(later.requests);
        if rng.random_range(0..self.requests) < later.requests {
            self.chosen = later.chosen;
        }
        self.last = later.last;
    }
}

/// The samples of one series, oldest first.
#[derive(Debug, Default)]
struct Reservoir(Vec<WeightedSample>);

impl Reservoir {
    /// Merges neighbors if there are more than `capacity` samples. That frees about a third of them,
    /// so an insertion takes constant time on average.
    fn shrink(&mut self, capacity: usize, rng: &mut impl Rng) {
        if self.0.len() <= capacity {
            return;
        }
        // The newest stays apart, so that a series has a sample for as long as it has a request.
        let newest = self.0.pop();
        let weights = self.0.iter().map(|sample| sample.requests);
        let total = weights.fold(0, u64::saturating_add);
        // Afterward, any two neighbors together have more requests than this.
        let limit = total.saturating_mul(3) / capacity as u64;
        for sample in std::mem::take(&mut self.0) {
            match self.0.last_mut() {
                Some(last) if last.requests.saturating_add(sample.requests) <= limit => {
                    last.merge(sample, rng);
                }
                _ => self.0.push(sample),
            }
        }
        self.0.extend(newest);
    }

    /// Forgets the requests before `cutoff`, assuming that those of one sample are evenly spread.
    fn expire(&mut self, cutoff: u64) {
        let ended = self.0.partition_point(|sample| sample.last < cutoff);
        self.0.drain(..ended);
        let Some(oldest) = self.0.first_mut().filter(|sample| sample.first < cutoff) else {
            return;
        };
        let kept = oldest.last - cutoff + 1;
        let all = oldest.last - oldest.first + 1;
        oldest.requests = oldest.requests.saturating_mul(kept).div_ceil(all);
        oldest.first = cutoff;
        if oldest.chosen.time < cutoff {
            let expired = self.0.remove(0);
            if let Some(next) = self.0.first_mut() {
                next.requests = next.requests.saturating_add(expired.requests);
                next.first = cutoff;
            }
        }
    }
}

/// The reservoirs of one gateway, by port and route.
type Reservoirs = BTreeMap<(u32, String), Reservoir>;

fn share(reservoirs: &Reservoirs) -> usize {
    (MAX_SAMPLES / reservoirs.len().max(1)).max(MIN_SHARE)
}

/// The samples of all gateways. Times are in seconds since the zone started.
#[derive(Debug, Default)]
pub(super) struct SampleTable(BTreeMap<CountedGateway, Reservoirs>);

impl SampleTable {
    /// Takes the samples out of a proxy's report, whose names have been checked.
    pub(super) fn record(
        &mut self,
        gateway: &CountedGateway,
        proxy: &ProxyId,
        series: &mut [ProxySeries],
        now: u64,
        rng: &mut impl Rng,
    ) {
        let reservoirs = self.0.entry(gateway.clone()).or_default();
        let proxy = Arc::new(proxy.clone());
        for series in series {
            let requests: u64 = series
                .counts
                .iter()
                .flat_map(|counts| &counts.outcomes)
                .sum();
            let sample = series.sample.take();
            let Some(request) = sample.filter(|request| requests > 0 && is_valid(request)) else {
                continue;
            };
            let mut key = (series.port, series.route.clone());
            if reservoirs.len() >= MAX_SAMPLES / MIN_SHARE && !reservoirs.contains_key(&key) {
                key = (0, OTHER_SERIES.to_owned());
            }
            let chosen = Arc::new(SampledRequest {
                proxy: proxy.clone(),
                port: series.port,
                route: series.route.clone(),
                request,
                time: now,
            });
            let capacity = share(reservoirs);
            let reservoir = reservoirs.entry(key).or_default();
            reservoir.0.push(WeightedSample {
                chosen,
                requests,
                first: now,
                last: now,
            });
            reservoir.shrink(capacity, rng);
        }
    }

    /// Removes what is older than [`SAMPLE_WINDOW`], and what exceeds the share of a series.
    pub(super) fn expire(&mut self, now: u64, rng: &mut impl Rng) {
        let cutoff = now.saturating_sub(SAMPLE_WINDOW.as_secs());
        self.0.retain(|_, reservoirs| {
            let capacity = share(reservoirs);
            reservoirs.retain(|_, reservoir| {
                reservoir.expire(cutoff);
                reservoir.shrink(capacity, rng);
                !reservoir.0.is_empty()
            });
            !reservoirs.is_empty()
        });
    }

    pub(super) fn of_gateway(&self, gateway: &CountedGateway) -> Vec<WeightedSample> {
        let reservoirs = self.0.get(gateway).into_iter().flat_map(BTreeMap::values);
        reservoirs
            .flat_map(|reservoir| &reservoir.0)
            .cloned()
            .collect()
    }
}

/// Rejects what Envoy does not write, because a sample reaches terminals and test files.
pub(super) fn is_valid(RequestSample { method, host, path }: &RequestSample) -> bool {
    let is_word = |text: &&String| !text.contains(|c: char| c.is_control() || c.is_whitespace());
    method.len() + host.len() + path.len() <= MAX_SAMPLE_BYTES
        && [method, host, path].iter().all(is_word)
        && !path.contains('?')
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand::rngs::StdRng;
    use torii_status_proto::traffic::v1::Counts;

    use super::*;

    struct Fixture(SampleTable, CountedGateway, StdRng);

    impl Fixture {
        fn new() -> Self {
            let gateway = CountedGateway {
                kind: "MeshGateway",
                mesh: "default".to_owned(),
                name: "edge".to_owned(),
            };
            Self(SampleTable::default(), gateway, StdRng::seed_from_u64(1))
        }

        fn record(&mut self, now: u64, route: &str, path: &str, requests: u64) {
            let proxy = ProxyId {
                mesh: "default".to_owned(),
                name: "edge-1".to_owned(),
            };
            let series = ProxySeries {
                route: route.to_owned(),
                counts: Some(Counts {
                    outcomes: vec![requests],
                    ..Counts::default()
                }),
                sample: Some(RequestSample {
                    path: path.to_owned(),
                    ..RequestSample::default()
                }),
                ..ProxySeries::default()
            };
            self.0
                .record(&self.1, &proxy, &mut [series], now, &mut self.2);
        }

        /// Returns the numbers of samples and of requests whose path starts with `prefix`.
        fn count(&mut self, now: u64, prefix: &str) -> (usize, u64) {
            self.0.expire(now, &mut self.2);
            let mut samples = self.0.of_gateway(&self.1);
            samples.retain(|sample| sample.chosen.request.path.starts_with(prefix));
            (
                samples.len(),
                samples.iter().map(|sample| sample.requests).sum(),
            )
        }
    }

    #[test]
    fn single_request_keeps_sample_beside_busy_route_for_ten_minutes() {
        let mut table = Fixture::new();
        table.record(0, "rare", "/rare", 1);
        for second in 0..600 {
            for proxy in 0..40 {
                let (path, requests) = [("/a", 90), ("/b", 10)][proxy % 2];
                table.record(second, "busy", path, requests);
            }
        }
        assert_eq!(table.count(600, "/rare"), (1, 1));
        let (samples, requests) = table.count(600, "/");
        assert!((1000..=MAX_SAMPLES).contains(&samples), "{samples}");
        assert_eq!(requests, 1_200_001);
        let tenth = table.count(600, "/b").1;
        assert!((96_000..144_000).contains(&tenth), "{tenth}");
        assert_eq!(table.count(601, "/rare"), (0, 0));
        assert_eq!(table.count(1200, "/"), (0, 0));
        assert!(table.0.0.is_empty());
    }

    #[test]
    fn samples_are_bounded_and_cover_every_route() {
        let mut table = Fixture::new();
        for second in 0..4 {
            for route in 0..6000 {
                table.record(second, &route.to_string(), &format!("/{route}/"), 1);
            }
        }
        let (samples, requests) = table.count(4, "/");
        assert!(samples <= MAX_SAMPLES + MIN_SHARE, "{samples}");
        assert_eq!((requests, table.count(4, "/4999/")), (24_000, (2, 4)));
    }

    #[test]
    fn weight_follows_window_with_smallest_share() {
        let mut table = Fixture::new();
        for second in 0..3000 {
            table.record(second, "steady", "/", 100);
            let reservoirs = table.0.0.values_mut().flat_map(BTreeMap::values_mut);
            reservoirs.for_each(|reservoir| reservoir.shrink(MIN_SHARE, &mut table.2));
            table.count(second, "/");
        }
        let requests = table.count(2999, "/").1;
        assert!((57_000..63_000).contains(&requests), "{requests}");
    }

    #[test]
    fn sample_with_query_or_control_character_is_dropped() {
        let mut table = Fixture::new();
        for path in ["/a?token=1", "/a\u{1b}[2K", &"/a".repeat(600)] {
            table.record(0, "route", path, 1);
        }
        assert_eq!(table.count(0, "/"), (0, 0));
    }
}
