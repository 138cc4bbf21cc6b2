//! Compares what a gateway does with a request to what a test expects. Pure.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::Serialize;
use torii_api_types::explain::{BackendTrace, EditKind, EditTrace, PolicyResult, RequestOutcome};
use torii_explain::{Evaluation, backend_name};
use torii_offline::OfflineError;

use super::file::{Expectation, ExpectedHeaders};

const ABSENT: &str = "no such header";
/// Percentage points by which a share may differ, so that a third can be written as 33.3.
const SHARE_TOLERANCE: f64 = 0.1;

/// An expectation that does not hold.
#[derive(Debug, Serialize)]
pub(super) struct Mismatch {
    pub(super) field: String,
    pub(super) expected: String,
    pub(super) actual: String,
}

/// Returns the expectations that do not hold.
pub(super) fn mismatches(
    expect: &Expectation,
    evaluated: Result<Evaluation, OfflineError>,
) -> Vec<Mismatch> {
    let Evaluation {
        rule,
        policies,
        outcome,
    } = match evaluated {
        Ok(evaluation) => evaluation,
        Err(error) => {
            return vec![Mismatch {
                field: "gateway".to_owned(),
                expected: "one gateway for the request".to_owned(),
                actual: error.to_string(),
            }];
        }
    };
    let (reply, sent) = match &outcome {
        RequestOutcome::Answered(reply) => (Some(reply), None),
        RequestOutcome::Forwarded(sent) => (None, Some(sent)),
        _ => (None, None),
    };
    let mut check = Checker {
        outcome: describe(&outcome),
        found: Vec::new(),
    };
    let route = rule.as_ref().map(|matched| matched.resource.to_string());
    check.resource("route", expect.route.as_ref(), route.as_ref());
    check.equal("rule", expect.rule, rule.map(|matched| matched.rule));
    check.backends(expect, outcome.backends());
    check.equal("status", expect.status, status(&outcome));
    let location = reply.and_then(|reply| reply.location.as_ref());
    check.equal("redirect", expect.redirect.as_ref(), location);
    check.equal(
        "host",
        expect.host.as_ref(),
        sent.map(|request| &request.host),
    );
    check.equal(
        "path",
        expect.path.as_ref(),
        sent.map(|request| &request.path),
    );

    let request_headers = sent.map(|request| {
        let lines = request.headers.iter();
        lines
            .map(|line| (&*line.name, &*line.value))
            .collect::<Vec<_>>()
    });
    check.headers("requestHeaders", &expect.request_headers, request_headers);
    let edits = reply
        .map(|reply| &reply.response_edits)
        .or_else(|| sent.map(|request| &request.response_edits));
    let response_headers = edits.map(|edits| added_headers(edits));
    check.headers(
        "responseHeaders",
        &expect.response_headers,
        response_headers,
    );

    let denial = policies
        .iter()
        .find(|verdict| verdict.result == PolicyResult::Denies);
    let denied_by = denial.map(|verdict| &verdict.policy);
    check.resource("deniedBy", expect.denied_by.as_ref(), denied_by);
    let is_closed = matches!(outcome, RequestOutcome::Closed { .. });
    if let Some(expected) = expect.closed.filter(|expected| *expected != is_closed) {
        check.add("closed", expected, None::<bool>);
    }
    // A route can match although an error keeps it from being served.
    let has_error = outcome.backends().iter().any(is_invalid)
        || status(&outcome).is_some_and(|code| code >= 500);
    let expects_error =
        expect.status.is_some() || expect.denied_by.is_some() || !expect.backends.is_empty();
    let is_unserved = matches!(outcome, RequestOutcome::NotServed { .. });
    if check.found.is_empty() && (is_unserved || has_error && !expects_error) {
        check.add("route", "a route that is served", None::<bool>);
    }
    check.found
}

struct Checker {
    /// Stands in for a value that the outcome does not have.
    outcome: String,
    found: Vec<Mismatch>,
}

impl Checker {
    fn add(&mut self, field: &str, expected: impl Display, actual: Option<impl Display>) {
        self.found.push(Mismatch {
            field: field.to_owned(),
            expected: expected.to_string(),
            actual: actual.map_or_else(|| self.outcome.clone(), |value| value.to_string()),
        });
    }

    fn equal<T: Display + PartialEq>(
        &mut self,
        field: &str,
        expected: Option<T>,
        actual: Option<T>,
    ) {
        if let Some(expected) = expected.filter(|value| Some(value) != actual.as_ref()) {
            self.add(field, expected, actual);
        }
    }

    fn resource(&mut self, field: &str, expected: Option<&String>, title: Option<&String>) {
        let differs = |name: &&String| !title.is_some_and(|title| names_resource(name, title));
        if let Some(expected) = expected.filter(differs) {
            self.add(field, expected, title);
        }
    }

