//! Why a bootstrap request is refused, and the response for each cause.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use torii_audit::note;
use torii_auth::TokenError;
use torii_runtime::BodyReadError;

use crate::proxies::authn::mark_if_revoked;
use crate::proxies::token_exchange::TokenExchangeError;

/// A failed bootstrap request. Each variant maps to a status code that `kuma-dp` understands.
pub(super) enum BootstrapRejection {
    /// The token is invalid or belongs to another proxy. The client does not retry.
    Unauthenticated(TokenError),
    /// The request is invalid. The client prints the message and does not retry.
    Invalid(String),
    /// The token does not match the Dataplane. The client does not retry.
    Forbidden(String),
    /// The Dataplane or the signing keys do not exist yet. The client retries. The response body is
    /// intentionally empty.
    NotReady,
    /// Too many requests are in flight. The client retries.
    Busy,
    /// The body is not JSON, is too large, or timed out.
    Malformed,
    /// The host is not a SAN of the zone's certificate, or the client's trusted certificate is not
    /// a CA. The client does not retry.
    BadRequest(String),
}

impl From<BodyReadError> for BootstrapRejection {
    fn from(error: BodyReadError) -> Self {
        match error {
            BodyReadError::Busy => Self::Busy,
            BodyReadError::Malformed => Self::Malformed,
        }
    }
}

impl From<TokenExchangeError> for BootstrapRejection {
    fn from(error: TokenExchangeError) -> Self {
        match error {
            TokenExchangeError::Rejected(_) => Self::Forbidden(error.to_string()),
            TokenExchangeError::Unavailable(_) => Self::Busy,
        }
    }
}

impl IntoResponse for BootstrapRejection {
    fn into_response(self) -> Response {
        match &self {
            Self::Unauthenticated(error) => {
                note::reason(&error.to_string());
            }
            Self::Forbidden(text) => note::reason(text),
            _ => {}
        }
        match self {
            // Only a missing token is a 422. An invalid token is a 403.
            Self::Unauthenticated(error @ TokenError::Missing { .. }) => {
                (StatusCode::UNPROCESSABLE_ENTITY, error.client_message()).into_response()
            }
            // The zone's clock may be behind after a boot. A 403 would make the proxy exit, where it
            // can start from disk and retry.
            Self::Unauthenticated(error @ TokenError::NotYetValid { .. }) => {
                (StatusCode::SERVICE_UNAVAILABLE, error.client_message()).into_response()
            }
            Self::Unauthenticated(error) => {
                let mut response = (StatusCode::FORBIDDEN, error.client_message()).into_response();
                mark_if_revoked(response.headers_mut(), &error);
                response
            }
            Self::Invalid(text) => (StatusCode::UNPROCESSABLE_ENTITY, text).into_response(),
            Self::Forbidden(text) => (StatusCode::FORBIDDEN, text).into_response(),
            Self::NotReady => StatusCode::NOT_FOUND.into_response(),
            Self::Busy => StatusCode::SERVICE_UNAVAILABLE.into_response(),
            Self::Malformed => StatusCode::BAD_REQUEST.into_response(),
            Self::BadRequest(text) => (StatusCode::BAD_REQUEST, text).into_response(),
        }
    }
}
