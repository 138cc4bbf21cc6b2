//! Models Envoy's request header map, which matchers and formatters read.

use std::borrow::Cow;

use torii_api_types::explain::GatewayRequest;
use torii_ir::edge::header_alias;

/// Headers whose repeated values Envoy joins with commas. All other headers keep separate lines
/// (observed with Envoy 1.40).
const COALESCED_HEADERS: [&str; 22] = [
    "accept",
    "accept-encoding",
    "access-control-request-headers",
    "access-control-request-method",
    "authorization",
    "cache-control",
    "content-encoding",
    "content-type",
    "expect",
    "grpc-accept-encoding",
    "grpc-timeout",
    "if-match",
    "if-modified-since",
    "if-none-match",
    "origin",
    "pragma",
    "referer",
    "user-agent",
    "via",
    "x-client-trace-id",
    "x-forwarded-host",
    "x-forwarded-port",
];

/// Request headers with lowercase names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Headers {
    pub(crate) scheme: &'static str,
    pub(crate) authority: String,
    pub(crate) method: String,
    /// Normalized path, including the query string.
    pub(crate) path: String,
    fields: Vec<(String, String)>,
}

impl Headers {
    /// Creates a header map with only the pseudo-headers of `request`.
    pub(crate) fn from_request(request: &GatewayRequest, path: String) -> Self {
        Self {
            scheme: request.scheme(),
            authority: request.authority.clone(),
            method: request.method.clone(),
            path,
            fields: Vec::new(),
        }
    }

    /// Returns the values of a header in order. `host` is an alias of `:authority`.
    pub(crate) fn values<'a>(&'a self, name: &str) -> Vec<&'a str> {
        match &*to_lowercase(name) {
            ":method" => vec![&self.method],
            ":path" => vec![&self.path],
            ":scheme" => vec![self.scheme],
            ":authority" | "host" => vec![&self.authority],
            name => {
                let lines = self.fields.iter().filter(|(existing, _)| existing == name);
                lines.map(|(_, value)| value.as_str()).collect()
            }
        }
    }

    /// Adds a value. It is appended to the existing line if Envoy joins this header.
    pub(crate) fn add(&mut self, name: &str, value: &str) {
        let name = to_lowercase(name);
        let existing = self
            .fields
            .iter_mut()
            .find(|(existing, _)| *existing == name);
        match existing {
            Some((_, line)) if COALESCED_HEADERS.contains(&&*name) => {
                line.push(',');
                line.push_str(value);
            }
            _ => self.fields.push((name.into_owned(), value.to_owned())),
        }
    }

    /// Replaces all values of a header.
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        self.remove(name);
        self.add(name, value);
    }

    /// Removes all values of a header.
    pub(crate) fn remove(&mut self, name: &str) {
        let name = to_lowercase(name);
        self.fields.retain(|(existing, _)| *existing != name);
    }

    /// Removes all values of a header and of its aliases.
    pub(crate) fn remove_with_aliases(&mut self, name: &str) {
        let dashed = header_alias::canonical(name);
        self.fields
            .retain(|(existing, _)| header_alias::canonical(existing) != dashed);
    }

    /// Returns all header lines except the pseudo-headers.
    pub(crate) fn lines(&self) -> impl Iterator<Item = (&str, &str)> {
        self.fields
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

fn to_lowercase(name: &str) -> Cow<'_, str> {
    if name.bytes().any(|b| b.is_ascii_uppercase()) {
        Cow::Owned(name.to_ascii_lowercase())
    } else {
        Cow::Borrowed(name)
    }
}

#[cfg(test)]
mod tests {
    use super::{COALESCED_HEADERS, Headers};

    #[test]
    fn repeated_headers_stay_separate_unless_coalesced() {
        let mut headers = Headers::default();
        for name in ["X-A", "Accept"] {
            headers.add(name, "1");
            headers.add(name, "2");
        }
        assert_eq!(headers.values("x-a"), ["1", "2"]);
        assert_eq!(headers.values("ACCEPT"), ["1,2"]);
        headers.set("x-A", "3");
        assert_eq!(headers.values("x-a"), ["3"]);
    }

    #[test]
    fn coalesced_headers_are_sorted() {
        assert!(COALESCED_HEADERS.is_sorted());
    }
}
