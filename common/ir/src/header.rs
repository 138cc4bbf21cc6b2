//! Header edits, and Envoy's rules for header names and values (gateway-xds §11.2).

use serde::Serialize;
use thin_vec::ThinVec;

use crate::{format, is_default};

/// The header that identifies a client proxy to the proxies of its destination.
pub const TAGS: &str = "x-kuma-tags";
/// The entry of [`TAGS`] by which sidecars exempt a builtin gateway from the `from` items of a
/// MeshFaultInjection. Kuma's gateways do not send the header, so those items never match them.
pub const GATEWAY_TAG: &str = "&torii.io/gateway=builtin&";

/// Maximum length of a header name or value that Envoy accepts, in bytes (`HeaderValue` in Envoy's
/// base.proto).
const MAX_HEADER_BYTES: usize = 16_384;

/// The edits of a request or a response. Removals apply first. A route has six of these and most are
/// empty, so each list takes only a pointer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct HeaderEdits {
    /// Headers to set or add.
    #[serde(skip_serializing_if = "is_default")]
    pub values: ThinVec<HeaderEdit>,
    /// Names of the headers to remove, each of which passes [`validate_name`].
    #[serde(skip_serializing_if = "is_default")]
    pub remove: ThinVec<String>,
}

/// A header to set or add that Envoy accepts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HeaderEdit {
    name: String,
    value: String,
    action: HeaderAction,
}

/// How an edit treats existing values of its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HeaderAction {
    /// Replaces them.
    Set,
    /// Appends to them.
    Add,
    /// Keeps them, and has an effect only if there are none.
    AddIfAbsent,
}

impl HeaderEdit {
    /// Creates an edit. Valid format operators in `value` are kept, and any other `%` is a literal.
    ///
    /// # Errors
    /// Returns the invalid part, `name` or `value`, and the reason.
    pub fn new(
        name: &str,
        value: &str,
        action: HeaderAction,
    ) -> Result<Self, (&'static str, String)> {
        let value = format::escape_value(value);
        validate_text(&value).map_err(|reason| ("value", reason))?;
        validate_name(name).map_err(|reason| ("name", reason))?;
        Ok(Self {
            name: name.to_owned(),
            value,
            action,
        })
    }

    /// Returns the name of the header.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the value as an Envoy [format string](crate::format).
    pub fn value(&self) -> &str {
        &self.value
    }

    /// Returns how existing values are treated.
    pub fn action(&self) -> HeaderAction {
        self.action
    }
}

/// Returns whether a header name refers to the request's host.
pub fn is_host(name: &str) -> bool {
    name.eq_ignore_ascii_case("host") || name == ":authority"
}

/// Checks that Envoy allows a header with this name to be modified.
///
/// # Errors
/// Returns the reason if it does not.
pub fn validate_name(name: &str) -> Result<(), String> {
    if name.is_empty() {
        return Err("cannot be empty".to_owned());
    }
    if name.starts_with(':') {
        return Err(format!(
            "cannot modify '{name}': Envoy does not allow changes to pseudo-headers"
        ));
    }
    if is_host(name) {
        return Err("cannot modify the Host header".to_owned());
    }
    validate_text(name)
}

/// Checks that Envoy accepts a string in a header or a path.
///
/// # Errors
/// Returns the reason if it does not.
pub fn validate_text(value: &str) -> Result<(), String> {
    if value.contains(['\0', '\r', '\n']) {
        return Err("cannot contain a line break or a NUL byte".to_owned());
    }
    if value.len() > MAX_HEADER_BYTES {
        return Err(format!("must be at most {MAX_HEADER_BYTES} bytes"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{HeaderAction, HeaderEdit};

    #[test]
    fn edits_that_envoy_would_reject_name_the_invalid_part() {
        // Exceeds the length limit only after its percent signs are escaped.
        let long = "% ".repeat(6_000);
        for (name, value, part) in [
            ("Host", "x", "name"),
            (":path", "x", "name"),
            ("", "x", "name"),
            ("b\n", "x", "name"),
            ("c", "x\r", "value"),
            ("d", long.as_str(), "value"),
        ] {
            let error = HeaderEdit::new(name, value, HeaderAction::Add).unwrap_err();
            assert_eq!(error.0, part, "{name}");
        }
    }

    #[test]
    fn percent_sign_is_escaped() {
        let edit = HeaderEdit::new("a", "100%", HeaderAction::Set).unwrap();
        assert_eq!(edit.value(), "100%%");
    }
}
