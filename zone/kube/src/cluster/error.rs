//! Classifies and formats the errors of API requests.

use std::error::Error;
use std::fmt;

use kube::core::Status;
use kube::runtime::watcher;

/// Error from a Kubernetes API request.
///
/// Its message is the API server's own, or the root cause of a connection failure, because it
/// appears in statuses and Events. `kube::Error` prints a debug dump of the first and omits the
/// second.
#[derive(Debug)]
pub(crate) struct ApiError(kube::Error);

impl ApiError {
    fn status(&self) -> Option<&Status> {
        match &self.0 {
            kube::Error::Api(status) => Some(status),
            _ => None,
        }
    }

    fn code(&self) -> Option<u16> {
        self.status().map(|status| status.code)
    }

    /// Returns `true` for 404 Not Found.
    pub(crate) fn is_not_found(&self) -> bool {
        self.code() == Some(404)
    }

    /// Returns `true` for 403 Forbidden.
    pub(crate) fn is_forbidden(&self) -> bool {
        self.code() == Some(403)
    }

    /// Returns `true` for 409 Conflict, which means that another writer was first.
    pub(crate) fn is_conflict(&self) -> bool {
        self.code() == Some(409)
    }

    /// Returns `true` for 410 Gone, which means that a watch must start again with a list.
    pub(super) fn is_expired(&self) -> bool {
        self.code() == Some(410)
    }

    /// Returns `true` if the object is invalid (422) or too large (413).
    pub(crate) fn is_invalid(&self) -> bool {
        matches!(self.code(), Some(413 | 422))
    }

    /// Returns `true` for 500 Internal Server Error.
    pub(crate) fn is_internal(&self) -> bool {
        self.code() == Some(500)
    }

    /// Returns `true` if an object cannot be created because its namespace is being deleted.
    pub(crate) fn is_namespace_terminating(&self) -> bool {
        let details = self.status().and_then(|status| status.details.as_ref());
        let mut causes = details.into_iter().flat_map(|details| &details.causes);
        causes.any(|cause| cause.reason == "NamespaceTerminating")
    }

    /// Returns `true` if the error is caused by the request itself, so retrying cannot help.
    pub(crate) fn is_permanent(&self) -> bool {
        matches!(self.code(), Some(400 | 403 | 404 | 405 | 413 | 422))
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status() {
            Some(status) if status.message.is_empty() => {
                write!(f, "the API server returned {}", status.code)
            }
            Some(status) => f.write_str(&status.message),
            None => {
                let mut cause: &dyn Error = &self.0;
                while let Some(source) = cause.source() {
                    cause = source;
                }
                write!(f, "request to the API server failed: {cause}")
            }
        }
    }
}

impl Error for ApiError {}

impl From<kube::Error> for ApiError {
    fn from(error: kube::Error) -> Self {
        Self(error)
    }
}

impl From<watcher::Error> for ApiError {
    fn from(error: watcher::Error) -> Self {
        Self(match error {
            watcher::Error::InitialListFailed(error)
            | watcher::Error::WatchStartFailed(error)
            | watcher::Error::WatchFailed(error) => error,
            watcher::Error::WatchError(status) => kube::Error::Api(status),
            watcher::Error::NoResourceVersion => kube::Error::Service(error.into()),
        })
    }
}
