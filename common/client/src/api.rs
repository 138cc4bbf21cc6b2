//! REST calls for resources, tokens, status and inspection.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use http::header::ETAG;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use torii_api_types::batch::{AppliedBatch, AppliedDocument};
use torii_api_types::status::{SecretPlacement, Status};
use torii_render::{
    ConfigDocument, ExplainRequest, Explanation, OutboundExplanation, OutboundQuery,
};
use torii_resource::Outcome;
use torii_resource::Scope;
use torii_resource::http_path::encode_segment;
use torii_resource::kind::Descriptor;

use super::rest::RestResponse;
use super::{ClientError, HttpRequest, RestClient};

/// Number of resources requested per page.
const PAGE_SIZE: usize = 1_000;

/// Result of applying a batch of resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct BatchResponse {
    /// Revision at which the batch takes effect.
    pub revision: u64,
    /// Outcome of each document, in input order.
    pub outcomes: Vec<DocumentOutcome>,
    /// Warnings that did not prevent the batch from being accepted.
    pub warnings: Vec<String>,
}

/// Outcome of one document in a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DocumentOutcome {
    /// Resource kind.
    pub kind: String,
    /// Mesh name; empty for global-scoped kinds.
    pub mesh: String,
    /// Resource name.
    pub name: String,
    /// `created`, `updated`, `unchanged` or `deleted`.
    pub outcome: String,
    /// Dry run only: the current resource, or `None` if it does not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// Dry run only: the resource as it would be stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
}

impl fmt::Display for DocumentOutcome {
    /// Formats as `MeshGateway default/edge-gateway created`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.mesh.is_empty() {
            write!(f, "{} {} {}", self.kind, self.name, self.outcome)
        } else {
            write!(
                f,
                "{} {}/{} {}",
                self.kind, self.mesh, self.name, self.outcome
            )
        }
    }
}

impl RestClient {
    /// Applies all documents in a YAML or JSON string atomically.
    ///
    /// `locate` maps a zero-based document index and a field path to a source location for error
    /// messages.
    ///
    /// # Errors
    /// Fails if a document is rejected or the control plane is unreachable.
    pub async fn apply(
        &self,
        text: String,
        locate: impl Fn(usize, &str) -> String,
    ) -> Result<BatchResponse, ClientError> {
        self.put_batch("/torii/resources", text, locate).await
    }

    /// Returns what [`apply`](Self::apply) would do, including each resource before and after,
    /// without writing anything.
    ///
    /// # Errors
    /// Fails if a document would be rejected or the control plane is unreachable.
    pub async fn apply_dry_run(
        &self,
        text: String,
        locate: impl Fn(usize, &str) -> String,
    ) -> Result<BatchResponse, ClientError> {
        self.put_batch("/torii/resources?dryRun=true", text, locate)
            .await
    }

    async fn put_batch(
        &self,
        path: &str,
        text: String,
        locate: impl Fn(usize, &str) -> String,
    ) -> Result<BatchResponse, ClientError> {
        let request = HttpRequest {
            body: Bytes::from(text),
            content_type: "application/yaml",
            ..HttpRequest::new(Method::PUT, path)
        };
        decode_batch(&self.request_with_locations(&request, locate).await?)
    }

    /// Returns the changes in `revisions`, with each resource before and after. `revisions` is a
    /// single revision (`12`) or a range that excludes its start (`12..20`).
    ///
    /// # Errors
    /// Fails if the revisions are no longer retained or the request fails.
    pub async fn changes(&self, revisions: &str) -> Result<BatchResponse, ClientError> {
        let path = format!("/torii/changes/{}", encode_segment(revisions));
        decode_batch(&self.request(&HttpRequest::new(Method::GET, path)).await?)
    }

    /// Reverts the changes in `revisions` in one new revision. With `dry_run`, only reports what
    /// would change.
    ///
    /// # Errors
    /// Fails if the revisions are no longer retained, a resource has changed again since, or the
    /// request fails.
    pub async fn undo(&self, revisions: &str, dry_run: bool) -> Result<BatchResponse, ClientError> {
        let query = if dry_run { "?dryRun=true" } else { "" };
        let path = format!("/torii/undo/{}{query}", encode_segment(revisions));
        let request = HttpRequest {
            // Changes that are already reverted are not reverted again.
            idempotent: true,
            ..HttpRequest::new(Method::POST, path)
        };
        decode_batch(&self.request(&request).await?)
    }

    /// Returns a resource as JSON.
    ///
    /// # Errors
    /// Fails if the resource does not exist or the request fails.
    pub async fn get(
        &self,
        kind: &Descriptor,
        mesh: &str,
        name: &str,
    ) -> Result<Value, ClientError> {
        let (resource, _) = self.get_with_etag(kind, mesh, name).await?;
        Ok(resource)
    }

