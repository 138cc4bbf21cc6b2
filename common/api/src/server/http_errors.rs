//! Plain-text errors of the HTTP layer: unknown path, wrong method and unsupported media type
//! (control-plane-api §2).

use axum::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderValue, StatusCode, header};
pub use torii_api_types::messages::PAGE_NOT_FOUND;

use crate::server::problem::Problem;

/// Why a request was rejected.
#[derive(Debug)]
pub(crate) enum RequestRejection {
    /// A JSON error response.
    Document(Problem),
    /// A plain-text error of the HTTP layer.
    Plain(StatusCode, &'static str),
}

impl From<Problem> for RequestRejection {
    fn from(problem: Problem) -> Self {
        Self::Document(problem)
    }
}

impl IntoResponse for RequestRejection {
    fn into_response(self) -> Response {
        match self {
            Self::Document(problem) => problem.into_response(),
            Self::Plain(status, text) => (status, text).into_response(),
        }
    }
}

const UNSUPPORTED_MEDIA_TYPE: RequestRejection = RequestRejection::Plain(
    StatusCode::UNSUPPORTED_MEDIA_TYPE,
    "415: Unsupported Media Type",
);
const NOT_ACCEPTABLE: RequestRejection = RequestRejection::Plain(
    StatusCode::NOT_ACCEPTABLE,
    "406: Not Acceptable\n\nAvailable representations: application/json",
);

/// Returns 404 for an unknown path.
pub(crate) fn not_found() -> Response {
    (StatusCode::NOT_FOUND, PAGE_NOT_FOUND).into_response()
}

/// Returns 405 with an `Allow` header.
pub(crate) fn method_not_allowed(allow: &str) -> Response {
    let mut response = (StatusCode::METHOD_NOT_ALLOWED, "405: Method Not Allowed").into_response();
    if let Ok(allow) = HeaderValue::from_str(allow) {
        response.headers_mut().insert(header::ALLOW, allow);
    }
    response
}

/// Returns the body's media type in lowercase, without parameters.
pub(crate) fn media_type(headers: &HeaderMap) -> Option<String> {
    let value = headers.get(header::CONTENT_TYPE)?.to_str().ok()?;
    let media = value.split(';').next().unwrap_or(value);
    Some(media.trim().to_ascii_lowercase())
}

/// Rejects a request whose `Content-Type` is not JSON.
pub(crate) fn require_json(headers: &HeaderMap) -> Result<(), RequestRejection> {
    match media_type(headers).as_deref() {
        Some("application/json") => Ok(()),
        _ => Err(UNSUPPORTED_MEDIA_TYPE),
    }
}

/// Rejects a request whose `Content-Type` is neither YAML nor JSON.
pub(crate) fn require_yaml_or_json(headers: &HeaderMap) -> Result<(), RequestRejection> {
    match media_type(headers).as_deref() {
        Some(
            "application/json" | "application/yaml" | "application/x-yaml" | "text/yaml"
            | "text/x-yaml",
        ) => Ok(()),
        _ => Err(UNSUPPORTED_MEDIA_TYPE),
    }
}

/// Rejects a request whose `Accept` header excludes JSON. A missing header accepts everything.
pub(crate) fn require_accepts_json(headers: &HeaderMap) -> Result<(), RequestRejection> {
    let mut has_accept = false;
    for value in headers.get_all(header::ACCEPT) {
        has_accept = true;
        let Ok(value) = value.to_str() else { continue };
        let accepted = value.split(',').any(|range| {
            let range = range.split(';').next().unwrap_or(range).trim();
            matches!(range, "*/*" | "application/*" | "application/json")
        });
        if accepted {
            return Ok(());
        }
    }
    if has_accept {
        Err(NOT_ACCEPTABLE)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers_with(name: header::HeaderName, value: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(name, HeaderValue::from_static(value))])
    }

    #[test]
    fn content_type_charset_is_ignored() {
        assert!(
            require_json(&headers_with(
                header::CONTENT_TYPE,
                "application/json; charset=utf-8"
            ))
            .is_ok()
        );
        assert!(require_json(&headers_with(header::CONTENT_TYPE, "application/yaml")).is_err());
        assert!(require_json(&HeaderMap::new()).is_err());
    }

    #[test]
    fn accept_ranges_that_include_json_are_allowed() {
        assert!(require_accepts_json(&HeaderMap::new()).is_ok());
        for accept in ["application/json", "text/html, */*;q=0.1", "application/*"] {
            assert!(
                require_accepts_json(&headers_with(header::ACCEPT, accept)).is_ok(),
                "{accept}"
            );
        }
        assert!(require_accepts_json(&headers_with(header::ACCEPT, "text/yaml")).is_err());
    }
}
