//! REST calls for resources, status and inspection.

mod explain;

use std::fmt;
use std::time::Duration;

use http::Method;
use http::header::{HeaderValue, IF_MATCH, IF_NONE_MATCH};
use serde::Serialize;
use serde_json::Value;
use torii_api_types::batch::{AppliedBatch, AppliedDocument};
use torii_api_types::inspect::ServiceInsight;
use torii_api_types::resources::{ResourceList, WriteResponse};
use torii_api_types::status::{SecretPlacement, Status};
use torii_resource::Outcome;
use torii_resource::http_path::encode_segment;
use torii_resource::kind::Descriptor;
use torii_resource::labels::{LabelSelector, OwnerName};
use torii_resource::{ResourceKey, Scope};

use super::rest::RestResponse;
use super::{ClientError, HttpRequest, RestClient};

/// Number of resources requested per page.
const PAGE_SIZE: usize = 1_000;

/// How to apply a batch of resources.
#[derive(Clone, Debug, Default)]
pub struct ApplyOptions {
    /// Returns each resource before and after, and writes nothing.
    pub dry_run: bool,
    /// Keeps a dry run from asking the zones which problems the change adds.
    pub skip_zones: bool,
    /// Owner of the resources.
    pub owner: Option<OwnerName>,
    /// Deletes the owner's other resources.
    pub prune: bool,
    /// Takes over resources of other owners.
    pub take_over: bool,
    /// The host of `torii run` whose files these are. Only what has changed in them is written.
    pub host: Option<String>,
    /// With `host`, also writes what has not changed.
    pub overwrite: bool,
}

impl ApplyOptions {
    /// Returns `path` with these options and the flags in `more` as its query.
    pub(super) fn path(&self, path: &str, more: &[(&str, bool)]) -> String {
        let flags = [
            ("dryRun", self.dry_run),
            ("skipZones", self.skip_zones),
            ("prune", self.prune),
            ("takeOver", self.take_over),
            ("overwrite", self.overwrite),
        ];
        let flags = flags.iter().chain(more).filter(|(_, is_set)| *is_set);
        let owner = self
            .owner
            .iter()
            .map(|owner| format!("owner={}", owner.as_str()));
        let query: Vec<_> = owner
            .chain(self.host.iter().map(|host| format!("host={host}")))
            .chain(flags.map(|(name, _)| format!("{name}=true")))
            .collect();
        let separator = if query.is_empty() { "" } else { "?" };
        format!("{path}{separator}{}", query.join("&"))
    }
}

/// Result of applying a batch of resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct BatchResponse {
    /// Revision at which the batch takes effect.
    pub revision: u64,
    /// Outcome of each document, in input order, followed by that of each pruned resource.
    pub outcomes: Vec<DocumentOutcome>,
    /// Warnings that did not prevent the batch from being accepted.
    pub warnings: Vec<String>,
    /// The resources that differ from a host's unchanged documents.
    #[serde(skip)]
    pub differing: Vec<ResourceKey>,
}

/// Outcome of one document in a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DocumentOutcome {
    /// Resource kind.
    pub kind: String,
    /// Mesh name; empty for global-scoped kinds.
    pub mesh: String,
    /// Resource name.
    pub name: String,
    /// Serialized as `created`, `updated`, `unchanged` or `deleted`.
    #[serde(serialize_with = "serialize_outcome")]
    pub outcome: Outcome,
    /// Dry run only: the current resource, or `None` if it does not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// Dry run only: the resource as it would be stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
}

fn serialize_outcome<S: serde::Serializer>(outcome: &Outcome, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(outcome.as_str())
}

