//! Traffic counters: receives them from the agents of gateways, keeps their recent history, and
//! publishes them to status, REST, Prometheus and the global control plane (decision 025). Also
//! counts requests for the rate limits that the replicas of a gateway share (decision 041).

mod activity;
mod by_proxy;
mod causes;
mod failed_requests;
mod failures;
mod health;
pub(crate) mod prometheus;
mod rate_limit_service;
mod rate_limits;
mod report;
mod reporters;
mod samples;
mod service;
mod table;
mod window;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::time::MissedTickBehavior;

use torii_api::traffic::ZoneTrafficReports;
use torii_api_types::traffic::{FailureQuery, RequestFailure, STEP};
use torii_runtime::clock;
use torii_status_proto::traffic::v1::{FailureCause, ReceivedTraffic};

pub(crate) use by_proxy::{CountsByProxy, ProxyCollector, SeriesKey};
use failed_requests::FailedRequests;
pub(crate) use health::TrafficHealth;
pub(crate) use rate_limit_service::ProxyRateLimitService;
use rate_limits::RateLimitTable;
use samples::SampleTable;
pub(crate) use samples::{SAMPLE_WINDOW, WeightedSample};
pub(crate) use service::ProxyTrafficService;
pub(crate) use table::CountedGateway;
use table::TrafficTable;

/// The traffic counters of a zone. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct TrafficCounters {
    zone: Arc<str>,
    table: Arc<Mutex<TrafficTable>>,
    rate_limits: Arc<Mutex<RateLimitTable>>,
    samples: Arc<Mutex<SampleTable>>,
    failed: Arc<Mutex<FailedRequests>>,
    started: Instant,
    pub(crate) by_proxy: ProxyCollector,
    /// Has the zone's own report, as of the last step.
    pub(crate) reports: ZoneTrafficReports,
}

impl TrafficCounters {
    /// Creates empty counters that count at most `max_series` series apart.
    pub(crate) fn new(zone: &str, max_series: usize) -> Self {
        Self {
            zone: zone.into(),
            table: Arc::new(Mutex::new(TrafficTable::new(max_series))),
            rate_limits: Arc::default(),
            samples: Arc::default(),
            failed: Arc::default(),
            started: Instant::now(),
            by_proxy: ProxyCollector::default(),
            reports: ZoneTrafficReports::default(),
        }
    }

    /// Publishes a report after each step. Never returns.
    pub(crate) async fn run(self) {
        let mut steps = tokio::time::interval(STEP);
        steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            steps.tick().await;
            self.rate_limits().expire(Instant::now());
            self.samples()
                .expire(self.uptime().as_secs(), &mut rand::rng());
            self.failed().expire(clock::now());
            let report = self.lock().finish_step();
            self.reports.replace(ReceivedTraffic {
                zone: self.zone.to_string(),
                received_unix_ms: clock::now().as_millisecond(),
                ended: false,
                report: Some(report),
            });
        }
    }

    /// Returns how long the zone has been counting.
    pub(crate) fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns the samples of a gateway's recent requests.
    pub(crate) fn samples_of(&self, gateway: &CountedGateway) -> Vec<WeightedSample> {
        self.samples().of_gateway(gateway)
    }

    /// Returns the recent failed requests that a query selects, without their policies.
    pub(crate) fn failed_requests(
        &self,
        query: &FailureQuery,
    ) -> Vec<(FailureCause, RequestFailure)> {
        self.failed().find(query, &self.zone)
    }

    fn failed(&self) -> MutexGuard<'_, FailedRequests> {
        // Nothing that runs under the lock panics.
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn samples(&self) -> MutexGuard<'_, SampleTable> {
        // Nothing that runs under the lock panics.
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn rate_limits(&self) -> MutexGuard<'_, RateLimitTable> {
        // Nothing that runs under the lock panics.
        self.rate_limits
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, TrafficTable> {
        // The counts are consistent after every statement, so poisoning can be ignored.
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
