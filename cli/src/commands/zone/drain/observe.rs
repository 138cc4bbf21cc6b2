//! Observes what a drain does to the hostnames and the traffic of a zone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;
use tokio::time::Instant;

use torii_api_types::status::{
    HostnameInZone, HostnameState, ProblemCode, ReportedDrain, ReportedZone,
};
use torii_api_types::traffic::{
    RouteName, STEP, TrafficLevel, TrafficQuery, TrafficReport, WINDOW_STEPS,
};

use super::{Order, count};
use crate::error::Failure;
use crate::output::progress::Progress;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The traffic of a drained zone. Rates are in requests per second, without health checks.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DrainTraffic {
    /// In the 30 s before the drain.
    earlier_rate: f64,
    /// In the last 5 s.
    rate: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    busiest_route: Option<String>,
}

impl DrainTraffic {
    fn describe(&self, zone: &str) -> String {
        let route = self
            .busiest_route
            .as_ref()
            .map_or_else(String::new, |route| format!(", mostly {route}"));
        match (self.rate, self.earlier_rate) {
            (0.0, _) => format!("{zone} gets no more requests"),
            (rate, 0.0) => format!("{zone} still gets {rate:.1} requests/s{route}"),
            (rate, earlier) => format!(
                "{zone} still gets {:.1} % of its earlier traffic ({rate:.1} requests/s{route})",
                100.0 * rate / earlier
            ),
        }
    }
}

/// Waits for the traffic of a drained zone to fall.
pub(super) struct TrafficWatch<'a> {
    pub(super) zone: &'a ReportedZone,
    pub(super) drain: &'a ReportedDrain,
    /// In percent of the earlier rate.
    pub(super) threshold: u8,
}

