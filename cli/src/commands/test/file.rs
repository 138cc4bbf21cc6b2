//! The format of a file with route tests.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU16;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_saphyr::Spanned;
use torii_api_types::explain::{GatewayRequest, GatewaySelector, UrlError, host_and_port};
use torii_api_types::plan::SampledRoute;
use torii_resource::gateway_api::NamespacedName;

use crate::error::Failure;

/// A request, and what a gateway must do with it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::commands) struct RouteTest {
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    /// A MeshGateway, or a Gateway as `NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mesh: Option<String>,
    pub(super) request: TestRequest,
    pub(super) expect: Expectation,
}

impl RouteTest {
    /// Returns the name, or else the method and URL.
    pub(super) fn title(&self) -> String {
        self.name.clone().unwrap_or_else(|| {
            let method = self.request.method.as_deref().unwrap_or("GET");
            format!("{method} {}", self.request.url.text)
        })
    }

    pub(super) fn selector(&self) -> GatewaySelector {
        let resource_name = |name: &String| {
            NamespacedName::parse(name).map_or_else(|| name.clone(), |name| name.resource_name())
        };
        GatewaySelector {
            mesh: self.mesh.clone(),
            gateway: self.gateway.as_ref().map(resource_name),
            proxy: None,
        }
    }

    /// Converts a sample to a test. Returns `None` if its host and path do not form a URL.
    pub(in crate::commands) fn from_sample(sample: SampledRoute) -> Option<Self> {
        let request = sample.request;
        let scheme = request.scheme();
        let host = host_and_port(&request.authority).0;
        let port = request.port?;
        let url = format!("{scheme}://{host}:{port}{}", request.target);
        Some(Self {
            name: None,
            gateway: Some(sample.gateway),
            mesh: Some(sample.mesh),
            request: TestRequest {
                url: url.try_into().ok()?,
                method: Some(request.method).filter(|method| method != "GET"),
                headers: request.headers.into_iter().collect(),
                sni: None,
                port: None,
                client_ip: None,
            },
            expect: Expectation {
                route: Some(sample.route),
                backend: sample.backend,
                status: sample.status,
                ..Expectation::default()
            },
        })
    }
}

/// A request, with the options of `torii explain`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct TestRequest {
    url: Url,
    #[serde(skip_serializing_if = "Option::is_none")]
    method: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sni: Option<String>,
    /// The port of the listener, if a load balancer maps that of the URL to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<NonZeroU16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_ip: Option<IpAddr>,
}

