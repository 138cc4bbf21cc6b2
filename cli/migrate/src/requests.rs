//! Derives safe requests for one listener from the matches of routes, and from the paths that other
//! policies name.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use regex_syntax::hir::{Class, Hir, HirKind};
use serde::Serialize;
use serde_json::{Value, json};
use torii_resource::hostname::covers;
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
pub struct SafeRequest {
    /// `GET`, `HEAD` or `OPTIONS`.
    pub method: &'static str,
    /// Empty if any host will do.
    pub host: String,
    /// Path and query.
    pub path: String,
    /// Header names and values.
    pub headers: Vec<(String, String)>,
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
pub struct RequestList {
    /// The requests to send.
    pub requests: Vec<SafeRequest>,
    /// What no request could be derived from, and why.
    pub not_covered: Vec<String>,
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

/// The kinds that [`from_resources`] reads.
pub const KINDS: [&str; 6] = [
    "MeshGateway",
    "MeshGatewayRoute",
    "MeshHTTPRoute",
    "MeshProxyPatch",
    "ProxyTemplate",
    "TrafficRoute",
];

/// What the two URLs say about the listener under test.
pub struct TestedListener<'a> {
    /// Whether the listener terminates TLS.
    pub is_https: bool,
    /// The ports of the two gateways.
    pub ports: [u16; 2],
    /// The host to use for the wildcards that match it.
    pub host: Option<&'a str>,
}

impl TestedListener<'_> {
    /// Returns the hostname patterns of the listeners that fit best, by mesh. A load balancer can change
    /// the port and the protocol, so neither has to match.
    fn hostnames<'a>(&self, documents: &'a [KumaDocument]) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
        let mut by_fit: BTreeMap<_, BTreeMap<_, BTreeSet<_>>> = BTreeMap::new();
        for gateway in documents
            .iter()
            .filter(|document| document.kind() == "MeshGateway")
        {
            for listener in items(&gateway.spec()["conf"]["listeners"]) {
                let protocol = text(&listener["protocol"]);
                if ["HTTP", "HTTPS"].contains(&protocol) {
                    let has_port = self.ports.iter().any(|port| listener["port"] == *port);
                    let fit = ((protocol == "HTTPS") == self.is_https, has_port);
                    let hostname = listener["hostname"]
                        .as_str()
                        .filter(|name| !name.is_empty());
                    let meshes = by_fit.entry(fit).or_default();
                    meshes
                        .entry(gateway.key.mesh.as_str())
                        .or_default()
                        .insert(hostname.unwrap_or("*"));
                }
            }
        }
        by_fit.pop_last().unwrap_or_default().1
    }

    fn example_host(&self, pattern: &str) -> String {
        match self.host.filter(|host| covers(pattern, host)) {
            Some(host) => host.to_owned(),
            None if pattern == "*" => String::new(),
            None => pattern.replace('*', PLACEHOLDER),
        }
    }
}

