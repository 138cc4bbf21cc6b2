//! Describes one of the requests that lose a restriction, so that a user can try it.

use torii_resource::edge::{MatchKind, Requests};
use torii_resource::http_match::{HttpMatch, ValueMatch};

use crate::overlap::{find_path, literal_start};

/// Some requests, and one of them in words.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    pub(crate) requests: Requests,
    /// Such as `GET http://shop.test/admin`. It has no values of headers or parameters, which may be secret.
    pub(crate) example: String,
}

impl Sample {
    /// Describes the request for `path` that meets `both`.
    pub(crate) fn new(requests: Requests, both: [&HttpMatch; 2], path: &str) -> Self {
        let hostname = match requests.hostname.strip_prefix('*') {
            Some("") => "example.com".to_owned(),
            Some(domain) => format!("www{domain}"),
            None => requests.hostname.clone(),
        };
        let port = &requests.port;
        let scheme = port.protocol.to_ascii_lowercase();
        let is_stream = matches!(
            requests.kind,
            MatchKind::Connections | MatchKind::ServerName
        );
        if is_stream || !scheme.starts_with("http") {
            let example = format!("a connection to {hostname}:{}", port.number);
            return Self { requests, example };
        }
        let authority = match (scheme.as_str(), port.number) {
            ("http", 80) | ("https", 443) => hostname,
            (_, number) => format!("{hostname}:{number}"),
        };
        let method = both.iter().find_map(|matcher| matcher.method);
        let method = method.map_or_else(|| "GET".to_owned(), |method| method.to_string());
        let mut conditions = Vec::new();
        for matcher in both {
            for header in &matcher.headers {
                if header.value != ValueMatch::Absent {
                    conditions.push(format!("the header {}", header.name));
                }
            }
            for parameter in &matcher.query {
                conditions.push(format!("the parameter {}", parameter.name));
            }
        }
        conditions.sort();
        conditions.dedup();
        let mut example = format!("{method} {scheme}://{authority}{path}");
        if !conditions.is_empty() {
            example = format!("{example} with {}", conditions.join(" and "));
        }
        Self { requests, example }
    }

    /// Returns the start of all their paths, or `None` if they are connections or a whole listener.
    pub(crate) fn path(&self) -> Option<String> {
        match self.requests.kind {
            MatchKind::Connections | MatchKind::ServerName | MatchKind::Listener => None,
            _ => Some(literal_start(&self.requests.matcher.path)),
        }
    }

    /// Describes any of `requests`.
    pub(crate) fn of(requests: &Requests) -> Self {
        let matcher = &requests.matcher;
        let path = find_path([&matcher.path; 2], &[], &mut 0);
        let path = path.unwrap_or_else(|| literal_start(&matcher.path));
        Self::new(requests.clone(), [matcher; 2], &path)
    }
}
