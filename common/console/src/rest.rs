//! Calls the control plane's REST router in process, with a user's token.

use std::collections::BTreeSet;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::request::Builder;
use axum::http::{Extensions, HeaderMap, Request, StatusCode};
use axum::response::Response;
use futures::StreamExt as _;
use serde::de::DeserializeOwned;
use torii_api_types::problem::ProblemDocument;
use torii_api_types::status::{PropagationStatus, ResourceStatus, Status, has_status};
use torii_api_types::tokens::WhoAmI;
use torii_resource::ResourceKey;
use torii_runtime::PeerInfo;
use tower::ServiceExt as _;

use crate::links;
use crate::page::ConsoleError;

/// A REST client for one request of a browser.
#[derive(Clone)]
pub(crate) struct LocalRestClient {
    router: Router,
    token: String,
    /// The browser's connection, which authentication marks or counts as rejected.
    peer: Option<PeerInfo>,
    /// Whether the requests refresh a page that is already open.
    pub(crate) is_refresh: bool,
}

impl LocalRestClient {
    pub(crate) fn new(router: &Router, token: &str, extensions: &Extensions) -> Self {
        Self {
            router: router.clone(),
            token: token.to_owned(),
            peer: extensions.get().cloned(),
            is_refresh: false,
        }
    }

    /// Sends a request and returns a successful response, with its body unread.
    pub(crate) async fn send(
        &self,
        request: Builder,
        body: String,
    ) -> Result<Response, ConsoleError> {
        let mut request = request.header(AUTHORIZATION, format!("Bearer {}", self.token));
        if request
            .headers_ref()
            .is_some_and(|headers| !headers.contains_key(CONTENT_TYPE))
        {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        if let Some(peer) = &self.peer {
            request = request.extension(peer.clone());
        }
        if self.is_refresh {
            request = request.extension(torii_audit::RepeatedRead);
        }
        let request = request.extension(torii_audit::Via::Console);
        let request = request
            .body(Body::from(body))
            .map_err(|error| ConsoleError::bad_request(error.to_string()))?;
        let Ok(response) = self.router.clone().oneshot(request).await;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        Err(match decode::<ProblemDocument>(response).await {
            Ok(problem) => ConsoleError {
                fields: problem.invalid_parameters,
                ..ConsoleError::new(status, problem.title, problem.detail)
            },
            Err(_) => ConsoleError::new(status, status.to_string(), ""),
        })
    }

    /// Sends a request and returns the headers and the decoded body of its response.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        request: Builder,
        body: String,
    ) -> Result<(HeaderMap, T), ConsoleError> {
        let mut response = self.send(request, body).await?;
        let headers = std::mem::take(response.headers_mut());
        Ok((headers, decode(response).await?))
    }

    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ConsoleError> {
        Ok(self.call(Request::get(path), String::new()).await?.1)
    }

    pub(crate) async fn who_am_i(&self) -> Result<WhoAmI, ConsoleError> {
        self.get("/who-am-i").await
    }

    /// Returns the latest revision that this node has.
    pub(crate) async fn revision(&self) -> Result<u64, ConsoleError> {
        let request = Request::get("/torii/access");
        let response = self.send(request, String::new()).await?;
        revision_of(response.headers()).ok_or_else(|| ConsoleError::internal("no revision"))
    }

    pub(crate) async fn status(&self) -> Result<Status, ConsoleError> {
        self.get("/torii/status").await
    }

    /// Returns the states of those `keys` that have one and that the user may read. The result can
    /// include other resources with the same names.
    pub(crate) async fn resource_statuses(
        &self,
        keys: &[ResourceKey],
    ) -> Result<Vec<ResourceStatus>, ConsoleError> {
        let mut kinds = BTreeSet::new();
        let mut meshes = BTreeSet::new();
        let mut names = BTreeSet::new();
        for key in keys {
            if has_status(key.kind.as_str()) {
                kinds.insert(key.kind.as_str());
                meshes.insert(key.mesh.as_str());
                names.insert(key.name.as_str());
            }
        }
        let mesh = match meshes.into_iter().collect::<Vec<_>>()[..] {
            [] => return Ok(Vec::new()),
            [mesh] => mesh,
            _ => "",
        };
        let kinds = kinds.into_iter().collect::<Vec<_>>().join(",");
        let names = names.into_iter().collect::<Vec<_>>().join(",");
        let query = [
            ("kind", kinds.as_str()),
            ("mesh", mesh),
            ("name", names.as_str()),
        ];
        let path = links::with_query("/torii/status/resources", &query);
        match self.get(&path).await {
            Err(error) if error.status == StatusCode::FORBIDDEN => Ok(Vec::new()),
            result => result,
        }
    }

    /// Sends a request to `/torii/propagation/{revision}` and returns its first line.
    pub(crate) async fn propagation(
        &self,
        request: Builder,
        body: String,
    ) -> Result<PropagationStatus, ConsoleError> {
        let mut lines = self
            .send(request, body)
            .await?
            .into_body()
            .into_data_stream();
        let line = lines.next().await.and_then(Result::ok);
        serde_json::from_slice(&line.unwrap_or_default()).map_err(ConsoleError::internal)
    }
}

/// Returns the revision that a response was read from, or that a write created.
pub(crate) fn revision_of(headers: &HeaderMap) -> Option<u64> {
    headers.get("x-torii-revision")?.to_str().ok()?.parse().ok()
}

async fn decode<T: DeserializeOwned>(response: Response) -> Result<T, ConsoleError> {
    let body = to_bytes(response.into_body(), usize::MAX).await;
    serde_json::from_slice(&body.map_err(ConsoleError::internal)?).map_err(ConsoleError::internal)
}
