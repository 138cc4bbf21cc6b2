//! The API server: what is asked of it, and how it is followed. Decides nothing.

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
pub(crate) use ndjson::WatchDecoder;
pub(crate) use watcher::{WatchTarget, WatcherEvent, follow, list};

/// The name under which our fields stand in the objects that we write.
pub(crate) const MANAGER: &str = "torii-kube";

/// Why the API server did not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApiError {
    /// Refusal by the API server, with its status.
    #[error("{}", .0.message)]
    Refused(Box<Status>),
    /// Missing answer: the server is not reached, or the credentials for it cannot be read.
    #[error(transparent)]
    Peer(#[from] HttpClientError),
    /// Request that cannot be made, or answer that cannot be understood.
    #[error("{0}")]
    Strange(String),
}

impl ApiError {
    /// Whether the thing is not there.
    pub(crate) fn is_absent(&self) -> bool {
        matches!(self, Self::Refused(status) if status.code == 404)
    }

    /// Whether somebody else was faster.
    pub(crate) fn is_conflict(&self) -> bool {
        matches!(self, Self::Refused(status) if status.code == 409)
    }

    /// Whether the object would not be a good one, or is longer than any may be.
    pub(crate) fn is_invalid(&self) -> bool {
        matches!(self, Self::Refused(status) if matches!(status.code, 413 | 422))
    }

    /// Whether there is nobody who could know: no API server, or one that does not reach what it has stored.
    pub(crate) fn is_away(&self) -> bool {
        match self {
            Self::Peer(_) => true,
            Self::Refused(status) => status.code >= 500,
            Self::Strange(_) => false,
        }
    }

    /// Whether what was asked for is the fault, so that asking again does not help.
    pub(crate) fn is_final(&self) -> bool {
        matches!(self, Self::Refused(status) if matches!(status.code, 400 | 403 | 404 | 405 | 413 | 422))
    }
}

impl From<RequestError> for ApiError {
    fn from(error: RequestError) -> Self {
        Self::Strange(error.to_string())
    }
}

/// URL path of a kind's objects, in one namespace or in all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Collection(String);

impl Collection {
    /// Of a kind of Kubernetes itself; without a namespace in all of them.
    pub(crate) fn of<K: Resource<DynamicType = ()>>(namespace: Option<&str>) -> Self {
        Self(K::url_path(&(), namespace))
    }

    /// Of a kind of ours.
    pub(crate) fn ours(plural: &str, namespace: Option<&str>) -> Self {
        let place = namespace.map(|namespace| format!("namespaces/{namespace}/"));
        Self(format!(
            "/apis/{GROUP}/{VERSION}/{}{plural}",
            place.unwrap_or_default()
        ))
    }

    fn request(&self) -> ApiRequest {
        ApiRequest::new(self.0.clone())
    }
}

/// The API server. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct ClusterApi {
    peer: HttpsClient,
}

impl ClusterApi {
    pub(crate) fn of(peer: HttpsClient) -> Self {
        Self { peer }
    }

    /// The minor version of the cluster's Kubernetes: 36 of 1.36.
    pub(crate) async fn minor_version(&self) -> Result<u32, ApiError> {
        let request = Request::get("/version").body(Vec::new());
        let request = request.map_err(|error| ApiError::Strange(error.to_string()))?;
        let version: Value = read(&self.ask(request).await?)?;
        let minor = version["minor"].as_str().unwrap_or_default();
        // Some clouds write `36+`.
        minor
            .trim_end_matches(|c: char| !c.is_ascii_digit())
            .parse()
            .map_err(|_| ApiError::Strange(format!("the API server says no version: {version}")))
    }

