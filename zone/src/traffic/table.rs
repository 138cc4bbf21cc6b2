//! Sums the reports of proxies by gateway and series, with bounded memory. Time advances in steps.

use std::collections::{BTreeMap, VecDeque};

use torii_api_types::traffic::{HISTORY_STEPS, OTHER_SERIES, WINDOW_STEPS, add_counts};
use torii_index::{Index, ProxyId};
use torii_ir::name::service_of_cluster;
use torii_status_proto::traffic::v1::{
    Counts, GatewayTraffic, ProxySeries, ProxyTrafficReport, Series, ZoneTrafficReport,
};

use super::report::is_recent;

/// Number of steps without a request after which a series is removed: one hour.
const RETENTION_STEPS: usize = 720;
/// Number of ports for which a gateway counts the routes beyond its share apart.
const MAX_OTHER_SERIES: usize = 64;

/// The gateway resource that a proxy serves.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CountedGateway {
    pub(super) kind: &'static str,
    pub(crate) mesh: String,
    pub(crate) name: String,
}

impl CountedGateway {
    /// Returns the gateway that a proxy serves.
    pub(crate) fn of(index: &Index, id: &ProxyId) -> Option<Self> {
        let is_kuma = index.view(id)?.group.gateway.is_some();
        Some(Self {
            kind: if is_kuma { "MeshGateway" } else { "Gateway" },
            mesh: id.mesh.to_string(),
            name: index.served_gateway(id)?.name,
        })
    }
}

/// What the requests of a series have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SeriesKey {
    pub(super) port: u32,
    pub(super) route: String,
    pub(super) backend: String,
}

impl SeriesKey {
    fn of(series: &ProxySeries) -> Self {
        Self {
            port: series.port,
            route: series.route.clone(),
            backend: service_of_cluster(&series.cluster).to_owned(),
        }
    }

    fn other(port: u32) -> Self {
        Self {
            port,
            route: OTHER_SERIES.to_owned(),
            backend: OTHER_SERIES.to_owned(),
        }
    }

    fn is_other(&self) -> bool {
        self.route == OTHER_SERIES && self.backend == OTHER_SERIES
    }
}

/// The counters of all gateways. Each gateway is entitled to an equal share of the series, and may
/// use more while the others do not need theirs.
#[derive(Debug)]
pub(super) struct TrafficTable {
    gateways: BTreeMap<CountedGateway, GatewayCounters>,
    /// Sum of [`GatewayCounters::named_count`].
    named_count: usize,
    max_series: usize,
}

#[derive(Debug, Default)]
struct GatewayCounters {
    all: StepCounter,
    series: BTreeMap<SeriesKey, StepCounter>,
    /// Number of series that are not `(other)`. Only these count toward the limit.
    named_count: usize,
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
            named_count: 0,
            max_series,
        }
    }

    /// Returns the series of a report that are not counted yet.
    pub(super) fn new_series<'a>(
        &self,
        gateway: &CountedGateway,
        report: &'a mut ProxyTrafficReport,
    ) -> Vec<&'a mut ProxySeries> {
        let known = self.gateways.get(gateway).map(|counters| &counters.series);
        let series = report.series.iter_mut();
        series
            .filter(|series| !known.is_some_and(|known| known.contains_key(&SeriesKey::of(series))))
            .collect()
    }

    /// Adds a proxy's report. One that was held up adds only to the totals, because it would appear
    /// as a burst that never happened.
    pub(super) fn record(&mut self, gateway: &CountedGateway, report: ProxyTrafficReport) {
        let is_recent = is_recent(&report);
        // Taken out of the table, so that the other gateways can be changed meanwhile.
        let mut counters = self.gateways.remove(gateway).unwrap_or_default();
        let share = (self.max_series / (self.gateways.len() + 1)).max(1);
        for series in report.series {
            let mut key = SeriesKey::of(&series);
            if !key.is_other() && !counters.series.contains_key(&key) {
                if self.named_count >= self.max_series && counters.named_count < share {
                    self.evict_one_above(share);
                }
                if self.named_count < self.max_series {
                    self.named_count += 1;
                    counters.named_count += 1;
                } else {
                    key = SeriesKey::other(key.port);
                }
            }
            let other_count = counters.series.len().saturating_sub(counters.named_count);
            if key.is_other()
                && other_count >= MAX_OTHER_SERIES
                && !counters.series.contains_key(&key)
            {
                key = SeriesKey::other(0);
            }
            let counts = series.counts.unwrap_or_default();
            counters.all.add(&counts, is_recent);
            let counter = counters.series.entry(key).or_default();
            counter.add(&counts, is_recent);
        }
        self.gateways.insert(gateway.clone(), counters);
    }

    /// Removes the series that has been idle the longest from the gateway that has the most, if that
    /// one has more than `share`.
    fn evict_one_above(&mut self, share: usize) {
        let gateways = self.gateways.values_mut();
        let largest = gateways.max_by_key(|gateway| gateway.named_count);
        let Some(largest) = largest.filter(|gateway| gateway.named_count > share) else {
            return;
        };
        let named = largest.series.iter().filter(|(key, _)| !key.is_other());
        let idlest = named.max_by_key(|(_, counter)| counter.idle_steps);
        if let Some(key) = idlest.map(|(key, _)| key.clone()) {
            largest.series.remove(&key);
            largest.named_count -= 1;
            self.named_count -= 1;
        }
    }

    /// Ends the current step, removes what has been idle for too long, and returns the report.
    pub(super) fn finish_step(&mut self) -> ZoneTrafficReport {
        self.gateways.retain(|_, gateway| {
            let series = &mut gateway.series;
            series.retain(|_, counter| counter.finish_step(WINDOW_STEPS));
            gateway.named_count = series.keys().filter(|key| !key.is_other()).count();
            gateway.all.finish_step(HISTORY_STEPS)
        });
        self.named_count = self
            .gateways
            .values()
            .map(|gateway| gateway.named_count)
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
        record_for(table, "edge", port, route, age_ms);
    }

    fn record_for(table: &mut TrafficTable, name: &str, port: u32, route: &str, age_ms: u64) {
        let gateway = CountedGateway {
            kind: "MeshGateway",
            mesh: "default".to_owned(),
            name: name.to_owned(),
        };
        let series = vec![ProxySeries {
            port,
            route: route.to_owned(),
            cluster: "web-0123456789abcdef".to_owned(),
            counts: Some(Counts {
                outcomes: vec![1],
                ..Counts::default()
            }),
            ..ProxySeries::default()
        }];
        let report = ProxyTrafficReport {
            state: None,
            node: Vec::new(),
            overloaded: false,
            has_unknown_key: false,
            hosts: Vec::new(),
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
        for number in 0..100 {
            record(&mut table, 80, &format!("route-{number}"), 0);
        }
        assert_eq!(table.totals().count(), 10 + 1);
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
        assert_eq!((sum, requests(&gateway.total)), (5100, 5100));
    }

    #[test]
    fn gateway_gets_its_share_after_another_has_filled_table() {
        let mut table = TrafficTable::new(10);
        for name in ["greedy", "edge", "greedy"] {
            for number in 0..100 {
                record_for(&mut table, name, 80, &format!("route-{number}"), 0);
            }
        }
        for name in ["greedy", "edge"] {
            let totals = table.totals();
            let named = totals.filter(|(gateway, key, _)| gateway.name == name && !key.is_other());
            assert_eq!(named.count(), 5, "{name}");
        }
    }
}
