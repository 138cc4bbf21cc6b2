//! Sums the reports of proxies by gateway and series, with bounded memory. Time advances in steps.

use std::collections::{BTreeMap, VecDeque};

use torii_api_types::traffic::{HISTORY_STEPS, OTHER_SERIES, STEP, WINDOW_STEPS, add_counts};
use torii_ir::name::service_of_cluster;
use torii_proto::torii::traffic::v1::{
    Counts, GatewayTraffic, ProxySeries, ProxyTrafficReport, Series, ZoneTrafficReport,
};

/// Number of steps without a request after which a series is removed: one hour.
const RETENTION_STEPS: usize = 720;
/// Number of further series for the ports whose routes exceed the limit.
const MAX_OTHER_SERIES: usize = 1000;
/// Longer than any name that Torii gives to a route or cluster.
const MAX_NAME_BYTES: usize = 1024;

/// The gateway resource that a proxy serves.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CountedGateway {
    pub(super) kind: &'static str,
    pub(super) mesh: String,
    pub(super) name: String,
}

/// What the requests of a series have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SeriesKey {
    pub(super) port: u32,
    pub(super) route: String,
    pub(super) backend: String,
}

/// The counters of all gateways.
#[derive(Debug)]
pub(super) struct TrafficTable {
    gateways: BTreeMap<CountedGateway, GatewayCounters>,
    series_count: usize,
    max_series: usize,
}

#[derive(Debug, Default)]
struct GatewayCounters {
    all: StepCounter,
    series: BTreeMap<SeriesKey, StepCounter>,
}

/// A total, and its increase in recent steps.
#[derive(Debug, Default)]
struct StepCounter {
    total: Counts,
    current: Counts,
    /// Finished steps, oldest first.
    steps: VecDeque<Counts>,
    /// Number of steps that have finished since the last request.
    idle_steps: usize,
}

impl StepCounter {
    fn add(&mut self, counts: &Counts, is_recent: bool) {
        add_counts(&mut self.total, counts);
        if is_recent {
            add_counts(&mut self.current, counts);
        }
        self.idle_steps = 0;
    }

    /// Keeps the last `kept` steps. Returns whether the counter is still retained.
    fn finish_step(&mut self, kept: usize) -> bool {
        if self.steps.len() == kept {
            self.steps.pop_front();
        }
        self.steps.push_back(std::mem::take(&mut self.current));
        self.idle_steps += 1;
        self.idle_steps <= RETENTION_STEPS
    }
}

impl TrafficTable {
    pub(super) fn new(max_series: usize) -> Self {
        Self {
            gateways: BTreeMap::new(),
            series_count: 0,
            max_series,
        }
    }

    /// Adds a proxy's report. One that was held up adds only to the totals, because it would appear
    /// as a burst that never happened.
    pub(super) fn record(&mut self, gateway: &CountedGateway, report: ProxyTrafficReport) {
        let is_recent = u128::from(report.age_ms) <= STEP.as_millis();
        let counters = self.gateways.entry(gateway.clone()).or_default();
        for series in report.series {
            let ProxySeries {
                port,
                route,
                cluster,
                counts,
            } = series;
            let other = |port| SeriesKey {
                port,
                route: OTHER_SERIES.to_owned(),
                backend: OTHER_SERIES.to_owned(),
            };
            let has_room = |key: &SeriesKey, limit: usize| {
                self.series_count < limit || counters.series.contains_key(key)
            };
            let mut key = SeriesKey {
                port,
                route,
                backend: service_of_cluster(&cluster).to_owned(),
            };
            let is_too_long = key.route.len().max(key.backend.len()) > MAX_NAME_BYTES;
            if is_too_long || !has_room(&key, self.max_series) {
                key = other(port);
                if !has_room(&key, self.max_series + MAX_OTHER_SERIES) {
                    key = other(0);
                }
            }
            let counts = counts.unwrap_or_default();
            counters.all.add(&counts, is_recent);
            let counter = counters.series.entry(key).or_insert_with(|| {
                self.series_count += 1;
                StepCounter::default()
            });
            counter.add(&counts, is_recent);
        }
    }

