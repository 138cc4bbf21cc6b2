//! The calls of the REST API that the CLI makes.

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
use torii_resource::http_path::segment;
use torii_resource::kind::Descriptor;

use super::rest::RestResponse;
use super::{ClientError, HttpRequest, RestClient};

/// Page size of a list, in resources.
const PAGE: usize = 1_000;

/// Outcome of a batch of resources, as commands print it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct BatchResponse {
    /// Revision at which the batch is in effect.
    pub revision: u64,
    /// Outcomes of the documents, in their order.
    pub outcomes: Vec<DocumentOutcome>,
    /// Warnings for the writer, of a batch that was accepted all the same.
    pub warnings: Vec<String>,
}

/// Outcome of one document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DocumentOutcome {
    /// Kind.
    pub kind: String,
    /// Mesh; empty for a kind of global scope.
    pub mesh: String,
    /// Name.
    pub name: String,
    /// `created`, `updated`, `unchanged` or `deleted`.
    pub outcome: String,
    /// Of a dry run only: the resource as it is; absent when there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// Of a dry run only: the resource as it would be.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
}

impl fmt::Display for DocumentOutcome {
    /// `MeshGateway default/edge-gateway created`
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
    /// Writes all documents of a YAML or JSON text, or none. `place` says in errors where a field of a document stands;
    /// documents have numbers from 0.
    ///
    /// # Errors
    /// When a document is refused or the control plane cannot be reached.
    pub async fn apply(
        &self,
        text: String,
        place: impl Fn(usize, &str) -> String,
    ) -> Result<BatchResponse, ClientError> {
        self.put("/torii/resources", text, place).await
    }

    /// Says what [`apply`](Self::apply) would do, with each resource before and after; does nothing.
    ///
    /// # Errors
    /// When a document would be refused or the control plane cannot be reached.
    pub async fn foresee(
        &self,
        text: String,
        place: impl Fn(usize, &str) -> String,
    ) -> Result<BatchResponse, ClientError> {
        self.put("/torii/resources?dryRun=true", text, place).await
    }

    async fn put(
        &self,
        path: &str,
        text: String,
        place: impl Fn(usize, &str) -> String,
    ) -> Result<BatchResponse, ClientError> {
        let call = HttpRequest {
            body: Bytes::from(text),
            content_type: "application/yaml",
            ..HttpRequest::new(Method::PUT, path)
        };
        applied(&self.call_with(&call, place).await?)
    }

    /// Returns the changes of these revisions, e.g. `12`, or `12..20` for what came after 12, up to 20; each resource before
    /// and after.
    ///
    /// # Errors
    /// When they are not kept, or cannot be asked for.
    pub async fn changes(&self, revisions: &str) -> Result<BatchResponse, ClientError> {
        let path = format!("/torii/changes/{}", segment(revisions));
        applied(&self.call(&HttpRequest::new(Method::GET, path)).await?)
    }

    /// Puts back what these revisions changed, as one new revision; `dry`: says what that would do, and does nothing.
    ///
    /// # Errors
    /// When they are not kept, what they changed was changed again since, or it cannot be asked for.
    pub async fn undo(&self, revisions: &str, dry: bool) -> Result<BatchResponse, ClientError> {
        let query = if dry { "?dryRun=true" } else { "" };
        let path = format!("/torii/undo/{}{query}", segment(revisions));
        let call = HttpRequest {
            // What is undone already is not undone again.
            idempotent: true,
            ..HttpRequest::new(Method::POST, path)
        };
        applied(&self.call(&call).await?)
    }

    /// A resource as JSON.
    ///
    /// # Errors
    /// When there is none of that name, or it cannot be asked for.
    pub async fn get(
        &self,
        kind: &Descriptor,
        mesh: &str,
        name: &str,
    ) -> Result<Value, ClientError> {
        let (resource, _) = self.get_tagged(kind, mesh, name).await?;
        Ok(resource)
    }

    /// A resource as JSON, with the entity tag by which [`replace`](Self::replace) knows whether it has changed.
    ///
    /// # Errors
    /// When there is none of that name, or it cannot be asked for.
    pub async fn get_tagged(
        &self,
        kind: &Descriptor,
        mesh: &str,
        name: &str,
    ) -> Result<(Value, Option<String>), ClientError> {
        let path = format!("{}/{}", collection(kind, Some(mesh)), segment(name));
        let answer = self
            .call(&HttpRequest::new(Method::GET, self.reading(path)))
            .await?;
        let tag = answer.headers.get(ETAG).and_then(|tag| tag.to_str().ok());
        Ok((decode(&answer)?, tag.map(str::to_owned)))
    }