    /// Returns a resource as JSON together with its `ETag`, which [`replace`](Self::replace) uses
    /// to detect concurrent changes.
    ///
    /// # Errors
    /// Fails if the resource does not exist or the request fails.
    pub async fn get_with_etag(
        &self,
        kind: &Descriptor,
        mesh: &str,
        name: &str,
    ) -> Result<(Value, Option<String>), ClientError> {
        let path = format!(
            "{}/{}",
            collection_path(kind, Some(mesh)),
            encode_segment(name)
        );
        let response = self
            .request(&HttpRequest::new(Method::GET, self.with_read_options(path)))
            .await?;
        let etag = response
            .headers
            .get(ETAG)
            .and_then(|etag| etag.to_str().ok());
        Ok((decode(&response)?, etag.map(str::to_owned)))
    }

    /// Replaces a resource if its `ETag` still matches `etag`.
    ///
    /// # Errors
    /// Fails if the resource has changed (412) or the new version is rejected.
    pub async fn replace(
        &self,
        kind: &Descriptor,
        mesh: &str,
        name: &str,
        resource: &Value,
        etag: Option<String>,
    ) -> Result<(), ClientError> {
        let path = format!(
            "{}/{}",
            collection_path(kind, Some(mesh)),
            encode_segment(name)
        );
        let request = HttpRequest {
            body: Bytes::from(resource.to_string()),
            if_match: etag,
            ..HttpRequest::new(Method::PUT, path)
        };
        self.request(&request).await.map(drop)
    }

    /// Lists all resources of a kind in one mesh or in all meshes, following pagination.
    ///
    /// # Errors
    /// Fails if a request fails.
    pub async fn list(
        &self,
        kind: &Descriptor,
        mesh: Option<&str>,
    ) -> Result<Vec<Value>, ClientError> {
        let path =
            self.with_read_options(format!("{}?size={PAGE_SIZE}", collection_path(kind, mesh)));
        let mut items = Vec::new();
        let mut offset: Option<String> = None;
        loop {
            let query = offset.as_deref().map(|offset| format!("&offset={offset}"));
            let request =
                HttpRequest::new(Method::GET, format!("{path}{}", query.unwrap_or_default()));
            let page: ListPage = decode(&self.request(&request).await?)?;
            items.extend(page.items);
            offset = page.next.as_deref().and_then(next_offset);
            if offset.is_none() {
                return Ok(items);
            }
        }
    }

    /// Deletes a resource and returns the revision of the deletion, if the control plane reports
    /// it.
    ///
    /// # Errors
    /// Fails if the resource does not exist or cannot be deleted.
    pub async fn delete(
        &self,
        kind: &Descriptor,
        mesh: &str,
        name: &str,
    ) -> Result<Option<u64>, ClientError> {
        let path = format!(
            "{}/{}",
            collection_path(kind, Some(mesh)),
            encode_segment(name)
        );
        let response = self
            .request(&HttpRequest::new(Method::DELETE, path))
            .await?;
        let header = response.headers.get("x-torii-revision");
        Ok(header.and_then(|value| value.to_str().ok()?.parse().ok()))
    }

    /// Issues a token. `kind` is `zone`, `dataplane` or `user` (control-plane-api §10.1).
    ///
    /// # Errors
    /// Fails if the request is rejected.
    pub async fn issue_token(&self, kind: &str, claims: &Value) -> Result<String, ClientError> {
        let request = HttpRequest {
            body: Bytes::from(claims.to_string()),
            // Safe to retry because a token that was never delivered is harmless.
            idempotent: true,
            ..HttpRequest::new(Method::POST, format!("/tokens/{kind}"))
        };
        let response = self.request(&request).await?;
        let token = String::from_utf8_lossy(&response.body).trim().to_owned();
        if token.split('.').count() == 3 {
            Ok(token)
        } else {
            Err(invalid_response(
                &response,
                "the response contains no token",
            ))
        }
    }

