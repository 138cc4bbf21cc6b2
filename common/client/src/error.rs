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
    /// The connection was lost during a non-idempotent request.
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
    /// The request could not be built.
    #[error("failed to send the request: {0}")]
    Request(String),
}

impl ClientError {
    /// Returns whether the change may have been applied despite the error.
    pub fn may_have_applied(&self) -> bool {
        match self {
            Self::Rejected(problem) => problem.status == 504,
            Self::OutcomeUnknown { .. } => true,
            _ => false,
        }
    }
}
