//! Compares the answers that two gateways give to the same request.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};

use http::{HeaderMap, StatusCode};
use serde::Serialize;

const STATUS: &str = "status";
/// Headers that depend on the time, the request's ID or the framing of the body.
const VOLATILE_HEADERS: [&str; 9] = [
    "age",
    "connection",
    "content-length",
    "date",
    "expires",
    "keep-alive",
    "transfer-encoding",
    "x-envoy-upstream-service-time",
    "x-request-id",
];

/// The comparable parts of a response, by name: `status`, `body` and `header NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayAnswer(BTreeMap<String, String>);

impl GatewayAnswer {
    /// Summarizes a response from the gateway at `port`. It keeps neither bodies nor cookie values,
    /// which may be secret.
    pub fn new(
        status: StatusCode,
        headers: &HeaderMap,
        body: &[u8],
        port: u16,
        ignored_headers: &[String],
    ) -> Self {
        let mut hasher = DefaultHasher::new();
        hasher.write(body);
        let body = format!("{} bytes, hash {:08x}", body.len(), hasher.finish() >> 32);
        let mut parts = BTreeMap::from([
            (STATUS.to_owned(), status.as_str().to_owned()),
            ("body".to_owned(), body),
        ]);
        for name in headers.keys().map(http::HeaderName::as_str) {
            let is_ignored = |ignored: &String| ignored.eq_ignore_ascii_case(name);
            if VOLATILE_HEADERS.contains(&name) || ignored_headers.iter().any(is_ignored) {
                continue;
            }
            let values = headers.get_all(name).iter().map(|value| {
                let value = String::from_utf8_lossy(value.as_bytes());
                match name {
                    "set-cookie" => value.split('=').take(1).collect(),
                    // A redirect names the port of its listener.
                    "location" => value.replacen(&format!(":{port}/"), ":PORT/", 1),
                    _ => value.into_owned(),
                }
            });
            parts.insert(
                format!("header {name}"),
                values.collect::<Vec<_>>().join(", "),
            );
        }
        Self(parts)
    }

    /// Records that a gateway did not respond.
    pub fn failed(reason: &str) -> Self {
        Self([(STATUS.to_owned(), format!("no response: {reason}"))].into())
    }

    /// Returns the status code, or why there was no response.
    pub fn status(&self) -> &str {
        self.part(STATUS)
    }

    /// Returns whether the gateway answered.
    pub fn is_response(&self) -> bool {
        self.0.contains_key("body")
    }

    fn part(&self, name: &str) -> &str {
        self.0.get(name).map_or("absent", String::as_str)
    }
}

/// A part of the answer, with the values that each gateway gave.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct AnswerDifference {
    /// The part of the answer, such as the status or a header.
    pub part: String,
    /// The values from the old gateway.
    pub old: BTreeSet<String>,
    /// The values from the new gateway.
    pub new: BTreeSet<String>,
}

/// The result for one request.
#[derive(Debug, Default)]
pub struct AnswerComparison {
    /// The parts that differ.
    pub differences: Vec<AnswerDifference>,
    /// Parts that change from one response to the next on both gateways, and cannot be compared.
    pub varying: Vec<String>,
}

/// Compares samples from both gateways.
///
/// Weighted backends and dynamic pages vary on one gateway too. So a part differs if the old gateway
/// is consistent and the new one is not the same, or if the new one always has a value that the old
/// one never has. Statuses must be the same set. A request that neither gateway answers proves
/// nothing, and counts as a difference.
pub fn compare(old: &[GatewayAnswer], new: &[GatewayAnswer]) -> AnswerComparison {
    let difference = |part: &str| {
        let values = |answers: &[GatewayAnswer]| {
            let values = answers.iter().map(|answer| answer.part(part).to_owned());
            values.collect()
        };
        AnswerDifference {
            part: part.to_owned(),
            old: values(old),
            new: values(new),
        }
    };
    let mut comparison = AnswerComparison::default();
    let status = difference(STATUS);
    // With another status, the other parts differ as a matter of course.
    if status.old != status.new || !old.iter().any(GatewayAnswer::is_response) {
        comparison.differences.push(status);
        return comparison;
    }
    let parts = old.iter().chain(new).flat_map(|answer| answer.0.keys());
    for part in parts.collect::<BTreeSet<_>>() {
        let found = difference(part);
        let is_disjoint = found.old.is_disjoint(&found.new);
        match (found.old.len(), found.new.len()) {
            _ if found.old == found.new => {}
            (1, _) => comparison.differences.push(found),
            (_, 1) if is_disjoint => comparison.differences.push(found),
            _ => comparison.varying.push(found.part),
        }
    }
    comparison
}
