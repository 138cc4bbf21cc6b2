//! Axum extractor for an authenticated request with a buffered body.

use axum::body::Body;
use axum::extract::{FromRequest, Query, Request};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use http::{HeaderMap, Method, Uri};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use jiff::Timestamp;
use torii_api_types::rollout::EMERGENCY_HEADER;
use torii_auth::{Action, Identity, Permissions, Principal};
use torii_resource::ResourceKey;
use torii_resource::edge::{Confirmations, OnUnprotected};
use torii_store::{AdminOperation, Outcome};

use crate::api::Api;
use crate::authn::authenticate::token_rejection;
use crate::authn::reauth::wait_until_invalid;
use crate::server::problem::Problem;

const MAX_EMERGENCY_BYTES: usize = 200;

/// An authenticated request whose body has been read into memory.
#[derive(Debug)]
pub struct AuthenticatedRequest {
    /// Shared API state.
    pub api: Api,
    /// The authenticated caller.
    pub principal: Principal,
    /// The caller's identity, for authorization and the audit log.
    pub identity: Identity,
    /// HTTP method.
    pub method: Method,
    /// Path and query.
    pub uri: Uri,
    /// Request headers.
    pub headers: HeaderMap,
    /// Decoded query parameters, in request order.
    pub query: Vec<(String, String)>,
    /// Request body of at most [`Api::BODY_LIMIT`] bytes.
    pub body: Bytes,
}

impl AuthenticatedRequest {
    /// Returns the first value of a query parameter.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let pair = self.query.iter().find(|(key, _)| key == name);
        pair.map(|(_, value)| value.as_str())
    }

    /// Checks that the caller is authorized for `action`.
    ///
    /// # Errors
    /// Returns 403 if permission is denied, or 401 if the caller is anonymous.
    pub fn require(&self, action: Action) -> Result<(), Problem> {
        Ok(self.permissions().check(action)?)
    }

    /// Returns what the caller may do now.
    pub fn permissions(&self) -> Permissions {
        self.api.permissions(&self.identity)
    }

    /// Terminates a long-lived response when the caller's token expires or is revoked, on shutdown,
    /// or in place of the first item after the caller has lost a permission.
    pub fn while_authorized<S: Stream>(&self, stream: S) -> impl Stream<Item = S::Item> + use<S> {
        let api = self.api.clone();
        let identity = self.identity.clone();
        let initial = self.permissions();
        let stream = stream
            .take_while(move |_| std::future::ready(api.permissions(&identity).includes(&initial)));
        self.while_authenticated(stream)
    }

    /// Like [`Self::while_authorized`], for a stream that follows the caller's permissions itself.
    pub(crate) fn while_authenticated<S: Stream>(
        &self,
        stream: S,
    ) -> impl Stream<Item = S::Item> + use<S> {
        let ended = Box::pin(wait_until_invalid(
            self.principal.clone(),
            self.api.keys.clone(),
        ));
        stream
            .take_until(ended)
            .take_until(self.api.stop.clone().cancelled_owned())
    }

    /// Records a completed admin operation in the audit log, such as `StoreKey 00ff… created`. If
    /// recording fails, returns a warning that the response must include, because the operation has
    /// already taken effect.
    pub async fn audit(&self, kind: &str, name: &str, outcome: Outcome) -> Option<String> {
        torii_audit::note::change(&ResourceKey::new(kind, "", name), outcome);
        let operation = AdminOperation::new(self.identity.to_string(), kind, name, outcome);
        let error = self.api.store.record_audit(operation).await.err()?;
        tracing::warn!(kind, name, by = %self.identity, %error, "failed to write audit record");
        Some(format!(
            "the operation succeeded, but was not recorded in the audit log: {error}"
        ))
    }
}

impl FromRequest<Api> for AuthenticatedRequest {
    type Rejection = Response;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Self::Rejection> {
        let (mut parts, body) = request.into_parts();
        // A missing principal means that the request bypassed the authentication layer. Reject it;
        // never treat it as anonymous.
        let principal = parts
            .extensions
            .remove::<Principal>()
            .ok_or_else(|| Problem::unauthenticated("Unauthenticated").into_response())?;
        let Query(query) = Query::<Vec<(String, String)>>::try_from_uri(&parts.uri)
            .map_err(|_| Problem::bad_request("invalid query string").into_response())?;
        let body = read_body(body).await.map_err(IntoResponse::into_response)?;
        // Re-authenticate after reading the body. Otherwise a client could start a token request,
        // stall the body until its own token is revoked, and still receive a new token.
        principal
            .revalidate(&api.keys.load(), Timestamp::now())
            .map_err(|error| token_rejection(error).response)?;
        let emergency = emergency(&parts.headers).map_err(IntoResponse::into_response)?;
        let unprotected = on_unprotected(&parts.headers).map_err(IntoResponse::into_response)?;
        let confirmations = confirmations(&parts.headers).map_err(IntoResponse::into_response)?;
        let is_noted = emergency.is_some()
            || unprotected != OnUnprotected::Refuse
            || !confirmations.is_empty();
        let principal = principal
            .with_emergency(emergency)
            .with_unprotected(unprotected)
            .with_confirmations(confirmations);
        if is_noted {
            torii_audit::note::caller(&principal);
        }
        Ok(Self {
            api: api.clone(),
            identity: principal.identity().clone(),
            principal,
            method: parts.method,
            uri: parts.uri,
            headers: parts.headers,
            query,
            body,
        })
    }
}

/// Reads the reason why a write skips a required rollout.
fn emergency(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    let Some(value) = headers.get(EMERGENCY_HEADER) else {
        return Ok(None);
    };
    let reason = str::from_utf8(value.as_bytes()).unwrap_or_default().trim();
    if !(1..=MAX_EMERGENCY_BYTES).contains(&reason.len()) || reason.contains(char::is_control) {
        return Err(Problem::bad_request(format!(
            "invalid header Torii-Emergency: the reason must be one line of 1 to {MAX_EMERGENCY_BYTES} bytes"
        )));
    }
    Ok(Some(reason))
}

pub(crate) fn on_unprotected(headers: &HeaderMap) -> Result<OnUnprotected, Problem> {
    let Some(value) = headers.get(OnUnprotected::HEADER) else {
        return Ok(OnUnprotected::Refuse);
    };
    let mut known = OnUnprotected::ALL.into_iter();
    known
        .find(|choice| value == choice.as_str())
        .ok_or_else(|| {
            Problem::bad_request(
                "invalid header Torii-Unprotected: must be refuse, close, review or warn",
            )
        })
}

fn confirmations(headers: &HeaderMap) -> Result<Confirmations, Problem> {
    let Some(value) = headers.get(Confirmations::HEADER) else {
        return Ok(Confirmations::default());
    };
    let parsed = value.to_str().unwrap_or_default().parse();
    parsed.map_err(|cause| Problem::bad_request(format!("invalid header Torii-Confirm: {cause}")))
}

async fn read_body(body: Body) -> Result<Bytes, Problem> {
    match Limited::new(body, Api::BODY_LIMIT).collect().await {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(Problem::too_large(Api::BODY_LIMIT)),
        Err(_) => Err(Problem::bad_request("failed to read the request body")),
    }
}
