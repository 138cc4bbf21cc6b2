//! Groups and sums the reports of zones for a traffic query.

use std::collections::BTreeMap;

use jiff::Timestamp;

use torii_api_types::traffic::{
    HISTORY_STEPS, LatencyPercentiles, OutcomeCounts, RouteName, STEP, TrafficKey, TrafficLevel,
    TrafficPoint, TrafficQuery, TrafficReport, TrafficRow, TrafficZone, WINDOW_STEPS, add_counts,
    route_key,
};
use torii_status_proto::traffic::v1::{Counts, GatewayTraffic, ReceivedTraffic};

use super::TrafficByZone;
use crate::authn::authz::reports::ReportFilter;

/// Age at which a report is stale although its stream seems open.
const MAX_AGE_SECONDS: u64 = 3 * STEP.as_secs();

/// A [`TrafficKey`] that borrows its names: mesh, gateway and kind, then listener, route, backend
/// and zone.
type RowKey<'a> = (
    [&'a str; 3],
    Option<u32>,
    Option<&'a str>,
    Option<&'a str>,
    Option<&'a str>,
);

/// The sum of one row, with current and stale zones apart.
#[derive(Default)]
struct RowSum<'a> {
    current: Option<RecentSum>,
    stale: RecentSum,
    stale_zones: Vec<&'a str>,
    total: Counts,
}

#[derive(Default)]
struct RecentSum {
    rate: f64,
    counts: Counts,
    /// Newest first. Zones are aligned at their latest steps, so their clocks do not matter.
    history: Vec<Counts>,
}

/// Answers a query about the zones in `names`.
pub(super) fn summarize(
    names: &[&str],
    reports: &TrafficByZone,
    query: &TrafficQuery,
    filter: Option<&ReportFilter>,
    now: Timestamp,
) -> TrafficReport {
    let mut zones = Vec::new();
    let mut sums: BTreeMap<RowKey<'_>, RowSum<'_>> = BTreeMap::new();
    for name in names.iter().filter(|name| selects(&query.zone, name)) {
        let received = reports.get(*name).map(|received| &**received);
        let zone = describe_zone(name, received, now);
        let report = received.and_then(|received| received.report.as_ref());
        for gateway in report.into_iter().flat_map(|report| &report.gateways) {
            if selects(&query.mesh, &gateway.mesh) && selects(&query.gateway, &gateway.name) {
                add_gateway(&mut sums, gateway, name, zone.stale, query, filter);
            }
        }
        zones.push(zone);
    }
    let mut sums: Vec<_> = sums.into_iter().collect();
    sums.sort_by(|(_, a), (_, b)| b.shown().rate.total_cmp(&a.shown().rate));
    let limit = query.limit.map_or(usize::MAX, |limit| limit as usize);
    TrafficReport {
        window_seconds: STEP.as_secs() * WINDOW_STEPS as u64,
        step_seconds: STEP.as_secs(),
        zones,
        omitted: sums.len().saturating_sub(limit),
        rows: sums.iter().take(limit).map(to_row).collect(),
    }
}

fn selects(filter: &Option<String>, name: &str) -> bool {
    filter.as_deref().is_none_or(|filter| filter == name)
}

fn describe_zone(name: &str, received: Option<&ReceivedTraffic>, now: Timestamp) -> TrafficZone {
    let updated_at =
        received.and_then(|received| Timestamp::from_millisecond(received.received_unix_ms).ok());
    let age_seconds = updated_at.map(|at| now.duration_since(at).as_secs().max(0).cast_unsigned());
    TrafficZone {
        name: name.to_owned(),
        stale: received.is_none_or(|received| received.ended)
            || age_seconds.is_none_or(|age| age >= MAX_AGE_SECONDS),
        updated_at,
        age_seconds,
    }
}

fn add_gateway<'a>(
    sums: &mut BTreeMap<RowKey<'a>, RowSum<'a>>,
    gateway: &'a GatewayTraffic,
    zone: &'a str,
    is_stale: bool,
    query: &TrafficQuery,
    filter: Option<&ReportFilter>,
) {
    let steps = || gateway.history.iter().rev().take(HISTORY_STEPS);
    let seconds = STEP.as_secs_f64() * steps().len().clamp(1, WINDOW_STEPS) as f64;
    let names = [&*gateway.mesh, &*gateway.name, &*gateway.kind];
    let zone_key = query.by_zone.then_some(zone);
    let add = |row: &mut RowSum<'a>, recent: Option<&Counts>, total: Option<&Counts>| {
        total.inspect(|total| add_counts(&mut row.total, total));
        let sum = row.part(zone, is_stale);
        if let Some(recent) = recent {
            sum.rate += OutcomeCounts::from(recent).requests() as f64 / seconds;
            add_counts(&mut sum.counts, recent);
        }
    };
    if query.level == TrafficLevel::Gateway && query.route.is_none() && filter.is_none() {
        let row = sums.entry((names, None, None, None, zone_key)).or_default();
        add(row, None, gateway.total.as_ref());
        for step in steps().take(WINDOW_STEPS) {
            add(row, Some(step), None);
        }
        if query.history {
            let history = &mut row.part(zone, is_stale).history;
            history.resize_with(history.len().max(steps().len()), Counts::default);
            for (sum, step) in history.iter_mut().zip(steps()) {
                add_counts(sum, step);
            }
        }
        return;
    }
    let routes: Vec<_> = query
        .route
        .iter()
        .flat_map(|names| names.split(','))
        .collect();
    for series in &gateway.series {
        if !routes.is_empty() && !routes.contains(&RouteName::parse(&series.route).name) {
            continue;
        }
        if filter.is_some_and(|filter| {
            !filter.shows_stored(&route_key(&gateway.mesh, &series.route), zone)
        }) {
            continue;
        }
        let (listener, route, backend) = match query.level {
            TrafficLevel::Gateway => (None, None, None),
            TrafficLevel::Listener => (Some(series.port), None, None),
            TrafficLevel::Route => (Some(series.port), Some(&*series.route), None),
            TrafficLevel::Backend => (None, None, Some(&*series.backend)),
        };
        let row = sums.entry((names, listener, route, backend, zone_key));
        add(
            row.or_default(),
            series.recent.as_ref(),
            series.total.as_ref(),
        );
    }
}