impl fmt::Display for DocumentOutcome {
    /// Formats as `MeshGateway default/edge-gateway created`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.mesh.is_empty() {
            write!(f, "{} {} {}", self.kind, self.name, self.outcome.as_str())
        } else {
            write!(
                f,
                "{} {}/{} {}",
                self.kind,
                self.mesh,
                self.name,
                self.outcome.as_str()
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
        self.apply_with(text, &ApplyOptions::default(), locate)
            .await
    }

    /// Like [`apply`](Self::apply), with options.
    ///
    /// # Errors
    /// Fails if a document is rejected or the control plane is unreachable.
    pub async fn apply_with(
        &self,
        text: String,
        options: &ApplyOptions,
        locate: impl Fn(usize, &str) -> String,
    ) -> Result<BatchResponse, ClientError> {
        let request =
            HttpRequest::new(Method::PUT, options.path("/torii/resources", &[])).yaml(text);
        decode_batch(&self.request_with_locations(&request, locate).await?)
    }

    /// Applies Kubernetes objects atomically.
    ///
    /// # Errors
    /// Fails if an object is rejected or the control plane is unreachable.
    pub async fn apply_objects(&self, items: &[Value]) -> Result<AppliedBatch, ClientError> {
        let list = ObjectList {
            api_version: "v1",
            kind: "List",
            items,
        };
        let request = HttpRequest::new(Method::PUT, "/torii/resources");
        self.call(request.json(&list)?).await
    }

    /// Returns the changes in `revisions`, with each resource before and after. `revisions` is a
    /// single revision (`12`) or a range that excludes its start (`12..20`).
    ///
    /// # Errors
    /// Fails if the revisions are no longer retained or the request fails.
    pub async fn changes(&self, revisions: &str) -> Result<BatchResponse, ClientError> {
        let path = format!("/torii/changes/{}", encode_segment(revisions));
        decode_batch(&self.request(&HttpRequest::get(path)).await?)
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
        // Changes that are already reverted are not reverted again.
        let request = HttpRequest::idempotent_post(path);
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
            .request(&HttpRequest::get(self.with_read_options(path)))
            .await?;
        Ok((
            response.decode()?,
            response.header("etag").map(str::to_owned),
        ))
    }

    /// Replaces a resource if its `ETag` still matches `etag`. Returns the revision, if the control
    /// plane reports one, and any warnings.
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
    ) -> Result<(Option<u64>, Vec<String>), ClientError> {
        let path = format!(
            "{}/{}",
            collection_path(kind, Some(mesh)),
            encode_segment(name)
        );
        let mut request = HttpRequest::new(Method::PUT, path).json(resource)?;
        if let Some(etag) = etag {
            let etag = HeaderValue::try_from(etag)
                .map_err(|error| ClientError::Request(error.to_string()))?;
            request.headers.insert(IF_MATCH, etag);
        }
        let response = self.request(&request).await?;
        let warnings = response.decode().map(|body: WriteResponse| body.warnings);
        Ok((response.revision().ok(), warnings.unwrap_or_default()))
    }

    /// Creates a resource of a kind that has no mesh.
    ///
    /// # Errors
    /// Fails with 412 if it exists.
    pub async fn create(
        &self,
        kind: &Descriptor,
        name: &str,
        resource: &Value,
    ) -> Result<(), ClientError> {
        let path = format!("{}/{}", collection_path(kind, None), encode_segment(name));
        let mut request = HttpRequest::new(Method::PUT, path).json(resource)?;
        request
            .headers
            .insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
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
        self.list_matching(kind, mesh, None).await
    }

    /// Like [`list`](Self::list), for the resources that match a selector, if one is given.
    ///
    /// # Errors
    /// Fails if a request fails.
    pub async fn list_matching(
        &self,
        kind: &Descriptor,
        mesh: Option<&str>,
        selector: Option<&LabelSelector>,
    ) -> Result<Vec<Value>, ClientError> {
        let (mut items, _) = self.list_pages(kind, mesh, selector).await?;
        // A Kuma control plane ignores the parameter, and the caller may delete what it gets.
        if let Some(selector) = selector {
            items.retain(|item| selector.matches(|key| item["labels"][key].as_str()));
        }
        Ok(items)
    }

    /// Lists all resources of a kind, and returns a revision from which to watch for changes.
    ///
    /// # Errors
    /// Fails if a request fails.
    pub async fn list_with_revision(
        &self,
        kind: &Descriptor,
    ) -> Result<(Vec<Value>, u64), ClientError> {
        // The first page's revision makes a watch replay the changes made while paging.
        let (items, first_page) = self.list_pages(kind, None, None).await?;
        Ok((items, first_page.revision()?))
    }

    /// Returns one resource of a kind, and their number in all meshes. The result may be stale.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_first(&self, kind: &Descriptor) -> Result<ResourceList<Value>, ClientError> {
        let path = format!("/{}?size=1&consistency=stale", kind.plural);
        self.call(HttpRequest::get(path)).await
    }

    /// Returns the items of all pages, and the response with the first page.
    async fn list_pages(
        &self,
        kind: &Descriptor,
        mesh: Option<&str>,
        selector: Option<&LabelSelector>,
    ) -> Result<(Vec<Value>, RestResponse), ClientError> {
        let mut path = format!("{}?size={PAGE_SIZE}", collection_path(kind, mesh));
        if let Some(selector) = selector {
            path.push_str("&labelSelector=");
            path.push_str(&encode_segment(&selector.to_string()));
        }
        let path = self.with_read_options(path);
        let first_page = self.request(&HttpRequest::get(&path)).await?;
        let page: ResourceList<Value> = first_page.decode()?;
        let mut items = page.items;
        let mut next = page.next;
        while let Some(offset) = next.as_deref().and_then(next_offset) {
            let request = HttpRequest::get(format!("{path}&offset={offset}"));
            let page: ResourceList<Value> = self.call(request).await?;
            items.extend(page.items);
            next = page.next;
        }
        Ok((items, first_page))
    }

    /// Deletes a resource and returns the revision of the deletion, if the control plane reports
    /// it, and any warnings.
    ///
    /// # Errors
    /// Fails if the resource does not exist or cannot be deleted.
    pub async fn delete(
        &self,
        kind: &Descriptor,
        mesh: &str,
        name: &str,
    ) -> Result<(Option<u64>, Vec<String>), ClientError> {
        let path = format!(
            "{}/{}",
            collection_path(kind, Some(mesh)),
            encode_segment(name)
        );
        let response = self
            .request(&HttpRequest::new(Method::DELETE, path))
            .await?;
        let warnings = response.decode().map(|body: WriteResponse| body.warnings);
        Ok((response.revision().ok(), warnings.unwrap_or_default()))
    }

    /// Returns the status of the control plane and of its zones and proxies.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn status(&self) -> Result<Status, ClientError> {
        let request = HttpRequest {
            timeout: Duration::from_secs(10),
            ..HttpRequest::get("/torii/status")
        };
        self.call(request).await
    }

    /// Lists the services of one mesh or of all meshes, with the health of their proxies.
    ///
    /// # Errors
    /// Fails if the mesh does not exist or the request fails.
    pub async fn services(&self, mesh: Option<&str>) -> Result<Vec<ServiceInsight>, ClientError> {
        let mesh = mesh.map(|mesh| format!("/meshes/{}", encode_segment(mesh)));
        let path = format!("{}/service-insights", mesh.unwrap_or_default());
        let request = HttpRequest::get(self.with_read_options(path));
        Ok(self.call::<ResourceList<_>>(request).await?.items)
    }

    /// Returns the zones to which the global control plane sends each Secret.
    ///
    /// # Errors
    /// Fails if the request is rejected, for example by a zone control plane.
    pub async fn secret_placements(&self) -> Result<Vec<SecretPlacement>, ClientError> {
        self.call(HttpRequest::get("/torii/secrets")).await
    }

    /// Makes a zone forget its previous global control plane and sync from the one it is now
    /// connected to.
    ///
    /// # Errors
    /// Fails if the request is rejected, for example by a global control plane.
    pub async fn accept_global(&self) -> Result<(), ClientError> {
        let request = HttpRequest::idempotent_post("/torii/accept-global");
        self.request(&request).await.map(drop)
    }
}

/// A Kubernetes `List`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ObjectList<'a> {
    api_version: &'static str,
    kind: &'static str,
    items: &'a [Value],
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
pub(super) fn decode_batch(response: &RestResponse) -> Result<BatchResponse, ClientError> {
    response.decode::<AppliedBatch>().map(BatchResponse::from)
}

impl From<AppliedBatch> for BatchResponse {
    fn from(applied: AppliedBatch) -> Self {
        let documents = applied.documents.into_iter();
        Self {
            revision: applied.revision.0,
            outcomes: documents.map(to_document_outcome).collect(),
            warnings: applied.warnings,
            differing: applied.differing,
        }
    }
}

fn to_document_outcome(document: AppliedDocument) -> DocumentOutcome {
    DocumentOutcome {
        kind: document.r#type,
        mesh: document.mesh,
        name: document.name,
        outcome: document.outcome,
        before: document.before,
        after: document.after,
    }
}

#[cfg(test)]
mod tests;
