//! A request as handlers take it: who asks, what for, and the whole body.

use axum::body::Body;
use axum::extract::{FromRequest, Query, Request};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use http::{HeaderMap, Method, Uri};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use jiff::Timestamp;
use torii_auth::{Action, Identity, Principal};
use torii_resource::ResourceKey;
use torii_store::{AdminOperation, Outcome};

use crate::api::Api;
use crate::authn::authenticate::refusal;
use crate::authn::authz;
use crate::authn::reauth::ended;
use crate::resources::write::CommittedWrite;
use crate::server::problem::Problem;

/// An authenticated request with its body in memory.
#[derive(Debug)]
pub struct AuthenticatedRequest {
    /// The API's parts.
    pub api: Api,
    /// Proof of who the caller is.
    pub proof: Principal,
    /// The same, for rights and the audit.
    pub identity: Identity,
    /// Method.
    pub method: Method,
    /// Path and query.
    pub uri: Uri,
    /// Headers.
    pub headers: HeaderMap,
    /// The query, decoded, in the order given.
    pub query: Vec<(String, String)>,
    /// The body; at most [`Api::BODY_LIMIT`] bytes.
    pub body: Bytes,
}

impl AuthenticatedRequest {
    /// The first value of a query parameter.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        let pair = self.query.iter().find(|(key, _)| key == name);
        pair.map(|(_, value)| value.as_str())
    }

    /// Refuses the caller unless the one table of rights lets it.
    ///
    /// # Errors
    /// 403, or 401 for nobody.
    pub fn require(&self, action: Action) -> Result<(), Problem> {
        authz::check(&self.identity, action)
    }

    /// Ends an answer that lasts when the caller would not be let in any more, or this process stops.
    pub fn while_allowed<S: Stream>(&self, answer: S) -> impl Stream<Item = S::Item> + use<S> {
        let ended = Box::pin(ended(self.proof.clone(), self.api.keys.clone()));
        answer
            .take_until(ended)
            .take_until(self.api.stop.clone().cancelled_owned())
    }

    /// Waits until a second machine has what the caller has written, where the store is on one; not for callers who can write it again
    /// (`Prefer: wait=0`). Returns what the caller is to be told when none has it.
    pub(crate) async fn second_copy<'a>(
        &self,
        written: impl Iterator<Item = (&'a ResourceKey, &'a CommittedWrite)>,
    ) -> Option<String> {
        let copy = self.api.second_copy.as_ref()?;
        let preferences = self.headers.get_all("prefer").iter();
        let mut preferences = preferences.filter_map(|value| value.to_str().ok());
        if preferences.any(|value| value.split([',', ';']).any(|one| one.trim() == "wait=0")) {
            return None;
        }
        let written = written.map(|(key, one)| (key.clone(), one.modified));
        copy.made(written.collect()).await
    }

    /// Notes in the audit what the caller has done to the store itself, e.g. `StoreKey 00ff… created`. It is done: when it
    /// cannot be noted, the answer has to carry the warning that this returns.
    pub async fn note(&self, kind: &str, name: &str, outcome: Outcome) -> Option<String> {
        let deed = AdminOperation::new(self.identity.to_string(), kind, name, outcome);
        let error = self.api.store.note(deed).await.err()?;
        tracing::warn!(kind, name, by = %self.identity, %error, "not in the audit");
        Some(format!("it is done, but not in the audit: {error}"))
    }
}

impl FromRequest<Api> for AuthenticatedRequest {
    type Rejection = Response;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Self::Rejection> {
        let (mut parts, body) = request.into_parts();
        // No proof means that the request came past the door: refused, never anonymous.
        let proof = parts
            .extensions
            .remove::<Principal>()
            .ok_or_else(|| Problem::unauthenticated("Unauthenticated").into_response())?;
        let Query(query) = Query::<Vec<(String, String)>>::try_from_uri(&parts.uri)
            .map_err(|_| Problem::bad_request("the query is not valid").into_response())?;
        let body = read(body).await.map_err(IntoResponse::into_response)?;
        // It may have taken its time, and the token may have been revoked meanwhile: or its owner would have begun to make himself
        // another one before.
        proof
            .holds(&api.keys.load(), Timestamp::now())
            .map_err(|error| refusal(error).answer)?;
        Ok(Self {
            api: api.clone(),
            identity: proof.identity().clone(),
            proof,
            method: parts.method,
            uri: parts.uri,
            headers: parts.headers,
            query,
            body,
        })
    }
}

async fn read(body: Body) -> Result<Bytes, Problem> {
    match Limited::new(body, Api::BODY_LIMIT).collect().await {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(Problem::too_large(Api::BODY_LIMIT)),
        Err(_) => Err(Problem::bad_request(
            "the body could not be read to its end",
        )),
    }
}
