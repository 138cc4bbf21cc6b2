//! Errors of the REST client.

use super::ProblemDetails;

/// A failed request to the control plane.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The control plane responded with status 400 or above.
    #[error("{0}")]
    Rejected(Box<ProblemDetails>),
    /// No node was reachable, so nothing changed.
    #[error("failed to reach the control plane: {}; check that it is running and that the context is correct (torii context show)", .0.join("; "))]
    Unreachable(Vec<String>),
    /// The connection was lost during a write, and no later attempt showed its outcome.
    #[error(
        "connection to {address} was lost before a response ({reason}); the change may have been applied, so check before retrying"
    )]
    OutcomeUnknown {
        /// Node that received the request.
        address: String,
        /// Connection error, such as a timeout.
        reason: String,
    },
    /// The response is not one that Torii or Kuma would send.
    #[error(
        "invalid response from {address}: {reason}; check that this is a control plane's REST API (port 5682)"
    )]
    InvalidResponse {
        /// Node that sent the response.
        address: String,
        /// Why the response is invalid.
        reason: String,
    },
    /// The CA certificate is invalid.
    #[error("invalid CA certificate: {0}; expected PEM, as written by the control plane")]
    Ca(String),
    /// The proxy URL is invalid. The message omits it, because it can contain a password.
    #[error(
        "invalid HTTPS_PROXY: expected http://[USER:PASSWORD@]HOST:PORT; correct it, or add the control plane's host to NO_PROXY"
    )]
    Proxy,
    /// The request could not be built.
    #[error("failed to send the request: {0}")]
    Request(String),
}

impl ClientError {
    /// Returns the HTTP status if the control plane rejected the request.
    pub fn status(&self) -> Option<u16> {
        match self {
            Self::Rejected(problem) => Some(problem.status),
            _ => None,
        }
    }

    /// Returns the error on one line and without advice about CLI flags, for logs and conditions.
    pub fn summary(&self) -> String {
        match self {
            Self::Rejected(problem) => problem.summary(),
            Self::Unreachable(reasons) => {
                format!("failed to reach the control plane: {}", reasons.join("; "))
            }
            _ => self.to_string(),
        }
    }

    /// Returns whether the change may have been applied despite the error.
    pub fn may_have_applied(&self) -> bool {
        match self {
            Self::Rejected(problem) => problem.status == 504,
            Self::OutcomeUnknown { .. } => true,
            _ => false,
        }
    }
}