impl<'a> RowSum<'a> {
    /// Returns the sum that a zone adds to.
    fn part(&mut self, zone: &'a str, is_stale: bool) -> &mut RecentSum {
        if !is_stale {
            return self.current.get_or_insert_default();
        }
        if self.stale_zones.last() != Some(&zone) {
            self.stale_zones.push(zone);
        }
        &mut self.stale
    }

    fn shown(&self) -> &RecentSum {
        self.current.as_ref().unwrap_or(&self.stale)
    }
}

fn to_row((key, sum): &(RowKey<'_>, RowSum<'_>)) -> TrafficRow {
    let ([mesh, gateway, kind], listener, route, backend, zone) = *key;
    let shown = sum.shown();
    let history = shown.history.iter().rev().map(|step| TrafficPoint {
        counts: step.into(),
        latency: LatencyPercentiles::of(step),
    });
    TrafficRow {
        key: TrafficKey {
            mesh: mesh.to_owned(),
            gateway: gateway.to_owned(),
            kind: kind.to_owned(),
            listener,
            route: route.map(str::to_owned),
            backend: backend.map(str::to_owned),
            zone: zone.map(str::to_owned),
        },
        rate: (shown.rate * 1000.0).round() / 1000.0,
        recent: (&shown.counts).into(),
        latency: LatencyPercentiles::of(&shown.counts),
        total: (&sum.total).into(),
        history: history.collect(),
        stale: sum.current.is_none(),
        stale_zones: sum.stale_zones.iter().map(ToString::to_string).collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use torii_status_proto::traffic::v1::{Series, ZoneTrafficReport};

    use super::*;

    const NOW: i64 = 1000;

    /// Returns a report in which the routes `shop` and `blog` share the requests of each step.
    fn report(zone: &str, age: i64, steps: &[u64]) -> (String, Arc<ReceivedTraffic>) {
        let counts = |requests: u64| Counts {
            outcomes: vec![requests],
            ..Counts::default()
        };
        let all: u64 = steps.iter().sum();
        let series = |route: &str, requests| Series {
            port: 8080,
            route: format!("HTTPRoute/{route}/rule/0/match/0"),
            backend: "web".to_owned(),
            recent: Some(counts(requests)),
            total: Some(counts(requests)),
        };
        let gateways = vec![GatewayTraffic {
            name: "edge".to_owned(),
            history: steps.iter().copied().map(counts).collect(),
            total: Some(counts(all)),
            series: vec![series("blog", all / 5), series("shop", all * 4 / 5)],
            ..GatewayTraffic::default()
        }];
        let received = ReceivedTraffic {
            zone: zone.to_owned(),
            received_unix_ms: (NOW - age) * 1000,
            ended: false,
            report: Some(ZoneTrafficReport { gateways }),
        };
        (zone.to_owned(), Arc::new(received))
    }

    fn answer(query: serde_json::Value) -> TrafficReport {
        let reports = [
            report("east", 1, &[50, 150]),
            report("west", 4, &[25]),
            report("lost", 60, &[500]),
        ];
        summarize(
            &["east", "kuma", "lost", "west"],
            &reports.into(),
            &serde_json::from_value(query).unwrap(),
            None,
            Timestamp::from_second(NOW).unwrap(),
        )
    }

    #[test]
    fn sum_excludes_stale_zones_and_names_them() {
        let report = answer(serde_json::json!({"history": true}));
        let zones = report.zones.iter();
        assert_eq!(
            Vec::from_iter(zones.map(|zone| (zone.stale, zone.age_seconds))),
            [
                (false, Some(1)),
                (true, None),
                (true, Some(60)),
                (false, Some(4))
            ]
        );
        let row = &report.rows[0];
        assert_eq!((row.rate, row.total.success, row.stale), (25.0, 725, false));
        assert_eq!(row.stale_zones, ["lost"]);
        let history = row.history.iter().map(|point| point.counts.success);
        assert_eq!(Vec::from_iter(history), [50, 175]);
    }

    #[test]
    fn stale_zone_keeps_last_known_rate() {
        let row = &answer(serde_json::json!({"zone": "lost"})).rows[0];
        assert_eq!((row.rate, row.stale), (100.0, true));
    }

    #[test]
    fn rows_are_grouped_filtered_and_limited() {
        let routes = answer(serde_json::json!({"level": "route", "limit": 1}));
        let route = routes.rows[0].key.route.as_deref();
        assert_eq!(route, Some("HTTPRoute/shop/rule/0/match/0"));
        assert_eq!((routes.rows[0].rate, routes.omitted), (20.0, 1));
        let named = answer(serde_json::json!({"level": "route", "route": "blog,other,shop"}));
        assert_eq!(named.rows.len(), 2);
        let blog = answer(serde_json::json!({"level": "backend", "route": "blog", "byZone": true}));
        let rates = blog
            .rows
            .iter()
            .map(|row| (row.key.zone.as_deref().unwrap(), row.rate));
        assert_eq!(
            Vec::from_iter(rates),
            [("lost", 20.0), ("east", 4.0), ("west", 1.0)]
        );
        assert!(
            answer(serde_json::json!({"gateway": "other"}))
                .rows
                .is_empty()
        );
    }
}