    /// Replaces a resource that nobody has changed since it had this tag.
    ///
    /// # Errors
    /// When somebody has (412), or the new one is refused.
    pub async fn replace(
        &self,
        kind: &Descriptor,
        mesh: &str,
        name: &str,
        resource: &Value,
        tag: Option<String>,
    ) -> Result<(), ClientError> {
        let path = format!("{}/{}", collection(kind, Some(mesh)), segment(name));
        let call = HttpRequest {
            body: Bytes::from(resource.to_string()),
            if_match: tag,
            ..HttpRequest::new(Method::PUT, path)
        };
        self.call(&call).await.map(drop)
    }

    /// All resources of a kind, in one mesh or in all, page by page.
    ///
    /// # Errors
    /// When they cannot be asked for.
    pub async fn list(
        &self,
        kind: &Descriptor,
        mesh: Option<&str>,
    ) -> Result<Vec<Value>, ClientError> {
        let path = self.reading(format!("{}?size={PAGE}", collection(kind, mesh)));
        let mut items = Vec::new();
        let mut offset: Option<String> = None;
        loop {
            let query = offset.as_deref().map(|offset| format!("&offset={offset}"));
            let call =
                HttpRequest::new(Method::GET, format!("{path}{}", query.unwrap_or_default()));
            let page: ListPage = decode(&self.call(&call).await?)?;
            items.extend(page.items);
            offset = page.next.as_deref().and_then(offset_of);
            if offset.is_none() {
                return Ok(items);
            }
        }
    }

    /// Deletes a resource. Returns the revision at which it is gone, when the control plane says it.
    ///
    /// # Errors
    /// When there is none of that name, or it may not be deleted.
    pub async fn delete(
        &self,
        kind: &Descriptor,
        mesh: &str,
        name: &str,
    ) -> Result<Option<u64>, ClientError> {
        let path = format!("{}/{}", collection(kind, Some(mesh)), segment(name));
        let answer = self.call(&HttpRequest::new(Method::DELETE, path)).await?;
        let header = answer.headers.get("x-torii-revision");
        Ok(header.and_then(|value| value.to_str().ok()?.parse().ok()))
    }

    /// Issues a token; `kind` is `zone`, `dataplane` or `user` (control-plane-api §10.1).
    ///
    /// # Errors
    /// When it is refused.
    pub async fn token(&self, kind: &str, claims: &Value) -> Result<String, ClientError> {
        let call = HttpRequest {
            body: Bytes::from(claims.to_string()),
            // A token that nobody received does no harm.
            idempotent: true,
            ..HttpRequest::new(Method::POST, format!("/tokens/{kind}"))
        };
        let answer = self.call(&call).await?;
        let token = String::from_utf8_lossy(&answer.body).trim().to_owned();
        if token.split('.').count() == 3 {
            Ok(token)
        } else {
            Err(strange(&answer, "no token in it"))
        }
    }

    /// Returns the status of the control plane and of everything that it knows of.
    ///
    /// # Errors
    /// When it cannot be asked.
    pub async fn status(&self) -> Result<Status, ClientError> {
        let call = HttpRequest {
            timeout: Duration::from_secs(10),
            ..HttpRequest::new(Method::GET, "/torii/status")
        };
        decode(&self.call(&call).await?)
    }

    /// Secrets that zones have, as the global sends them.
    ///
    /// # Errors
    /// When it is refused, e.g. because this is no global.
    pub async fn holdings(&self) -> Result<Vec<SecretPlacement>, ClientError> {
        decode(
            &self
                .call(&HttpRequest::new(Method::GET, "/torii/secrets"))
                .await?,
        )
    }

    /// Returns the configuration that a proxy's Envoy is to have.
    ///
    /// # Errors
    /// When it is not connected, or its zone cannot be asked.
    pub async fn proxy_config(
        &self,
        mesh: &str,
        name: &str,
    ) -> Result<ConfigDocument, ClientError> {
        let path = format!("/torii/proxies/{}/{}/config", segment(mesh), segment(name));
        decode(&self.call(&HttpRequest::new(Method::GET, path)).await?)
    }