/// Returns a request for each match of a route and each of its hostnames that the listener serves, then
/// for the paths that other policies name, and then requests at the edges of all these.
pub fn from_resources(documents: &[KumaDocument], listener: &TestedListener<'_>) -> RequestList {
    let served = listener.hostnames(documents);
    // Without a MeshGateway, nothing is known about the listener.
    let unknown: BTreeSet<_> = served.is_empty().then_some("*").into_iter().collect();
    let hosts = |mesh: &str, hostnames: &[Value]| -> BTreeSet<String> {
        let mut wanted: Vec<_> = hostnames.iter().map(text).collect();
        wanted.extend(wanted.is_empty().then_some("*"));
        let served = served.get(mesh).unwrap_or(&unknown);
        let pairs = served
            .iter()
            .flat_map(|served_host| wanted.iter().map(move |name| (*served_host, *name)));
        let narrower = pairs.filter_map(|(served_host, name)| {
            covers(served_host, name)
                .then_some(name)
                .or_else(|| covers(name, served_host).then_some(served_host))
        });
        narrower
            .map(|pattern| listener.example_host(pattern))
            .collect()
    };
    let mut requests = Vec::new();
    let mut not_covered = BTreeSet::new();
    let mut add = |source: &KumaDocument, condition: &Value, hosts: &BTreeSet<String>| {
        for host in hosts {
            match matching_request(condition, host) {
                Ok(request) => requests.push(request),
                Err(reason) => drop(not_covered.insert(format!("{}: {reason}", source.key))),
            }
        }
    };
    let mut route_hosts: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for route in documents {
        for section in http_sections(route) {
            let hosts = hosts(&route.key.mesh, items(&section["hostnames"]));
            for condition in conditions(section) {
                add(route, condition, &hosts);
            }
            route_hosts
                .entry(&route.key.mesh)
                .or_default()
                .extend(hosts);
        }
    }
    for policy in documents {
        let conditions = named_conditions(policy);
        if !conditions.is_empty() {
            let mut hosts = hosts(&policy.key.mesh, &[]);
            hosts.extend(
                route_hosts
                    .get(policy.key.mesh.as_str())
                    .into_iter()
                    .flatten()
                    .cloned(),
            );
            for condition in &conditions {
                add(policy, condition, &hosts);
            }
        }
    }
    let edges: Vec<_> = requests.iter().flat_map(edge_requests).collect();
    requests.extend(edges);
    RequestList::new(requests, not_covered.into_iter().collect())
}

fn conditions(section: &Value) -> impl Iterator<Item = &Value> {
    items(&section["rules"])
        .iter()
        .flat_map(|rule| items(&rule["matches"]))
}

/// Returns a match, in the form of a MeshHTTPRoute, for what a patch or a route for sidecars names.
fn named_conditions(policy: &KumaDocument) -> Vec<Value> {
    let spec = policy.spec();
    let exact = |path: &str| json!({"path": {"value": path}});
    match policy.kind() {
        "MeshHTTPRoute" => {
            let to = items(&spec["to"])
                .iter()
                .filter(|to| to["targetRef"]["kind"] != "Mesh");
            to.flat_map(conditions).cloned().collect()
        }
        "TrafficRoute" => {
            let paths = items(&spec["conf"]["http"])
                .iter()
                .map(|rule| &rule["match"]["path"]);
            let conditions = paths.filter_map(|path| match path.get("regex") {
                Some(regex) => Some(json!({"path": {"type": "RegularExpression", "value": regex}})),
                None => path
                    .get("exact")
                    .or_else(|| path.get("prefix"))
                    .map(text)
                    .map(exact),
            });
            conditions.collect()
        }
        "MeshProxyPatch" | "ProxyTemplate" => paths_in_patch(spec).into_iter().map(exact).collect(),
        _ => Vec::new(),
    }
}

/// Returns the words that look like paths. A patch can hold any Envoy message, and Lua code.
fn paths_in_patch(value: &Value) -> BTreeSet<&str> {
    match value {
        Value::String(text) => {
            // Leaves out PEM blocks, in which a line of a key can start with a slash.
            let parts = text.split("-----").step_by(4);
            let words = parts.flat_map(|part| {
                part.split(|c: char| !c.is_ascii_alphanumeric() && !"/-_.~".contains(c))
            });
            let paths = words.filter(|word| word.starts_with('/') && !word.starts_with("//"));
            paths.map(|path| path.trim_end_matches('.')).collect()
        }
        Value::Object(fields) => {
            // The other fields of a JSON Patch operation point into the Envoy message.
            let is_operation = fields.contains_key("op");
            let fields = fields
                .iter()
                .filter(|(name, _)| !is_operation || *name == "value");
            fields
                .flat_map(|(_, value)| paths_in_patch(value))
                .collect()
        }
        _ => items(value).iter().flat_map(paths_in_patch).collect(),
    }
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
            let example = regex_syntax::parse(value)
                .ok()
                .as_ref()
                .and_then(example)
                .ok_or_else(|| format!("found no text that matches {value:?}"));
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
