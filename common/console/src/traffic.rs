//! Reads and shows traffic counters. Traffic that is unknown is never shown as zero.

use maud::{Html, html};
use torii_api_types::traffic::{OutcomeCounts, TrafficPoint, TrafficReport, TrafficRow};

use crate::links;
use crate::page::{ConsoleError, PageRequest};
use crate::view::chart::figure;
use crate::view::chart::{self, ChartSeries, RevisionMark};
use crate::view::widgets::{Tone, callout, count, time};

/// The share of errors that is pointed out, as in the alert ToriiGatewayErrors. It changes no state.
const NOTABLE_PERCENT: f64 = 5.0;

pub(crate) async fn read(
    request: &PageRequest,
    query: &[(&str, &str)],
) -> Result<TrafficReport, ConsoleError> {
    request
        .rest
        .get(&links::with_query("/torii/traffic", query))
        .await
}

fn percent(part: u64, whole: u64) -> f64 {
    100.0 * part as f64 / whole.max(1) as f64
}

fn error_percent(counts: &OutcomeCounts) -> f64 {
    percent(counts.errors(), counts.requests())
}

/// Returns the row unless it has only the last values of zones that stopped reporting.
pub(crate) fn current(row: Option<&TrafficRow>) -> Option<&TrafficRow> {
    row.filter(|row| !row.stale)
}

/// Returns a text such as `12.5% errors` if the current traffic of a row has many errors.
pub(crate) fn error_note(row: Option<&TrafficRow>) -> Option<String> {
    let share = error_percent(&current(row)?.recent);
    (share >= NOTABLE_PERCENT).then(|| format!("{}% errors", figure(share)))
}

/// Renders the headers of [`cells`].
pub(crate) fn headers() -> Html {
    html! { th.number { "Req/s" } th.number { "Errors" } th.number { "p95" } }
}

/// Renders the rate, error share and latency of a row as table cells.
pub(crate) fn cells(row: Option<&TrafficRow>) -> Html {
    html! {
        @match row {
            Some(row) if !row.stale => {
                td.number {
                    (figure(row.rate))
                    @if !row.stale_zones.is_empty() { small { (count(row.stale_zones.len(), "zone", "zones")) " unknown" } }
                }
                td.number.failing[row.recent.errors() > 0] { (figure(error_percent(&row.recent))) "%" }
                td.number { @match row.latency { Some(latency) => { (figure(latency.p95_ms)) " ms" }, None => "–" } }
            }
            Some(_) => td.number.muted colspan="3" { "unknown" },
            None => td.number.muted colspan="3" { "none counted" },
        }
    }
}