    /// Explains what a gateway does with a request. `zone` says whose, where the global is asked and several have it.
    ///
    /// # Errors
    /// When it is not clear which gateway is meant, or its zone cannot be asked.
    pub async fn explain(
        &self,
        question: &ExplainRequest,
        zone: Option<&str>,
    ) -> Result<Explanation, ClientError> {
        let path = match zone {
            Some(zone) => format!("/torii/explain?zone={}", segment(zone)),
            None => "/torii/explain".to_owned(),
        };
        self.ask(&path, question).await
    }

    /// Explains what becomes of a request that an application beside a proxy of a zone makes.
    ///
    /// # Errors
    /// When there is no such proxy, or the zone cannot be asked.
    pub async fn explain_client(
        &self,
        question: &OutboundQuery,
    ) -> Result<OutboundExplanation, ClientError> {
        self.ask("/torii/explain/client", question).await
    }

    /// The answer to a question that changes nothing.
    async fn ask<T: DeserializeOwned>(
        &self,
        path: &str,
        question: &impl Serialize,
    ) -> Result<T, ClientError> {
        let body = serde_json::to_vec(question).map_err(|error| ClientError::Strange {
            address: String::new(),
            reason: error.to_string(),
        })?;
        let call = HttpRequest {
            body: Bytes::from(body),
            idempotent: true,
            ..HttpRequest::new(Method::POST, path)
        };
        decode(&self.call(&call).await?)
    }

    /// Tells a zone to forget which global it has followed, and to follow the one that it is connected to.
    ///
    /// # Errors
    /// When it is refused, e.g. because this is no zone.
    pub async fn accept_global(&self) -> Result<(), ClientError> {
        let call = HttpRequest {
            idempotent: true,
            ..HttpRequest::new(Method::POST, "/torii/accept-global")
        };
        self.call(&call).await.map(drop)
    }
}

#[derive(Deserialize)]
struct ListPage {
    #[serde(default)]
    items: Vec<Value>,
    #[serde(default)]
    next: Option<String>,
}

/// The offset in a page's `next`, which is a URL; encoded as it stands there.
fn offset_of(next: &str) -> Option<String> {
    let (_, query) = next.split_once('?')?;
    query
        .split('&')
        .find_map(|pair| pair.strip_prefix("offset="))
        .filter(|offset| !offset.is_empty())
        .map(str::to_owned)
}

fn collection(kind: &Descriptor, mesh: Option<&str>) -> String {
    match mesh {
        Some(mesh) if kind.scope == Scope::Mesh => {
            format!("/meshes/{}/{}", segment(mesh), kind.plural)
        }
        _ => format!("/{}", kind.plural),
    }
}

/// Reads the outcome of a batch from an answer.
fn applied(answer: &RestResponse) -> Result<BatchResponse, ClientError> {
    let applied: AppliedBatch = decode(answer)?;
    Ok(BatchResponse {
        revision: applied.revision.0,
        outcomes: applied.documents.into_iter().map(outcome).collect(),
        warnings: applied.warnings,
    })
}

fn outcome(document: AppliedDocument) -> DocumentOutcome {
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

pub(super) fn decode<T: DeserializeOwned>(answer: &RestResponse) -> Result<T, ClientError> {
    serde_json::from_slice(&answer.body).map_err(|error| strange(answer, &error.to_string()))
}

fn strange(answer: &RestResponse, reason: &str) -> ClientError {
    ClientError::Strange {
        address: answer.address.clone(),
        reason: reason.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_have_the_mesh_only_for_kinds_in_a_mesh() {
        let path = |name: &str, mesh| {
            let kind = torii_resource::registry::by_name(name).unwrap();
            collection(&kind.descriptor, mesh)
        };
        assert_eq!(
            path("MeshGateway", Some("default")),
            "/meshes/default/meshgateways"
        );
        assert_eq!(path("MeshGateway", None), "/meshgateways");
        assert_eq!(path("Zone", Some("default")), "/zones");
    }

    #[test]
    fn a_name_cannot_leave_its_segment() {
        assert_eq!(segment("edge-1.ns"), "edge-1.ns");
        assert_eq!(segment("a/../b?c"), "a%2F..%2Fb%3Fc");
    }

    #[test]
    fn the_next_page_is_where_its_url_says() {
        assert_eq!(
            offset_of("https://x:5682/zones?size=2&offset=abc"),
            Some("abc".to_owned())
        );
        assert_eq!(offset_of("https://x:5682/zones?size=2"), None);
    }
}
