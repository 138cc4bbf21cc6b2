//! Kubernetes API client: requests and watches.

mod connect;
mod ndjson;
mod watcher;

use std::collections::BTreeMap;

use bytes::Bytes;
use http::{Request, Response};
use kube::Resource;
use kube::core::params::{GetParams, ListParams, Patch, PatchParams, PostParams};
use kube::core::request::{Error as RequestError, Request as ApiRequest};
use kube::core::response::Status;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::crds::{GROUP, VERSION};
use crate::http::{HttpClientError, HttpsClient};

pub(crate) use connect::{ConnectError, connect};
pub(crate) use watcher::{WatchTarget, WatcherEvent, list, watch_objects};

/// Field manager name for all writes.
pub(crate) const FIELD_MANAGER: &str = "torii-kube";

/// Error from a Kubernetes API request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApiError {
    /// The API server returned an error status.
    #[error("{}", .0.message)]
    Status(Box<Status>),
    /// The API server is unreachable, or the client credentials cannot be read.
    #[error(transparent)]
    Transport(#[from] HttpClientError),
    /// The request cannot be built or the response cannot be decoded.
    #[error("{0}")]
    Codec(String),
}

impl ApiError {
    /// Returns `true` for 404 Not Found.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, Self::Status(status) if status.code == 404)
    }

    /// Returns `true` for 409 Conflict, which means that another writer was first.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, Self::Status(status) if status.code == 409)
    }

    /// Returns `true` if the object is invalid (422) or too large (413).
    pub(crate) fn is_invalid(&self) -> bool {
        matches!(self, Self::Status(status) if matches!(status.code, 413 | 422))
    }

    /// Returns `true` if the API server is unreachable or returns 5xx, as it does when it cannot
    /// reach etcd.
    pub(crate) fn is_unavailable(&self) -> bool {
        match self {
            Self::Transport(_) => true,
            Self::Status(status) => status.code >= 500,
            Self::Codec(_) => false,
        }
    }

    /// Returns `true` if the error is caused by the request itself, so retrying cannot help.
    pub(crate) fn is_permanent(&self) -> bool {
        matches!(self, Self::Status(status) if matches!(status.code, 400 | 403 | 404 | 405 | 413 | 422))
    }
}

impl From<RequestError> for ApiError {
    fn from(error: RequestError) -> Self {
        Self::Codec(error.to_string())
    }
}

/// URL path of a kind's objects, in one namespace or in all namespaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Collection(String);

impl Collection {
    /// Returns the collection of a built-in kind. `None` selects all namespaces.
    pub(crate) fn builtin<K: Resource<DynamicType = ()>>(namespace: Option<&str>) -> Self {
        Self(K::url_path(&(), namespace))
    }

    /// Returns the collection of a `kuma.io` custom resource. `None` selects all namespaces.
    pub(crate) fn custom(plural: &str, namespace: Option<&str>) -> Self {
        let prefix = namespace.map(|namespace| format!("namespaces/{namespace}/"));
        Self(format!(
            "/apis/{GROUP}/{VERSION}/{}{plural}",
            prefix.unwrap_or_default()
        ))
    }

    fn request(&self) -> ApiRequest {
        ApiRequest::new(self.0.clone())
    }
}

/// Client for the Kubernetes API server. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ClusterApi {
    http: HttpsClient,
}

impl ClusterApi {
    pub(crate) fn new(http: HttpsClient) -> Self {
        Self { http }
    }

    /// Returns the cluster's Kubernetes minor version, e.g. 36 for 1.36.
    pub(crate) async fn minor_version(&self) -> Result<u32, ApiError> {
        let request = Request::get("/version").body(Vec::new());
        let request = request.map_err(|error| ApiError::Codec(error.to_string()))?;
        let version: Value = decode(&self.send(request).await?)?;
        let minor = version["minor"].as_str().unwrap_or_default();
        // Some cloud providers report `36+`.
        minor
            .trim_end_matches(|c: char| !c.is_ascii_digit())
            .parse()
            .map_err(|_| {
                ApiError::Codec(format!(
                    "invalid version response from the API server: {version}"
                ))
            })
    }