impl TrafficWatch<'_> {
    pub(super) fn time_until_closing(&self) -> Duration {
        let left = Timestamp::now().duration_until(self.drain.close_connections_at);
        left.try_into().unwrap_or_default()
    }

    /// Returns the last traffic that it saw, and why the wait failed if it did.
    pub(super) async fn run(
        &self,
        order: &Order<'_>,
        deadline: Instant,
    ) -> Result<(Option<DrainTraffic>, Option<String>), Failure> {
        let name = &self.zone.name;
        let mut problems = self.zone.problems.iter();
        if let Some(problem) =
            problems.find(|problem| problem.code == ProblemCode::TrafficNotCounted)
        {
            let failure = format!(
                "the traffic of {name} is unknown, because proxy {} does not count its requests. The zone stays drained",
                problem.proxy
            );
            return Ok((None, Some(failure)));
        }
        let query = TrafficQuery {
            zone: Some(name.clone()),
            history: true,
            ..TrafficQuery::default()
        };
        let mut progress = Progress::new(order.terminal);
        let mut earlier_rate = None;
        let mut is_closing = false;
        let (traffic, has_fallen) = loop {
            if !is_closing && self.time_until_closing().is_zero() {
                is_closing = true;
                progress.done();
                order.say("asking clients to reconnect")?;
            }
            let report = order.client.traffic(&query).await?;
            let current = report.zones.iter().find(|zone| !zone.stale);
            let traffic = current.and_then(|zone| zone.updated_at).map(|updated_at| {
                let drained_for = updated_at.duration_since(self.drain.since).as_secs();
                let steps = drained_for.max(0).cast_unsigned().div_ceil(STEP.as_secs());
                let steps = usize::try_from(steps).unwrap_or(usize::MAX);
                let earlier =
                    earlier_rate.get_or_insert_with(|| rate(&report, steps, WINDOW_STEPS));
                let traffic = DrainTraffic {
                    earlier_rate: *earlier,
                    rate: rate(&report, 0, 1),
                    busiest_route: None,
                };
                // The last step must lie within the drain.
                let is_final = steps > 1 && updated_at >= self.drain.close_connections_at;
                let limit = traffic.earlier_rate * f64::from(self.threshold) / 100.0;
                let has_fallen = is_final && traffic.rate <= limit;
                (traffic, has_fallen)
            });
            let has_fallen = is_closing && traffic.as_ref().is_some_and(|(_, fallen)| *fallen);
            let traffic = traffic.map(|(traffic, _)| traffic);
            if has_fallen || Instant::now() >= deadline {
                break (traffic, has_fallen);
            }
            if let Some(traffic) = &traffic {
                progress.set_message(&traffic.describe(name));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        progress.done();
        let Some(mut traffic) = traffic else {
            let failure = format!("zone {name} does not report its traffic. It stays drained");
            return Ok((None, Some(failure)));
        };
        if traffic.rate > 0.0 {
            let by_route = TrafficQuery {
                level: TrafficLevel::Route,
                limit: Some(1),
                ..query
            };
            let rows = order.client.traffic(&by_route).await?.rows;
            let route = rows
                .first()
                .and_then(|row| row.key.route.as_deref())
                .map(RouteName::parse)
                .filter(|route| !route.kind.is_empty());
            traffic.busiest_route = route.map(|route| format!("{} {}", route.kind, route.name));
        }
        order.say(&traffic.describe(name))?;
        let failure = match (has_fallen, is_closing) {
            (true, _) => None,
            (false, true) => Some(format!(
                "the traffic did not fall to {} % in time. Check that a balancer uses the health endpoint of each hostname, and that clients do not connect to the zone's own address. Zone {name} stays drained",
                self.threshold
            )),
            (false, false) => Some(format!(
                "--wait ended before clients were asked to reconnect. Zone {name} stays drained"
            )),
        };
        Ok((Some(traffic), failure))
    }
}

/// Returns the request rate over `steps` steps that end `age` steps ago, or as long ago as the history
/// reaches. A user who may not read all routes gets no history, and so the rate of the whole window.
fn rate(report: &TrafficReport, age: usize, steps: usize) -> f64 {
    let rates = report.rows.iter().map(|row| {
        let age = age.min(row.history.len().saturating_sub(1));
        let points = row.history.iter().rev().skip(age).take(steps);
        let seconds = STEP.as_secs_f64() * points.len() as f64;
        if row.history.is_empty() {
            row.rate
        } else {
            points.map(|point| point.counts.requests()).sum::<u64>() as f64 / seconds
        }
    });
    rates.fold(0.0, |sum, rate| sum + rate)
}

/// Says how many health checks of a drained zone fail, and where its hostnames are healthy.
pub(super) fn describe_health(zone: &str, table: &[HostnameInZone]) -> String {
    let zone_entries = table.iter().filter(|entry| entry.zone == zone);
    let served: BTreeSet<&str> = zone_entries.map(|entry| &*entry.hostname).collect();
    if served.is_empty() {
        return format!(
            "{zone} is drained, but no health check fails, because none of its gateways has a GlobalTrafficPolicy"
        );
    }
    let mut by_zone: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for entry in table {
        if entry.state == HostnameState::Healthy && served.contains(&*entry.hostname) {
            by_zone
                .entry(&entry.zone)
                .or_default()
                .insert(&entry.hostname);
        }
    }
    let complete: Vec<_> = by_zone
        .iter()
        .filter(|(_, healthy)| **healthy == served)
        .map(|(zone, _)| *zone)
        .collect();
    let healthy: BTreeSet<_> = by_zone.values().flatten().collect();
    let elsewhere = if !complete.is_empty() {
        format!("; all are healthy in {}", complete.join(", "))
    } else if table.iter().all(|entry| entry.zone == zone) {
        String::new()
    } else if healthy.len() == served.len() {
        "; each is healthy in another zone".to_owned()
    } else {
        format!(
            "; no other zone is healthy for {} of them",
            served.len() - healthy.len()
        )
    };
    let hostnames = count(served.len() as u64, "hostname");
    format!("health checks of {hostnames} now fail in {zone}{elsewhere}")
}

#[cfg(test)]
mod tests {
    use torii_api_types::traffic::{OutcomeCounts, TrafficPoint, TrafficRow};

    use super::*;

    #[test]
    fn earlier_rate_ignores_steps_of_drain() {
        let history = [50, 100, 150, 10, 5].map(|success| TrafficPoint {
            counts: OutcomeCounts {
                success,
                ..OutcomeCounts::default()
            },
            latency: None,
        });
        let row = TrafficRow {
            history: history.into(),
            ..TrafficRow::default()
        };
        let report = TrafficReport {
            rows: vec![row.clone(), row],
            ..TrafficReport::default()
        };
        let traffic = DrainTraffic {
            earlier_rate: rate(&report, 2, WINDOW_STEPS),
            rate: rate(&report, 0, 1),
            busiest_route: None,
        };
        assert_eq!(
            traffic.describe("east"),
            "east still gets 5.0 % of its earlier traffic (2.0 requests/s)"
        );
    }
}
