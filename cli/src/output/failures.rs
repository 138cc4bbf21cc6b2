//! Renders failed requests for `torii failures`.

use torii_api_types::traffic::{FailureList, RequestFailure};
use torii_runtime::clock;

use super::table::TextTable;
use super::terminal::TextStyle;
use super::{age, sanitize};

/// Renders a table, or with `is_lookup` all fields of each request. A line follows for each zone that has not answered.
pub(crate) fn render(list: &FailureList, is_lookup: bool, color: bool) -> String {
    let mut text = match (list.requests.is_empty(), is_lookup) {
        (true, true) => "No failed request with this ID was found. Zones keep some for an hour, and the access log has all.\n".to_owned(),
        (true, false) => "No matching requests have failed recently.\n".to_owned(),
        (false, true) => list.requests.iter().map(details).collect::<Vec<_>>().join("\n"),
        (false, false) => table(&list.requests, color),
    };
    for zone in &list.unknown_zones {
        let warning = TextStyle::Warning.apply("warning:", color);
        let name = sanitize::single_line(zone);
        text += &format!("{warning} zone {name} has not answered; its requests are missing\n");
    }
    text
}

fn status(request: &RequestFailure) -> String {
    match request.status {
        0 => "none".to_owned(),
        status => status.to_string(),
    }
}

fn table(requests: &[RequestFailure], color: bool) -> String {
    let headers = [
        "AGE",
        "ZONE",
        "REQUEST",
        "STATUS",
        "ROUTE",
        "ENDPOINT OR POLICY",
        "CAUSE",
    ];
    let mut table = TextTable::new(&headers, color);
    let now = clock::now();
    for request in requests {
        let cells = [
            age::format_seconds(now.duration_since(request.time).as_secs().max(0)),
            request.zone.clone(),
            request.request_line(),
            status(request),
            request.rule(),
            request.place(),
            request.cause.clone(),
        ];
        table.row(cells.iter().map(|text| (&**text, None)));
    }
    table.render()
}

fn details(request: &RequestFailure) -> String {
    let place = if request.policies.is_empty() {
        "Endpoint:"
    } else {
        "Policy:"
    };
    let RequestFailure {
        gateway,
        listener,
        proxy,
        zone,
        duration_ms,
        ..
    } = request;
    let mut text = String::new();
    for (name, value) in [
        ("Request:", request.request_line()),
        ("Time:", format!("{:.0}", request.time)),
        (
            "Status:",
            format!("{}, after {duration_ms} ms", status(request)),
        ),
        (
            "Gateway:",
            format!("{gateway}, port {listener}, proxy {proxy} in zone {zone}"),
        ),
        ("Route:", request.rule()),
        (place, request.place()),
        ("Cause:", request.cause.clone()),
        ("Advice:", request.advice.clone()),
    ] {
        if !value.is_empty() {
            text += &format!("{name:<10}{}\n", sanitize::single_line(&value));
        }
    }
    text
}