    /// Returns the status of the control plane and of its zones and proxies.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn status(&self) -> Result<Status, ClientError> {
        let request = HttpRequest {
            timeout: Duration::from_secs(10),
            ..HttpRequest::new(Method::GET, "/torii/status")
        };
        decode(&self.request(&request).await?)
    }

    /// Returns the zones to which the global control plane sends each Secret.
    ///
    /// # Errors
    /// Fails if the request is rejected, for example by a zone control plane.
    pub async fn secret_placements(&self) -> Result<Vec<SecretPlacement>, ClientError> {
        decode(
            &self
                .request(&HttpRequest::new(Method::GET, "/torii/secrets"))
                .await?,
        )
    }

    /// Returns the Envoy configuration generated for a proxy.
    ///
    /// # Errors
    /// Fails if the proxy is not connected or its zone is unreachable.
    pub async fn proxy_config(
        &self,
        mesh: &str,
        name: &str,
    ) -> Result<ConfigDocument, ClientError> {
        let path = format!(
            "/torii/proxies/{}/{}/config",
            encode_segment(mesh),
            encode_segment(name)
        );
        decode(&self.request(&HttpRequest::new(Method::GET, path)).await?)
    }

    /// Explains how a gateway handles a request. On the global control plane, `zone` selects among
    /// zones that run the gateway.
    ///
    /// # Errors
    /// Fails if the gateway is ambiguous or its zone is unreachable.
    pub async fn explain(
        &self,
        query: &ExplainRequest,
        zone: Option<&str>,
    ) -> Result<Explanation, ClientError> {
        let path = match zone {
            Some(zone) => format!("/torii/explain?zone={}", encode_segment(zone)),
            None => "/torii/explain".to_owned(),
        };
        self.post_query(&path, query).await
    }

    /// Explains how a sidecar handles an outbound request from its application.
    ///
    /// # Errors
    /// Fails if the proxy does not exist or its zone is unreachable.
    pub async fn explain_outbound(
        &self,
        query: &OutboundQuery,
    ) -> Result<OutboundExplanation, ClientError> {
        self.post_query("/torii/explain/client", query).await
    }

    /// Sends a read-only query as a POST request.
    async fn post_query<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &impl Serialize,
    ) -> Result<T, ClientError> {
        let body = serde_json::to_vec(query).map_err(|error| ClientError::InvalidResponse {
            address: String::new(),
            reason: error.to_string(),
        })?;
        let request = HttpRequest {
            body: Bytes::from(body),
            idempotent: true,
            ..HttpRequest::new(Method::POST, path)
        };
        decode(&self.request(&request).await?)
    }

    /// Makes a zone forget its previous global control plane and sync from the one it is now
    /// connected to.
    ///
    /// # Errors
    /// Fails if the request is rejected, for example by a global control plane.
    pub async fn accept_global(&self) -> Result<(), ClientError> {
        let request = HttpRequest {
            idempotent: true,
            ..HttpRequest::new(Method::POST, "/torii/accept-global")
        };
        self.request(&request).await.map(drop)
    }
}

#[derive(Deserialize)]
struct ListPage {
    #[serde(default)]
    items: Vec<Value>,
    #[serde(default)]
    next: Option<String>,
}

/// Extracts the `offset` parameter, still percent-encoded, from a page's `next` URL.
fn next_offset(next: &str) -> Option<String> {
    let (_, query) = next.split_once('?')?;
    query
        .split('&')
        .find_map(|pair| pair.strip_prefix("offset="))
        .filter(|offset| !offset.is_empty())
        .map(str::to_owned)
}

fn collection_path(kind: &Descriptor, mesh: Option<&str>) -> String {
    match mesh {
        Some(mesh) if kind.scope == Scope::Mesh => {
            format!("/meshes/{}/{}", encode_segment(mesh), kind.plural)
        }
        _ => format!("/{}", kind.plural),
    }
}

/// Decodes the response to a batch request.
fn decode_batch(response: &RestResponse) -> Result<BatchResponse, ClientError> {
    let applied: AppliedBatch = decode(response)?;
    Ok(BatchResponse {
        revision: applied.revision.0,
        outcomes: applied
            .documents
            .into_iter()
            .map(to_document_outcome)
            .collect(),
        warnings: applied.warnings,
    })
}

fn to_document_outcome(document: AppliedDocument) -> DocumentOutcome {
    let outcome = match document.outcome {
        Outcome::Created => "created",
        Outcome::Updated => "updated",
        Outcome::Unchanged => "unchanged",
        Outcome::Deleted => "deleted",
    };
    DocumentOutcome {
        kind: document.r#type,
        mesh: document.mesh,
        name: document.name,
        outcome: outcome.to_owned(),
        before: document.before,
        after: document.after,
    }
}

pub(super) fn decode<T: DeserializeOwned>(response: &RestResponse) -> Result<T, ClientError> {
    serde_json::from_slice(&response.body)
        .map_err(|error| invalid_response(response, &error.to_string()))
}

fn invalid_response(response: &RestResponse, reason: &str) -> ClientError {
    ClientError::InvalidResponse {
        address: response.address.clone(),
        reason: reason.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collection_path_includes_mesh_only_for_mesh_scoped_kinds() {
        let path = |name: &str, mesh| {
            let kind = torii_resource::registry::by_name(name).unwrap();
            collection_path(&kind.descriptor, mesh)
        };
        assert_eq!(
            path("MeshGateway", Some("default")),
            "/meshes/default/meshgateways"
        );
        assert_eq!(path("MeshGateway", None), "/meshgateways");
        assert_eq!(path("Zone", Some("default")), "/zones");
    }

    #[test]
    fn segment_escapes_path_characters() {
        assert_eq!(encode_segment("edge-1.ns"), "edge-1.ns");
        assert_eq!(encode_segment("a/../b?c"), "a%2F..%2Fb%3Fc");
    }

    #[test]
    fn next_offset_is_read_from_url() {
        assert_eq!(
            next_offset("https://x:5682/zones?size=2&offset=abc"),
            Some("abc".to_owned())
        );
        assert_eq!(next_offset("https://x:5682/zones?size=2"), None);
    }
}
