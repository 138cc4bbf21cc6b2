//! Compares the route engine's explanation with Envoy's response.

use std::collections::{BTreeMap, BTreeSet};

use torii_api_types::explain::{
    EditKind, EditTrace, Explanation, Forwarded, GatewayRequest, LocalReply, RequestOutcome,
    ResponseSource,
};

use crate::client::Response;
use crate::echo;
use crate::fixture::Backends;

/// Headers that Envoy sets itself, and the header that identifies the matched rule.
const IGNORED_HEADERS: [&str; 3] = ["host", "x-forwarded-proto", "x-route"];

/// Returns a description of each difference.
pub(crate) fn differences(
    request: &GatewayRequest,
    expected: &Explanation,
    actual: &Response,
) -> Vec<String> {
    let mut diffs = Vec::new();
    match &expected.outcome {
        RequestOutcome::Closed { reason } | RequestOutcome::NotServed { reason } => diffs.push(
            format!("expected a closed connection ({reason}), but Envoy responded"),
        ),
        RequestOutcome::Unknown => diffs.push("unknown outcome".to_owned()),
        RequestOutcome::Connected { .. } => {
            diffs.push("unexpected TCP outcome; no listener uses TCP".to_owned())
        }
        RequestOutcome::Answered(reply) => compare_local_reply(reply, actual, &mut diffs),
        RequestOutcome::Forwarded(forwarded) => {
            compare_forwarded(request, forwarded, actual, &mut diffs)
        }
    }
    // Envoy selects a route before any filter runs, and adds its response headers to this refusal.
    if matches!(&expected.outcome, RequestOutcome::Answered(reply) if reply.reason == torii_ir::edge::authority::REASON)
    {
        return diffs;
    }
    let route = expected.route.chosen.as_ref().map(|chosen| {
        let name = chosen.route.rsplit('/').next().unwrap_or_default();
        format!("{name}/{}", chosen.rule)
    });
    compare_field(
        "route",
        route.as_ref(),
        actual.headers.get("x-route"),
        &mut diffs,
    );
    diffs
}

fn compare_field<T: PartialEq + std::fmt::Debug>(
    field: &str,
    expected: T,
    actual: T,
    diffs: &mut Vec<String>,
) {
    if expected != actual {
        diffs.push(format!(
            "{field}: engine expected {expected:?}, Envoy returned {actual:?}"
        ));
    }
}

fn compare_local_reply(expected: &LocalReply, actual: &Response, diffs: &mut Vec<String>) {
    compare_field("status", expected.status, actual.status, diffs);
    compare_field(
        "location",
        expected.location.as_ref(),
        actual.headers.get("location"),
        diffs,
    );
    let is_gateway_page = actual.body.contains("This is a Kuma MeshGateway");
    let is_head_response = actual
        .headers
        .get("content-length")
        .is_some_and(|length| length != "0")
        && actual.body.is_empty();
    if !is_head_response {
        compare_field(
            "page",
            expected.by == ResponseSource::Gateway,
            is_gateway_page,
            diffs,
        );
    }
    compare_field("backend", None, actual.headers.get("x-echo-backend"), diffs);
    compare_response_edits(&expected.response_edits, &BTreeMap::new(), actual, diffs);
}

fn compare_forwarded(
    request: &GatewayRequest,
    expected: &Forwarded,
    actual: &Response,
    diffs: &mut Vec<String>,
) {
    let possible = expected
        .backends
        .iter()
        .filter(|backend| backend.weight > 0);
    let statuses: BTreeSet<u16> = possible
        .clone()
        .map(|backend| {
            backend
                .problem
                .as_ref()
                .map_or(200, |problem| problem.status.unwrap())
        })
        .collect();
    if !statuses.contains(&actual.status) {
        diffs.push(format!(
            "status: engine expected one of {statuses:?}, Envoy returned {}",
            actual.status
        ));
    }
    let Some(backend) = actual.headers.get("x-echo-backend") else {
        let problems = possible.filter_map(|backend| backend.problem.as_ref());
        if let Some(problem) = problems
            .clone()
            .find(|problem| problem.status == Some(actual.status))
        {
            compare_response_edits(&problem.response_edits, &BTreeMap::new(), actual, diffs);
        }
        return;
    };
    let names: BTreeSet<&str> = possible
        .flat_map(|candidate| Backends::matching(&candidate.service, &candidate.tags))
        .collect();
    if !names.contains(backend.as_str()) {
        diffs.push(format!(
            "backend: engine expected one of {names:?}, Envoy chose {backend}"
        ));
    }
    let path = echo::unescape(&actual.headers["x-echo-path"]);
    compare_field("path", &expected.path, &path, diffs);
    let echoed = echo::unescape(&actual.headers["x-echo-headers"]);
    let mut received: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, value) in echoed.lines().filter_map(|line| line.split_once(':')) {
        received
            .entry(name.to_ascii_lowercase())
            .or_default()
            .push(value.trim());
    }
    compare_field(
        "host",
        Some(&vec![expected.host.as_str()]),
        received.get("host"),
        diffs,
    );
    compare_request_headers(request, expected, &received, diffs);
    let upstream_headers = echo::response_headers(backend).into_iter().collect();
    compare_response_edits(&expected.response_edits, &upstream_headers, actual, diffs);
}

/// Compares every header that the client sent or the gateway modifies.
fn compare_request_headers(
    request: &GatewayRequest,
    expected: &Forwarded,
    received: &BTreeMap<String, Vec<&str>>,
    diffs: &mut Vec<String>,
) {
    let sent = request
        .headers
        .iter()
        .map(|(name, _)| name.to_ascii_lowercase());
    let edited = expected
        .request_edits
        .iter()
        .map(|edit| edit.name.to_ascii_lowercase());
    let names: BTreeSet<String> = sent.chain(edited).collect();
    for name in names
        .iter()
        .filter(|name| !IGNORED_HEADERS.contains(&name.as_str()))
    {
        let lines = expected.headers.iter().filter(|line| line.name == *name);
        let expected_lines: Vec<&str> = lines.map(|line| line.value.as_str()).collect();
        let actual = received.get(name).cloned().unwrap_or_default();
        compare_field(
            &format!("upstream request header {name}"),
            expected_lines,
            actual,
            diffs,
        );
    }
}

/// Compares every response header that the gateway modifies. `upstream_headers` are those that the
/// backend sent.
fn compare_response_edits(
    edits: &[EditTrace],
    upstream_headers: &BTreeMap<&str, &str>,
    actual: &Response,
    diffs: &mut Vec<String>,
) {
    let mut expected_lines: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in upstream_headers {
        expected_lines.insert((*name).to_owned(), vec![(*value).to_owned()]);
    }
    for edit in edits {
        let lines = expected_lines
            .entry(edit.name.to_ascii_lowercase())
            .or_default();
        if matches!(edit.kind, EditKind::Remove | EditKind::Set) {
            lines.clear();
        }
        let default = edit.kind == EditKind::Default && lines.is_empty();
        if default || matches!(edit.kind, EditKind::Add | EditKind::Set) {
            lines.extend(edit.value.clone());
        }
    }
    for (name, lines) in expected_lines {
        let expected_lines = (!lines.is_empty()).then(|| lines.join(","));
        let actual = actual.headers.get(&name).map(|value| {
            // `read_lines` maps each byte to one character.
            let bytes: Vec<u8> = value
                .chars()
                .map(|c| u8::try_from(u32::from(c)).unwrap())
                .collect();
            String::from_utf8_lossy(&bytes).into_owned()
        });
        compare_field(
            &format!("response header {name}"),
            expected_lines,
            actual,
            diffs,
        );
    }
}