impl TestRequest {
    pub(super) fn to_request(&self) -> GatewayRequest {
        let mut request = self.url.request.clone();
        request.port = self.port.map(NonZeroU16::get).or(request.port);
        request.client_ip = self.client_ip;
        let method = self.method.as_deref().unwrap_or("GET");
        let headers = self.headers.clone();
        crate::commands::explain::complete(request, method, headers, self.sni.as_deref())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct Url {
    text: String,
    request: GatewayRequest,
}

impl TryFrom<String> for Url {
    type Error = UrlError;

    fn try_from(text: String) -> Result<Self, UrlError> {
        let request = GatewayRequest::get(&text)?;
        Ok(Self { text, request })
    }
}

impl From<Url> for String {
    fn from(url: Url) -> Self {
        url.text
    }
}

/// Header values by name. `None` expects that the header is absent.
pub(super) type ExpectedHeaders = BTreeMap<String, Option<String>>;

/// What must happen to a request. `docs/guides/operations/route-tests.md` describes the fields.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Expectation {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) route: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rule: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) backend: Option<String>,
    /// Percentages by backend.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) backends: BTreeMap<String, f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) status: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) redirect: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) host: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) path: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) request_headers: ExpectedHeaders,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) response_headers: ExpectedHeaders,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) denied_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) closed: Option<bool>,
}

/// Returns the tests in `text`, each with its line.
///
/// # Errors
/// Names the file, the line and the field of the first invalid value.
pub(super) fn parse(text: &str, file: &str) -> Result<Vec<(u64, RouteTest)>, Failure> {
    // A snippet could show a credential.
    let options = || serde_saphyr::options! { with_snippet: false };
    let invalid = |line: Option<u64>, field: &str, reason: &str| {
        let line = line.map_or_else(String::new, |line| format!(", line {line}"));
        Failure::Other(format!("invalid test file {file}{line}: {field}: {reason}"))
    };
    let entries: Result<Vec<Spanned<IgnoredAny>>, _> =
        serde_saphyr::from_str_with_options(text, options());
    let lines: Vec<_> = entries
        .iter()
        .flatten()
        .map(|entry| entry.referenced.line())
        .collect();

    let mut track = serde_path_to_error::Track::new();
    let parsed = serde_saphyr::with_deserializer_from_str_with_options(text, options(), |yaml| {
        Vec::<RouteTest>::deserialize(serde_path_to_error::Deserializer::new(yaml, &mut track))
    });
    let tests = parsed.map_err(|error| {
        let path = track.path();
        let line_of_test = || match path.iter().next()? {
            serde_path_to_error::Segment::Seq { index } => lines.get(*index).copied(),
            _ => None,
        };
        let line = error
            .location()
            .map(|location| location.line())
            .or_else(line_of_test);
        if matches!(error, serde_saphyr::Error::MultipleDocuments { .. }) {
            let reason =
                "the file has several documents; remove each `---`, and pass resources with -f";
            return invalid(line, "expected a list of tests", reason);
        }
        let reason = error.to_string();
        let reason = reason
            .rsplit_once(" at line ")
            .map_or(&*reason, |parts| parts.0);
        match path.iter().next() {
            Some(_) => invalid(line, &format!("tests{path}"), reason),
            None => invalid(line, "expected a list of tests", reason),
        }
    })?;
    let empty = |test: &RouteTest| test.expect == Expectation::default();
    if let Some(index) = tests.iter().position(empty) {
        let reason = "is empty, so the test cannot fail; add a field such as route or status";
        let field = format!("tests[{index}].expect");
        return Err(invalid(lines.get(index).copied(), &field, reason));
    }
    Ok(lines.into_iter().zip(tests).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "- request: {url: 'http://a/'}\n  expect: {status: 404}\n";

    #[test]
    fn invalid_value_is_reported_with_field_and_line() {
        for (second, expected) in [
            (
                "- request: {url: 'http://a/'}\n  expect:\n    stauts: 404",
                "line 5: tests[1].expect.stauts: unknown field",
            ),
            (
                "- request: {url: 'http://a/'}\n  expect:\n    status: ok",
                "line 5: tests[1].expect.status: ",
            ),
            (
                "- request: {url: a.example.com}\n  expect: {status: 404}",
                "line 3: tests[1].request.url: invalid URL",
            ),
            (
                "- request: {url: 'http://a/'}\n  expect: {}",
                "line 3: tests[1].expect: is empty",
            ),
            (
                "- {request: {url: 'http://a/'}}",
                "line 3: tests[1]: missing field `expect`",
            ),
        ] {
            let error = parse(&format!("{VALID}{second}\n"), "t.yaml").unwrap_err();
            let error = error.to_string();
            assert!(error.contains(&format!("t.yaml, {expected}")), "{error}");
        }
        let error = parse("type: Mesh\n", "t.yaml").unwrap_err().to_string();
        assert!(error.contains("line 1: expected a list"), "{error}");
        let error = parse(&[VALID; 2].join("---\n"), "t.yaml").unwrap_err();
        assert!(error.to_string().contains("several documents"), "{error}");
    }

    #[test]
    fn tests_have_their_lines() {
        let tests = parse(&format!("# Two\n{VALID}{VALID}"), "t.yaml").unwrap();
        assert_eq!(Vec::from_iter(tests.iter().map(|test| test.0)), [2, 4]);
    }
}
