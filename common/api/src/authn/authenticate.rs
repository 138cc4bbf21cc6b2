//! Authentication for REST: a user token in `Authorization`, or nobody. Nobody gets 401, everywhere.
//!
//! Trusts no address: loopback is not an identity (control-plane-api §8.2 is not copied). Decides no rights.

use axum::response::IntoResponse as _;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, header};
use jiff::Timestamp;
use torii_auth::{Principal, TokenError, TokenFamily, TokenKind, token};

use crate::api::Api;
use crate::authn::authn_layer::{Authenticator, AuthnRejection};
use crate::server::problem::Problem;

impl Authenticator for Api {
    type Proof = Principal;

    fn prove(&self, head: &Parts) -> Result<Principal, Box<AuthnRejection>> {
        let keys = self.keys.load();
        if keys.signing_key(&TokenFamily::User).is_err() {
            return Err(starting());
        }
        given(&head.headers)
            .ok_or(TokenError::Missing {
                kind: TokenKind::User,
            })
            .and_then(|token| Principal::user(token, &keys, Timestamp::now()))
            .map_err(refusal)
    }
}

/// The token, if there is one and no more.
fn given(headers: &HeaderMap) -> Option<&str> {
    let mut given = headers.get_all(header::AUTHORIZATION).iter();
    let (Some(value), None) = (given.next(), given.next()) else {
        return None;
    };
    value.to_str().ok().and_then(token::bearer)
}

fn starting() -> Box<AuthnRejection> {
    let problem = Problem::unavailable(
        "still starting: there are no keys yet to check tokens with; if it stays so, `torii global admin-token` on the node's \
         own machine makes a way in",
    );
    Box::new(AuthnRejection {
        word: "still starting",
        reason: problem.detail.clone(),
        answer: problem.into_response(),
    })
}

/// Refuses a caller who has no good token, or has none any more, with 401.
pub(crate) fn refusal(error: TokenError) -> Box<AuthnRejection> {
    let mut answer = Problem::unauthenticated(error.told()).into_response();
    let scheme = HeaderValue::from_static("Bearer");
    answer
        .headers_mut()
        .insert(header::WWW_AUTHENTICATE, scheme);
    Box::new(AuthnRejection {
        word: error.word(),
        reason: error.to_string(),
        answer,
    })
}
