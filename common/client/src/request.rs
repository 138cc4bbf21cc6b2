//! Requests to the REST API, independent of the node that receives them.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Method};
use serde::Serialize;

use super::ClientError;

/// Deletes several resources.
pub(super) const DELETE_ALL_PATH: &str = "/torii/delete";

/// A request to the REST API.
#[derive(Clone, Debug)]
pub struct HttpRequest {
    /// HTTP method.
    pub method: Method,
    /// Path and query, starting with a slash.
    pub path: String,
    /// Additional request headers.
    pub headers: HeaderMap,
    /// Request body; may be empty.
    pub body: Bytes,
    /// Media type of the body.
    pub content_type: &'static str,
    /// Whether the request can safely be sent more than once.
    pub idempotent: bool,
    /// Timeout for the response headers, and for each part of a body that is not streamed.
    pub timeout: Duration,
    /// Maximum size of the response body, or of one line if it is streamed.
    pub max_response_bytes: usize,
    /// Whether to leave the body of a successful response unread.
    pub streaming: bool,
}

impl HttpRequest {
    /// Creates a request with no body, a 30 s timeout and a response limit of 256 MiB.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self {
            idempotent: method != Method::POST,
            method,
            path: path.into(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
            content_type: "application/json",
            timeout: Duration::from_secs(30),
            max_response_bytes: 256 << 20,
            streaming: false,
        }
    }

    /// Creates a GET request.
    pub(super) fn get(path: impl Into<String>) -> Self {
        Self::new(Method::GET, path)
    }

    /// Creates a POST request, which is never resent if it may have been applied.
    pub(super) fn post(path: impl Into<String>) -> Self {
        Self::new(Method::POST, path)
    }

    /// Creates a POST request that has no further effect when it is repeated.
    pub(super) fn idempotent_post(path: impl Into<String>) -> Self {
        Self {
            idempotent: true,
            ..Self::post(path)
        }
    }

    /// Sets a JSON body.
    pub(super) fn json(self, body: &impl Serialize) -> Result<Self, ClientError> {
        let body =
            serde_json::to_vec(body).map_err(|error| ClientError::Request(error.to_string()))?;
        Ok(Self {
            body: body.into(),
            ..self
        })
    }

    /// Sets a body of YAML or JSON documents.
    pub(super) fn yaml(self, text: String) -> Self {
        Self {
            body: text.into(),
            content_type: "application/yaml",
            ..self
        }
    }

    /// Accepts a response of any size, such as a copy of the whole store.
    pub(super) fn without_size_limit(self) -> Self {
        Self {
            max_response_bytes: usize::MAX,
            ..self
        }
    }

    /// Returns whether the server applies the request only once if it has an `Idempotency-Key`.
    pub(super) fn takes_idempotency_key(&self) -> bool {
        matches!(self.method, Method::PUT | Method::DELETE) || self.path == DELETE_ALL_PATH
    }

    /// Rejects `.` and `..` as names. URL parsing removes such segments, so deleting the Secret
    /// `..` would delete its mesh.
    pub(super) fn check_path(&self) -> Result<(), ClientError> {
        let mut segments = self
            .path
            .split('?')
            .take(1)
            .flat_map(|path| path.split('/'));
        match segments.find(|segment| matches!(*segment, "." | "..")) {
            Some(name) => Err(ClientError::Request(format!("invalid name {name:?}"))),
            None => Ok(()),
        }
    }
}