    /// Gets an object, or `None` if it does not exist.
    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        collection: &Collection,
        name: &str,
    ) -> Result<Option<T>, ApiError> {
        let request = collection.request().get(name, &GetParams::default())?;
        match self.send(request).await {
            Err(error) if error.is_not_found() => Ok(None),
            response => decode(&response?).map(Some),
        }
    }

    /// Server-side applies `object`, forcing ownership of conflicting fields. `object` must include
    /// `kind` and `apiVersion`.
    pub(crate) async fn apply<T: DeserializeOwned>(
        &self,
        collection: &Collection,
        name: &str,
        object: &impl Serialize,
    ) -> Result<T, ApiError> {
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let request = collection
            .request()
            .patch(name, &params, &Patch::Apply(object))?;
        decode(&self.send(request).await?)
    }

    /// Replaces the lists in an object's spec with those in `object`, dropping items that other
    /// field managers added.
    ///
    /// `apply` only merges list items, and the API server may reject the merged result on every
    /// attempt.
    pub(crate) async fn overwrite_spec(
        &self,
        collection: &Collection,
        name: &str,
        object: &impl Serialize,
    ) -> Result<(), ApiError> {
        let object =
            serde_json::to_value(object).map_err(|error| ApiError::Codec(error.to_string()))?;
        let spec = json!({ "spec": object["spec"] });
        let mut meta = self.merge_patch(collection, name, &spec).await?["metadata"].take();
        // Remove the managed fields entry of the merge patch. A later `apply` can only prune fields
        // that it alone owns.
        if let Some(entries) = meta["managedFields"].as_array_mut() {
            entries
                .retain(|entry| entry["manager"] != FIELD_MANAGER || entry["operation"] == "Apply");
        }
        let fields = json!({ "metadata": {
            "resourceVersion": meta["resourceVersion"],
            "managedFields": meta["managedFields"],
        } });
        self.merge_patch(collection, name, &fields).await.map(drop)
    }

    /// Returns `true` if no object with this name exists. Uses a dry-run create, so it needs no
    /// `get` permission.
    pub(crate) async fn is_name_available(
        &self,
        collection: &Collection,
        object: &impl Serialize,
    ) -> Result<bool, ApiError> {
        let body =
            serde_json::to_vec(object).map_err(|error| ApiError::Codec(error.to_string()))?;
        let params = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        match self.send(collection.request().create(&params, body)?).await {
            Err(error) if error.is_conflict() => Ok(false),
            response => response.map(|_| true),
        }
    }

    async fn merge_patch(
        &self,
        collection: &Collection,
        name: &str,
        patch: &Value,
    ) -> Result<Value, ApiError> {
        let request = collection
            .request()
            .patch(name, &patch_params(), &Patch::Merge(patch))?;
        decode(&self.send(request).await?)
    }

    /// Adds annotations to an object and keeps the existing ones.
    pub(crate) async fn annotate(
        &self,
        collection: &Collection,
        name: &str,
        annotations: &BTreeMap<String, String>,
    ) -> Result<(), ApiError> {
        let patch = json!({ "metadata": { "annotations": annotations } });
        self.merge_patch(collection, name, &patch).await.map(drop)
    }

    /// Sets a label on an object, or removes it if `value` is `None`.
    pub(crate) async fn set_label(
        &self,
        collection: &Collection,
        name: &str,
        label: &str,
        value: Option<&str>,
    ) -> Result<(), ApiError> {
        let patch = json!({ "metadata": { "labels": { label: value } } });
        self.merge_patch(collection, name, &patch).await.map(drop)
    }

    /// Merges the fields of `status` into an object's status subresource.
    pub(crate) async fn patch_status(
        &self,
        collection: &Collection,
        name: &str,
        status: &Value,
    ) -> Result<(), ApiError> {
        let patch = Patch::Merge(json!({ "status": status }));
        let request =
            collection
                .request()
                .patch_subresource("status", name, &patch_params(), &patch)?;
        self.send(request).await.map(drop)
    }

    /// Replaces the object if `exists` is set, and creates it otherwise. Fails with a conflict if
    /// its `resourceVersion` is stale.
    pub(crate) async fn put<T: DeserializeOwned>(
        &self,
        collection: &Collection,
        name: &str,
        object: &impl Serialize,
        exists: bool,
    ) -> Result<T, ApiError> {
        let body =
            serde_json::to_vec(object).map_err(|error| ApiError::Codec(error.to_string()))?;
        let params = PostParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PostParams::default()
        };
        let request = if exists {
            collection.request().replace(name, &params, body)?
        } else {
            collection.request().create(&params, body)?
        };
        decode(&self.send(request).await?)
    }

    async fn list(&self, collection: &Collection, params: &ListParams) -> Result<Bytes, ApiError> {
        self.send(collection.request().list(params)?).await
    }

    async fn send(&self, request: Request<Vec<u8>>) -> Result<Bytes, ApiError> {
        check_status(self.http.send(request).await?)
    }
}

/// Returns patch parameters with this controller's field manager.
fn patch_params() -> PatchParams {
    PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

fn check_status(response: Response<Bytes>) -> Result<Bytes, ApiError> {
    let code = response.status();
    if code.is_success() {
        return Ok(response.into_body());
    }
    let status = serde_json::from_slice(response.body()).unwrap_or_else(|_| {
        // The body is not a `Status`, so it came from an intermediate proxy or an old server.
        Status::failure(&format!("the API server returned {code}"), "").with_code(code.as_u16())
    });
    Err(ApiError::Status(Box::new(status)))
}

fn decode<T: DeserializeOwned>(response: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(response)
        .map_err(|error| ApiError::Codec(format!("failed to decode API server response: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_errors_are_unavailable_and_client_errors_are_not() {
        for (code, unavailable) in [(500, true), (503, true), (403, false), (409, false)] {
            let status = Status::failure("no", "").with_code(code);
            assert_eq!(
                ApiError::Status(Box::new(status)).is_unavailable(),
                unavailable
            );
        }
    }
}