    /// Ends the current step, removes what has been idle for too long, and returns the report.
    pub(super) fn finish_step(&mut self) -> ZoneTrafficReport {
        self.gateways.retain(|_, gateway| {
            let series = &mut gateway.series;
            series.retain(|_, counter| counter.finish_step(WINDOW_STEPS));
            gateway.all.finish_step(HISTORY_STEPS)
        });
        self.series_count = self
            .gateways
            .values()
            .map(|gateway| gateway.series.len())
            .sum();
        let gateways = self.gateways.iter().map(|(id, gateway)| {
            let series = gateway
                .series
                .iter()
                .filter(|(_, counter)| counter.idle_steps <= HISTORY_STEPS);
            GatewayTraffic {
                kind: id.kind.to_owned(),
                mesh: id.mesh.clone(),
                name: id.name.clone(),
                history: gateway.all.steps.iter().cloned().collect(),
                total: Some(gateway.all.total.clone()),
                series: series.map(report_series).collect(),
            }
        });
        ZoneTrafficReport {
            gateways: gateways.collect(),
        }
    }

    /// Returns the total of each series, including the current step.
    pub(super) fn totals(&self) -> impl Iterator<Item = (&CountedGateway, &SeriesKey, &Counts)> {
        self.gateways.iter().flat_map(|(id, gateway)| {
            gateway
                .series
                .iter()
                .map(move |(key, counter)| (id, key, &counter.total))
        })
    }
}

fn report_series((key, counter): (&SeriesKey, &StepCounter)) -> Series {
    let mut recent = Counts::default();
    for step in &counter.steps {
        add_counts(&mut recent, step);
    }
    Series {
        port: key.port,
        route: key.route.clone(),
        backend: key.backend.clone(),
        recent: Some(recent),
        total: Some(counter.total.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(table: &mut TrafficTable, port: u32, route: &str, age_ms: u64) {
        let gateway = CountedGateway {
            kind: "MeshGateway",
            mesh: "default".to_owned(),
            name: "edge".to_owned(),
        };
        let series = vec![ProxySeries {
            port,
            route: route.to_owned(),
            cluster: "web-0123456789abcdef".to_owned(),
            counts: Some(Counts {
                outcomes: vec![1],
                ..Counts::default()
            }),
        }];
        let report = ProxyTrafficReport {
            node: Vec::new(),
            series,
            age_ms,
        };
        table.record(&gateway, report);
    }

    fn requests(counts: &Option<Counts>) -> u64 {
        counts.as_ref().unwrap().outcomes.iter().sum()
    }

    #[test]
    fn request_leaves_window_then_history_then_table() {
        let mut table = TrafficTable::new(1);
        record(&mut table, 80, "shop", 0);
        for step in 1..=RETENTION_STEPS {
            let gateway = table.finish_step().gateways.remove(0);
            assert_eq!(gateway.history.len(), step.min(HISTORY_STEPS));
            assert_eq!(gateway.series.len(), usize::from(step <= HISTORY_STEPS));
            for series in &gateway.series {
                assert_eq!(requests(&series.recent), u64::from(step <= WINDOW_STEPS));
                assert_eq!((&*series.backend, requests(&series.total)), ("web", 1));
            }
        }
        assert!(table.finish_step().gateways.is_empty());
        record(&mut table, 80, "blog", 0);
        assert_eq!(table.totals().next().unwrap().1.route, "blog");
    }

    #[test]
    fn delayed_report_adds_only_to_totals() {
        let mut table = TrafficTable::new(1);
        record(&mut table, 80, "shop", 60_000);
        let series = &table.finish_step().gateways[0].series[0];
        assert_eq!((requests(&series.recent), requests(&series.total)), (0, 1));
    }

    #[test]
    fn series_are_bounded_and_no_request_is_lost() {
        let mut table = TrafficTable::new(10);
        record(&mut table, 80, &"x".repeat(2000), 0);
        for number in 0..100 {
            record(&mut table, 80, &format!("route-{number}"), 0);
        }
        assert_eq!(table.totals().count(), 10);
        for port in 0..5000 {
            record(&mut table, port + 1, "shop", 0);
        }
        let gateway = table.finish_step().gateways.remove(0);
        assert_eq!(gateway.series.len(), 10 + MAX_OTHER_SERIES + 1);
        let sum: u64 = gateway
            .series
            .iter()
            .map(|series| requests(&series.total))
            .sum();
        assert_eq!((sum, requests(&gateway.total)), (5101, 5101));
    }
}
