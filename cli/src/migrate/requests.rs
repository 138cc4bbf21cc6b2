//! Derives safe requests from the matches of MeshGatewayRoutes and MeshHTTPRoutes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use regex_syntax::hir::{Class, Hir, HirKind};
use serde::Serialize;
use serde_json::Value;
use torii_resource::http_path::encode_segment;

use super::source::KumaDocument;
use super::{items, text};

/// The methods that do not change anything on a server (RFC 9110, section 9.2.1).
pub(super) const SAFE_METHODS: [&str; 3] = ["GET", "HEAD", "OPTIONS"];
/// Fills in wildcards, and marks these requests in access logs.
const PLACEHOLDER: &str = "torii-verify";
/// Maximum length of a text that is generated from a regular expression, in bytes.
const MAX_EXAMPLE_BYTES: usize = 1024;

/// A request without a body, to be sent to both gateways.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct SafeRequest {
    /// One of [`SAFE_METHODS`].
    pub(crate) method: &'static str,
    /// Empty if any host will do.
    pub(crate) host: String,
    /// Path and query.
    pub(crate) path: String,
    pub(crate) headers: Vec<(String, String)>,
}

impl fmt::Display for SafeRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}{}", self.method, self.host, self.path)?;
        self.headers
            .iter()
            .try_for_each(|(name, value)| write!(f, " [{name}: {value}]"))
    }
}

/// Requests in the order of their importance, without duplicates.
#[derive(Debug, Default)]
pub(crate) struct RequestList {
    pub(crate) requests: Vec<SafeRequest>,
    /// What no request could be derived from, and why.
    pub(crate) not_covered: Vec<String>,
}

impl RequestList {
    pub(super) fn new(mut requests: Vec<SafeRequest>, not_covered: Vec<String>) -> Self {
        let mut seen = BTreeSet::new();
        requests.retain(|request| seen.insert(request.clone()));
        Self {
            requests,
            not_covered,
        }
    }
}

/// Returns a request for each match and hostname, and then requests at the edges of the matches.
pub(crate) fn from_routes(documents: &[KumaDocument]) -> RequestList {
    let mut listener_hosts: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for gateway in documents
        .iter()
        .filter(|document| document.kind() == "MeshGateway")
    {
        let listeners = items(&gateway.spec()["conf"]["listeners"]).iter();
        let hosts = listener_hosts.entry(&gateway.key.mesh).or_default();
        hosts.extend(listeners.map(|listener| example_host(text(&listener["hostname"]))));
    }
    let (mut requests, mut edges, mut not_covered) = (Vec::new(), Vec::new(), BTreeSet::new());
    for route in documents {
        for section in http_sections(route) {
            let mut hosts: BTreeSet<_> = items(&section["hostnames"])
                .iter()
                .map(|name| example_host(text(name)))
                .collect();
            if hosts.is_empty() {
                let listeners = listener_hosts.get(&route.key.mesh).cloned();
                hosts = listeners.unwrap_or_else(|| [String::new()].into());
            }
            for condition in items(&section["rules"])
                .iter()
                .flat_map(|rule| items(&rule["matches"]))
            {
                for host in &hosts {
                    match matching_request(condition, host) {
                        Ok(request) => {
                            edges.extend(edge_requests(&request));
                            requests.push(request);
                        }
                        Err(reason) => drop(not_covered.insert(format!("{}: {reason}", route.key))),
                    }
                }
            }
        }
    }
    requests.extend(edges);
    RequestList::new(requests, not_covered.into_iter().collect())
}

/// Returns the parts of a route that have `hostnames` and `rules` for gateways.
fn http_sections(route: &KumaDocument) -> Vec<&Value> {
    match route.kind() {
        "MeshGatewayRoute" => vec![&route.spec()["conf"]["http"]],
        "MeshHTTPRoute" => items(&route.spec()["to"])
            .iter()
            .filter(|to| to["targetRef"]["kind"] == "Mesh")
            .collect(),
        _ => Vec::new(),
    }
}

fn example_host(hostname: &str) -> String {
    match hostname {
        "*" => String::new(),
        _ => hostname.replace('*', PLACEHOLDER),
    }
}