/// Renders the totals of gateway rows that have a history, with their charts.
pub(crate) fn tiles(report: &TrafficReport, marks: &[RevisionMark]) -> Html {
    let rows: Vec<_> = report.rows.iter().filter(|row| !row.stale).collect();
    let steps = rows.iter().map(|row| row.history.len()).max().unwrap_or(0);
    // The points of all rows at each step, oldest first.
    let points: Vec<Vec<&TrafficPoint>> = (1..=steps)
        .rev()
        .map(|age| {
            rows.iter()
                .filter_map(|row| row.history.get(row.history.len().checked_sub(age)?))
                .collect()
        })
        .collect();
    let series = |value: &dyn Fn(&[&TrafficPoint]) -> Option<f64>| {
        points.iter().map(|step| value(step)).collect::<Vec<_>>()
    };
    let sum = |step: &[&TrafficPoint], part: fn(&OutcomeCounts) -> u64| {
        step.iter().map(|point| part(&point.counts)).sum::<u64>()
    };
    let seconds = report.step_seconds.max(1) as f64;
    let recent =
        |part: fn(&OutcomeCounts) -> u64| rows.iter().map(|row| part(&row.recent)).sum::<u64>();
    let slowest = rows
        .iter()
        .filter_map(|row| Some(row.latency?.p95_ms))
        .reduce(f64::max);
    let has_rows = !rows.is_empty();
    let tiles = [
        (
            "Requests",
            has_rows.then(|| rows.iter().map(|row| row.rate).sum()),
            ChartSeries {
                class: "accent",
                unit: "/s",
                min_top: 1.0,
                values: series(&|step| Some(sum(step, OutcomeCounts::requests) as f64 / seconds)),
            },
        ),
        (
            "Errors (5xx)",
            has_rows.then(|| {
                percent(
                    recent(OutcomeCounts::errors),
                    recent(OutcomeCounts::requests),
                )
            }),
            ChartSeries {
                class: "bad",
                unit: "%",
                min_top: NOTABLE_PERCENT,
                values: series(&|step| {
                    Some(percent(
                        sum(step, OutcomeCounts::errors),
                        sum(step, OutcomeCounts::requests),
                    ))
                }),
            },
        ),
        (
            if rows.len() > 1 {
                "Latency p95, slowest gateway"
            } else {
                "Latency p95"
            },
            slowest,
            ChartSeries {
                class: "violet",
                unit: "ms",
                min_top: 1.0,
                values: series(&|step| {
                    step.iter()
                        .filter_map(|point| Some(point.latency?.p95_ms))
                        .reduce(f64::max)
                }),
            },
        ),
    ];
    let span = steps as u64 * report.step_seconds;
    let marked: Vec<_> = marks
        .iter()
        .filter(|mark| mark.age_seconds < span)
        .collect();
    let stale: Vec<_> = report.zones.iter().filter(|zone| zone.stale).collect();
    let ages = html! {
        p {
            @for zone in stale.iter().take(5) {
                "Zone " (zone.name)
                @match zone.updated_at { Some(at) => { " last reported " (time(at)) ". " }, None => " has not reported. " }
            }
            @if stale.len() > 5 { (stale.len() - 5) " more zones are not reporting. " }
            "The figures below leave that traffic out."
        }
    };
    html! {
        @if !stale.is_empty() { (callout(Tone::Unknown, "Some traffic is unknown", &ages)) }
        div.tiles {
            @for (title, value, series) in &tiles {
                section.card.tile {
                    h2 { (title) }
                    @match value {
                        Some(value) => {
                            p.figure { (figure(*value)) small { (series.unit) } }
                            (chart::area(title, series, report.step_seconds, marks))
                        }
                        None => {
                            p.figure.muted { "–" }
                            p.muted { @if stale.is_empty() { "No recent requests were counted." } @else { "Unknown." } }
                        }
                    }
                }
            }
        }
        @if !marked.is_empty() {
            p.revisions.muted {
                "Dashed lines mark changes by users:"
                @for (index, mark) in marked.iter().enumerate() {
                    @if index > 0 { "," } " "
                    a href=(links::revision(mark.revision)) { "revision " (mark.revision) }
                }
            }
        }
    }
}

/// Renders how requests ended. Envoy's own responses are apart from those of the backends.
pub(crate) fn outcomes(counts: &OutcomeCounts) -> Html {
    let parts = [
        ("good", "2xx", counts.success),
        ("accent", "3xx", counts.redirect),
        ("warn", "4xx from backend", counts.client_error),
        ("bad", "5xx from backend", counts.server_error),
        ("unknown", "No route", counts.no_route),
        ("violet", "Denied", counts.denied),
        ("violet", "Rate limited", counts.rate_limited),
        ("warn", "Rejected by Envoy", counts.rejected),
        ("bad", "5xx from Envoy", counts.failed),
        ("unknown", "Canceled", counts.canceled),
    ]
    .into_iter()
    .filter(|(.., count)| *count > 0)
    .map(|(class, label, count)| (class, label, percent(count, counts.requests())));
    chart::shares("Responses", &parts.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use torii_api_types::traffic::TrafficZone;

    use super::*;

    #[test]
    fn stale_traffic_is_unknown_and_has_no_figure() {
        let row = TrafficRow {
            rate: 42.0,
            stale: true,
            ..TrafficRow::default()
        };
        assert!(cells(Some(&row)).into_string().contains("unknown"));
        let partial = TrafficRow {
            stale_zones: vec!["east".to_owned()],
            ..TrafficRow::default()
        };
        assert!(
            cells(Some(&partial))
                .into_string()
                .contains("1 zone unknown")
        );
        let report = TrafficReport {
            zones: vec![TrafficZone {
                stale: true,
                updated_at: Some(jiff::Timestamp::UNIX_EPOCH),
                ..TrafficZone::default()
            }],
            rows: vec![row],
            ..TrafficReport::default()
        };
        let shown = tiles(&report, &[]).into_string();
        assert!(
            shown.contains("last reported <time") && !shown.contains("<small>"),
            "{shown}"
        );
    }
}