    /// An object; `None` when there is none of that name.
    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        collection: &Collection,
        name: &str,
    ) -> Result<Option<T>, ApiError> {
        let request = collection.request().get(name, &GetParams::default())?;
        match self.ask(request).await {
            Err(error) if error.is_absent() => Ok(None),
            answer => read(&answer?).map(Some),
        }
    }

    /// Creates an object, or makes the fields of an existing one ours. `object` has its kind and version.
    pub(crate) async fn apply<T: DeserializeOwned>(
        &self,
        collection: &Collection,
        name: &str,
        object: &impl Serialize,
    ) -> Result<T, ApiError> {
        let params = PatchParams::apply(MANAGER).force();
        let request = collection
            .request()
            .patch(name, &params, &Patch::Apply(object))?;
        read(&self.ask(request).await?)
    }

    /// Makes the lists in an object's spec what `object` says, whatever others have put into them. `apply` only puts its
    /// items beside theirs, and what comes of that may be refused for ever.
    pub(crate) async fn reclaim(
        &self,
        collection: &Collection,
        name: &str,
        object: &impl Serialize,
    ) -> Result<(), ApiError> {
        let object =
            serde_json::to_value(object).map_err(|error| ApiError::Strange(error.to_string()))?;
        let spec = json!({ "spec": object["spec"] });
        let mut meta = self.merge(collection, name, &spec).await?["metadata"].take();
        // The fields are to be ours by `apply` alone: it takes away what it does not say any more.
        if let Some(entries) = meta["managedFields"].as_array_mut() {
            entries.retain(|entry| entry["manager"] != MANAGER || entry["operation"] == "Apply");
        }
        let fields = json!({ "metadata": {
            "resourceVersion": meta["resourceVersion"],
            "managedFields": meta["managedFields"],
        } });
        self.merge(collection, name, &fields).await.map(drop)
    }

    /// Whether there is nothing of this object's name, for who may create it and not read it.
    pub(crate) async fn could_create(
        &self,
        collection: &Collection,
        object: &impl Serialize,
    ) -> Result<bool, ApiError> {
        let body =
            serde_json::to_vec(object).map_err(|error| ApiError::Strange(error.to_string()))?;
        let params = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        match self.ask(collection.request().create(&params, body)?).await {
            Err(error) if error.is_conflict() => Ok(false),
            answer => answer.map(|_| true),
        }
    }

    async fn merge(
        &self,
        collection: &Collection,
        name: &str,
        patch: &Value,
    ) -> Result<Value, ApiError> {
        let request = collection
            .request()
            .patch(name, &ours(), &Patch::Merge(patch))?;
        read(&self.ask(request).await?)
    }

    /// Puts annotations on an object beside those that it has.
    pub(crate) async fn annotate(
        &self,
        collection: &Collection,
        name: &str,
        annotations: &BTreeMap<String, String>,
    ) -> Result<(), ApiError> {
        let patch = json!({ "metadata": { "annotations": annotations } });
        self.merge(collection, name, &patch).await.map(drop)
    }

    /// Gives an object a label, or takes it away.
    pub(crate) async fn label(
        &self,
        collection: &Collection,
        name: &str,
        label: &str,
        value: Option<&str>,
    ) -> Result<(), ApiError> {
        let patch = json!({ "metadata": { "labels": { label: value } } });
        self.merge(collection, name, &patch).await.map(drop)
    }

    /// Says what is so about an object: replaces these fields of its status.
    pub(crate) async fn report(
        &self,
        collection: &Collection,
        name: &str,
        status: &Value,
    ) -> Result<(), ApiError> {
        let patch = Patch::Merge(json!({ "status": status }));
        let request = collection
            .request()
            .patch_subresource("status", name, &ours(), &patch)?;
        self.ask(request).await.map(drop)
    }

    /// Writes an object as it is read: refused when somebody has changed it since. Without a version it is created.
    pub(crate) async fn put<T: DeserializeOwned>(
        &self,
        collection: &Collection,
        name: &str,
        object: &impl Serialize,
        exists: bool,
    ) -> Result<T, ApiError> {
        let body =
            serde_json::to_vec(object).map_err(|error| ApiError::Strange(error.to_string()))?;
        let params = PostParams {
            field_manager: Some(MANAGER.to_owned()),
            ..PostParams::default()
        };
        let request = if exists {
            collection.request().replace(name, &params, body)?
        } else {
            collection.request().create(&params, body)?
        };
        read(&self.ask(request).await?)
    }

    async fn list(&self, collection: &Collection, params: &ListParams) -> Result<Bytes, ApiError> {
        self.ask(collection.request().list(params)?).await
    }

    async fn ask(&self, request: Request<Vec<u8>>) -> Result<Bytes, ApiError> {
        good(self.peer.ask(request).await?)
    }
}

/// A change in our name.
fn ours() -> PatchParams {
    PatchParams {
        field_manager: Some(MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

fn good(answer: Response<Bytes>) -> Result<Bytes, ApiError> {
    let code = answer.status();
    if code.is_success() {
        return Ok(answer.into_body());
    }
    let status = serde_json::from_slice(answer.body()).unwrap_or_else(|_| {
        // From something in between, or an old server.
        Status::failure(&format!("the API server answered {code}"), "").with_code(code.as_u16())
    });
    Err(ApiError::Refused(Box::new(status)))
}

fn read<T: DeserializeOwned>(answer: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(answer).map_err(|error| {
        ApiError::Strange(format!(
            "the API server's answer cannot be understood: {error}"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_api_server_without_its_store_is_away_and_one_that_says_no_is_not() {
        for (code, away) in [(500, true), (503, true), (403, false), (409, false)] {
            let status = Status::failure("no", "").with_code(code);
            assert_eq!(ApiError::Refused(Box::new(status)).is_away(), away);
        }
    }
}