fn matching_request(condition: &Value, host: &str) -> Result<SafeRequest, String> {
    let method = match text(&condition["method"]) {
        "" | "NONE" => "GET",
        method => SAFE_METHODS
            .into_iter()
            .find(|safe| *safe == method)
            .ok_or_else(|| format!("{method} is not a safe method"))?,
    };
    let mut path = example_value(&condition["path"])?.unwrap_or_default();
    if !path.starts_with('/') {
        path.insert(0, '/');
    }
    let parameters = ["queryParams", "queryParameters", "query_parameters"];
    let parameters = parameters.iter().flat_map(|field| items(&condition[field]));
    for (index, parameter) in parameters.enumerate() {
        let name = encode_segment(text(&parameter["name"]));
        let value = encode_segment(&example_value(parameter)?.unwrap_or_default());
        let separator = if index == 0 { '?' } else { '&' };
        path.push_str(&format!("{separator}{name}={value}"));
    }
    let mut headers = Vec::new();
    for header in items(&condition["headers"]) {
        let name = text(&header["name"]).to_owned();
        headers.extend(example_value(header)?.map(|value| (name, value)));
    }
    Ok(SafeRequest {
        method,
        host: host.to_owned(),
        path,
        headers,
    })
}

/// Returns a value that satisfies a matcher of either route kind, or `None` if it must be absent.
fn example_value(matcher: &Value) -> Result<Option<String>, String> {
    let value = text(&matcher["value"]);
    match text(matcher.get("type").unwrap_or_else(|| &matcher["match"])) {
        "Absent" | "ABSENT" => Ok(None),
        "Present" | "PRESENT" => Ok(Some(PLACEHOLDER.to_owned())),
        "RegularExpression" | "REGEX" => {
            let example = regex_syntax::parse(value).ok().as_ref().and_then(example);
            let example = example.ok_or_else(|| format!("found no text that matches {value:?}"));
            example.map(Some)
        }
        _ => Ok(Some(value.to_owned())),
    }
}

/// Returns a short text that a regular expression matches.
fn example(pattern: &Hir) -> Option<String> {
    let text = match pattern.kind() {
        HirKind::Empty | HirKind::Look(_) => String::new(),
        HirKind::Literal(literal) => String::from_utf8(literal.0.to_vec()).ok()?,
        HirKind::Class(Class::Bytes(_)) => return None,
        HirKind::Class(Class::Unicode(class)) => {
            let is_member = |c: &char| {
                class
                    .iter()
                    .any(|range| (range.start()..=range.end()).contains(c))
            };
            let mut candidates = ('a'..='z').chain('0'..='9').chain('!'..='~');
            candidates.find(is_member)?.to_string()
        }
        HirKind::Repetition(repetition) => {
            let count = usize::try_from(repetition.min).ok()?;
            example(&repetition.sub)?.repeat(count.min(MAX_EXAMPLE_BYTES + 1))
        }
        HirKind::Capture(capture) => example(&capture.sub)?,
        HirKind::Concat(parts) => parts.iter().map(example).collect::<Option<_>>()?,
        HirKind::Alternation(choices) => choices.iter().find_map(example)?,
    };
    (text.len() <= MAX_EXAMPLE_BYTES).then_some(text)
}

/// Returns requests that differ from a matching one in one respect: a path below it, a longer last
/// segment, an unrelated path, or no headers and query.
fn edge_requests(request: &SafeRequest) -> [SafeRequest; 4] {
    let end = request.path.find('?').unwrap_or(request.path.len());
    let (path, query) = request.path.split_at(end);
    let parent = path.trim_end_matches('/');
    let with_path = |path| SafeRequest {
        path,
        ..request.clone()
    };
    let plain = |path| SafeRequest {
        method: "GET",
        headers: Vec::new(),
        ..with_path(path)
    };
    [
        with_path(format!("{parent}/{PLACEHOLDER}{query}")),
        with_path(format!("{path}{PLACEHOLDER}{query}")),
        plain(format!("/{PLACEHOLDER}")),
        plain(path.to_owned()),
    ]
}
