//! Renders a traffic report for `torii top`.

use torii_api_types::traffic::{RouteName, TrafficKey, TrafficReport, TrafficRow};

use super::table::TextTable;
use super::terminal::TextStyle;
use super::{age, sanitize};

type TrafficCell = (&'static str, String, Option<TextStyle>);

/// Renders the table, followed by a line for each zone whose traffic is unknown.
pub(crate) fn render(report: &TrafficReport, color: bool) -> String {
    let mut text = match report.rows.first() {
        None => "No matching requests were counted recently.\n".to_owned(),
        Some(first) => {
            let headers = cells(first).into_iter().map(|(header, ..)| header);
            let mut table = TextTable::new(&headers.collect::<Vec<_>>(), color);
            for row in &report.rows {
                table.row(cells(row).iter().map(|(_, text, style)| (&**text, *style)));
            }
            table.render()
        }
    };
    if report.omitted > 0 {
        text += &format!("{} more rows; raise --limit to see them\n", report.omitted);
    }
    for zone in report.zones.iter().filter(|zone| zone.stale) {
        let since = match zone.age_seconds {
            Some(age) => format!(
                "last reported {} ago",
                age::format_seconds(age.cast_signed())
            ),
            None => "has not reported".to_owned(),
        };
        let name = sanitize::single_line(&zone.name);
        let warning = TextStyle::Warning.apply("warning:", color);
        text += &format!("{warning} zone {name} {since}; its current traffic is unknown\n");
    }
    text
}

fn cells(row: &TrafficRow) -> Vec<TrafficCell> {
    let counts = &row.recent;
    let share = |header, count: u64, style| {
        let percent = 100.0 * count as f64 / counts.requests().max(1) as f64;
        let text = match percent {
            _ if count == 0 => return (header, String::new(), None),
            // A few errors must not be rounded away.
            ..0.1 => "<0.1%".to_owned(),
            _ => format!("{percent:.1}%"),
        };
        (header, text, style)
    };
    let time = |header, millis: Option<f64>| {
        let text = millis.map(|millis| match millis {
            ..1000.0 => format!("{millis:.1}ms"),
            _ => format!("{:.1}s", millis / 1000.0),
        });
        (header, text.unwrap_or_default(), None)
    };
    let warning = Some(TextStyle::Warning);
    let bad = Some(TextStyle::Bad);
    let (state, state_style) = match (row.stale, row.stale_zones.is_empty()) {
        (true, _) => ("stale", warning),
        (false, false) => ("partial", warning),
        (false, true) => ("current", None),
    };
    let mut cells = key_cells(&row.key);
    cells.extend([
        ("REQ/S", format!("{:.2}", row.rate), None),
        share("2XX", counts.success, None),
        share("3XX", counts.redirect, None),
        share("4XX", counts.client_error, None),
        share("5XX", counts.server_error, bad),
        share("NO-ROUTE", counts.no_route, warning),
        share("DENIED", counts.denied, warning),
        share("LIMITED", counts.rate_limited, warning),
        share("FAILED", counts.failed, bad),
        share(
            "OTHER",
            counts.rejected.saturating_add(counts.canceled),
            None,
        ),
        time("P50", row.latency.map(|latency| latency.p50_ms)),
        time("P99", row.latency.map(|latency| latency.p99_ms)),
        ("DATA", state.to_owned(), state_style),
    ]);
    cells
}

fn key_cells(key: &TrafficKey) -> Vec<TrafficCell> {
    let route = key.route.as_deref().map(RouteName::parse);
    let rule = route.map(|route| match route.rule {
        "" => String::new(),
        rule => format!("{rule}/{}", route.r#match),
    });
    let cells = [
        ("MESH", Some(key.mesh.clone())),
        ("GATEWAY", Some(key.gateway.clone())),
        ("PORT", key.listener.map(|port| port.to_string())),
        ("ROUTE", route.map(|route| route.name.to_owned())),
        ("RULE/MATCH", rule),
        ("BACKEND", key.backend.clone()),
        ("ZONE", key.zone.clone()),
    ];
    cells
        .into_iter()
        .filter_map(|(header, text)| Some((header, text?, None)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_shows_rare_errors_and_age_of_stale_zone() {
        let report = serde_json::json!({
            "windowSeconds": 30, "stepSeconds": 5, "omitted": 0,
            "zones": [{"name": "east", "stale": false}, {"name": "west", "stale": true, "ageSeconds": 300}],
            "rows": [{
                "mesh": "default", "gateway": "edge", "kind": "MeshGateway", "listener": 80,
                "route": "MeshHTTPRoute/default/shop/rule/1/match/0", "rate": 1000.0,
                "recent": {"success": 27_000, "rateLimited": 2999, "failed": 1}, "total": {},
                "latency": {"p50Ms": 1.5, "p95Ms": 20.0, "p99Ms": 2400.0}, "stale": false, "staleZones": ["west"],
            }],
        });
        let text = render(&serde_json::from_value(report).unwrap(), false);
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(
            Vec::from_iter(text.lines().skip(1).map(words)),
            [
                "default edge 80 shop 1/0 1000.00 90.0% - - - - - 10.0% <0.1% - 1.5ms 2.4s partial",
                "warning: zone west last reported 5m ago; its current traffic is unknown",
            ]
        );
    }
}
