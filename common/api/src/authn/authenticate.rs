//! Authenticates REST requests by the user token in `Authorization`. Requests without a valid token
//! get 401 on every path.
//!
//! No source address is trusted, not even loopback (unlike Kuma, control-plane-api §8.2).
//! Authorization happens elsewhere.

use axum::response::IntoResponse as _;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, header};
use jiff::Timestamp;
use torii_audit::note;
use torii_auth::{Principal, TokenError, TokenFamily, TokenKind, token};
use torii_resource::Mode;

use crate::api::Api;
use crate::authn::authn_layer::{Authenticator, AuthnRejection};
use crate::server::problem::Problem;

impl Authenticator for Api {
    type Principal = Principal;

    fn authenticate(&self, head: &Parts) -> Result<Principal, Box<AuthnRejection>> {
        let keys = self.keys.load();
        if keys.signing_key(&TokenFamily::User).is_err() {
            return Err(startup_rejection());
        }
        bearer_token(&head.headers)
            .ok_or(TokenError::Missing {
                kind: TokenKind::User,
            })
            .and_then(|token| match &*self.mode {
                Mode::Global => Principal::user(token, &keys, Timestamp::now()),
                Mode::Zone(zone) => Principal::user_in_zone(token, zone, &keys, Timestamp::now()),
            })
            .inspect(|principal| note::caller(principal))
            .inspect_err(|error| note::rejected_token(bearer_token(&head.headers), error))
            .map_err(token_rejection)
    }
}

/// Returns the bearer token if the request has exactly one `Authorization` header.
fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    let (Some(value), None) = (values.next(), values.next()) else {
        return None;
    };
    value.to_str().ok().and_then(token::bearer)
}

fn startup_rejection() -> Box<AuthnRejection> {
    let problem = Problem::unavailable(
        "still starting: no token signing keys are available yet. If this persists, run `torii global admin-token` on the node's host to restore admin access",
    );
    Box::new(AuthnRejection {
        label: "still starting",
        reason: problem.detail.clone(),
        response: problem.into_response(),
    })
}

/// Builds the 401 response for a missing, invalid, expired or revoked token.
pub(crate) fn token_rejection(error: TokenError) -> Box<AuthnRejection> {
    let mut response = Problem::unauthenticated(error.client_message()).into_response();
    let scheme = HeaderValue::from_static("Bearer");
    response
        .headers_mut()
        .insert(header::WWW_AUTHENTICATE, scheme);
    Box::new(AuthnRejection {
        label: error.reason(),
        reason: error.to_string(),
        response,
    })
}