    fn backends(&mut self, expect: &Expectation, backends: &[BackendTrace]) {
        let share = |name: &str| -> f64 {
            let named = backends.iter().filter(|backend| {
                !is_invalid(backend) && (backend.service == name || backend_name(backend) == name)
            });
            named.map(|backend| backend.percentage).sum()
        };
        let differs = |name: &str, expected: f64| (share(name) - expected).abs() > SHARE_TOLERANCE;
        if let Some(name) = expect.backend.as_ref().filter(|name| differs(name, 100.0)) {
            self.add("backend", name, None::<bool>);
        }
        let mut shares = expect.backends.iter();
        if shares.any(|(name, expected)| differs(name, *expected)) {
            self.add("backends", describe_shares(&expect.backends), None::<bool>);
        }
    }

    fn headers(
        &mut self,
        field: &str,
        expected: &ExpectedHeaders,
        lines: Option<Vec<(&str, &str)>>,
    ) {
        for (name, value) in expected {
            let actual = lines.as_ref().map(|lines| {
                let lines = lines
                    .iter()
                    .filter(|line| line.0.eq_ignore_ascii_case(name));
                match &lines.map(|line| line.1).collect::<Vec<_>>()[..] {
                    [] => ABSENT.to_owned(),
                    values => values.join(","),
                }
            });
            let expected = value.as_deref().unwrap_or(ABSENT);
            self.equal(
                &format!("{field}.{name}"),
                Some(expected),
                actual.as_deref(),
            );
        }
    }
}

/// Returns whether `name` is `KIND NAME`, or only the name of that title. The name may be written
/// without its mesh or namespace, or as `NAMESPACE/NAME`.
fn names_resource(name: &str, title: &str) -> bool {
    let (kind, full) = title.split_once(' ').unwrap_or_default();
    let name = match name.split_once(' ') {
        Some((expected, name)) if expected == kind => name,
        _ => name,
    };
    let short = match (full.split_once('/'), full.rsplit_once('.')) {
        (Some((_mesh, short)), _) => short,
        (None, Some((short, namespace))) if name == format!("{namespace}/{short}") => return true,
        (None, Some((short, _namespace))) => short,
        (None, None) => full,
    };
    name == full || name == short
}

/// Returns whether requests to a backend fail. Files rarely have its Dataplanes, so that it may lack
/// endpoints.
fn is_invalid(backend: &BackendTrace) -> bool {
    let status = backend.problem.as_ref().and_then(|problem| problem.status);
    backend.service.is_empty() || status == Some(500)
}

/// Returns the status with which the gateway itself responds.
fn status(outcome: &RequestOutcome) -> Option<u16> {
    match outcome {
        RequestOutcome::Answered(reply) => Some(reply.status),
        _ if outcome.backends().iter().all(is_invalid) => {
            outcome.backends().first()?.problem.as_ref()?.status
        }
        _ => None,
    }
}

/// Returns the headers that a response has if the backend sends none.
fn added_headers(edits: &[EditTrace]) -> Vec<(&str, &str)> {
    let mut lines = Vec::new();
    for edit in edits {
        let is_named = |line: &(&str, &str)| line.0.eq_ignore_ascii_case(&edit.name);
        match edit.kind {
            EditKind::Remove | EditKind::Set => lines.retain(|line| !is_named(line)),
            EditKind::Default if lines.iter().any(is_named) => continue,
            EditKind::Add | EditKind::Default => {}
            EditKind::Skip | EditKind::Unknown => continue,
        }
        lines.extend(edit.value.as_deref().map(|value| (&*edit.name, value)));
    }
    lines
}

fn describe(outcome: &RequestOutcome) -> String {
    match (outcome, outcome.backends()) {
        (RequestOutcome::Answered(reply), _) => {
            format!("the response {} ({})", reply.status, reply.reason)
        }
        (RequestOutcome::Closed { reason }, _) => format!("a closed connection ({reason})"),
        (RequestOutcome::NotServed { reason }, _) => format!("an error ({reason})"),
        (_, [only]) if !is_invalid(only) => format!("the backend {}", backend_name(only)),
        (_, backends) => {
            let mut shares = BTreeMap::new();
            for backend in backends {
                let name = match &backend.problem {
                    Some(problem) if is_invalid(backend) => {
                        format!("an error ({})", problem.reason)
                    }
                    _ => backend_name(backend),
                };
                *shares.entry(name).or_default() += backend.percentage;
            }
            describe_shares(&shares)
        }
    }
}

fn describe_shares(shares: &BTreeMap<String, f64>) -> String {
    let shares = shares
        .iter()
        .map(|(name, share)| format!("{name} {}%", (share * 10.0).round() / 10.0));
    shares.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_can_be_named_without_kind_mesh_or_namespace() {
        for (title, names, others) in [
            (
                "HTTPRoute cart.shop",
                "cart,cart.shop,shop/cart,HTTPRoute cart.shop,HTTPRoute shop/cart",
                "shop,web/cart,GRPCRoute cart,car",
            ),
            (
                "MeshHTTPRoute default/cart.v2",
                "cart.v2,default/cart.v2,MeshHTTPRoute cart.v2",
                "cart,other/cart.v2,MeshGatewayRoute cart.v2",
            ),
        ] {
            for name in names.split(',') {
                assert!(names_resource(name, title), "{name}");
            }
            for name in others.split(',') {
                assert!(!names_resource(name, title), "{name}");
            }
        }
    }
}
