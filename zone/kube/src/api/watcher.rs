//! Watches a collection: lists it, then streams changes until the consumer stops.

use std::time::Duration;

use http_body_util::BodyExt as _;
use kube::core::params::{ListParams, WatchParams};
use kube::core::response::Status;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::time::Instant;
use torii_runtime::Backoff;

use super::ndjson::WatchDecoder;
use super::{ApiError, ClusterApi, Collection, check_status, decode};

/// Objects per list page. An object can be 10 KB, mostly unused fields, so paging bounds the memory
/// that a list needs.
const PAGE_SIZE: u32 = 100;
/// Server-side watch timeout in seconds. The watch then resumes from the last resource version.
const WATCH_TIMEOUT_SECS: u32 = 290;
/// A watch that ends sooner than this is restarted with backoff.
const MIN_WATCH_DURATION: Duration = Duration::from_secs(1);
/// Retry interval for a kind that the cluster does not have. Its CRD may be installed later.
const MISSING_CRD_RETRY_INTERVAL: Duration = Duration::from_secs(15);

/// A collection to watch, with optional selectors.
#[derive(Clone, Debug)]
pub(crate) struct WatchTarget {
    /// Collection to list and watch.
    pub(crate) collection: Collection,
    /// Label selector, e.g. `app=x`. Empty matches everything.
    pub(crate) labels: String,
    /// Field selector, e.g. `type=x`. Empty matches everything.
    pub(crate) fields: String,
}

impl WatchTarget {
    pub(crate) fn all(collection: Collection) -> Self {
        Self {
            collection,
            labels: String::new(),
            fields: String::new(),
        }
    }
}

/// Event from a list or a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WatcherEvent<K> {
    /// A complete list, which replaces all previously seen objects.
    Listed(Vec<K>),
    /// An object was added or modified.
    Applied(K),
    /// An object was deleted. Contains its last state.
    Deleted(K),
}

#[derive(Deserialize)]
struct Page<K> {
    metadata: PageMeta,
    #[serde(default = "Vec::new")]
    items: Vec<K>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PageMeta {
    resource_version: String,
    r#continue: String,
}

/// Reason why a watch request ended.
enum WatchEnd {
    /// The watch ended normally and can resume from the last resource version.
    Completed,
    /// The resource version expired (410 Gone), so the collection must be listed again.
    Expired,
}

/// Lists and watches `target`, retrying on errors, until `on_event` returns `false`.
pub(crate) async fn watch_objects<K, F, T>(api: ClusterApi, target: WatchTarget, mut on_event: T)
where
    K: DeserializeOwned + Send,
    F: Future<Output = bool> + Send,
    T: FnMut(WatcherEvent<K>) -> F + Send,
{
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    let mut version: Option<String> = None;
    loop {
        let started = Instant::now();
        let outcome = match &mut version {
            None => match list(&api, &target).await {
                Ok((objects, list_version)) => {
                    version = Some(list_version);
                    if !on_event(WatcherEvent::Listed(objects)).await {
                        return;
                    }
                    continue;
                }
                Err(error) => Err(error),
            },
            Some(version) => match watch(&api, &target, version, &mut on_event).await {
                Ok(None) => return,
                Ok(Some(outcome)) => Ok(outcome),
                Err(error) => Err(error),
            },
        };
        match outcome {
            Ok(outcome) => {
                if matches!(outcome, WatchEnd::Expired) {
                    version = None;
                }
                if started.elapsed() < MIN_WATCH_DURATION {
                    backoff.wait().await;
                } else {
                    backoff.reset();
                }
            }
            // The CRD may be installed later.
            Err(error) if error.is_not_found() => {
                version = None;
                tokio::time::sleep(MISSING_CRD_RETRY_INTERVAL).await;
            }
            Err(error) => {
                if backoff.failures() == 3 {
                    tracing::warn!(collection = ?target.collection, %error, "failed to watch objects; retrying");
                }
                backoff.wait().await;
            }
        }
    }
}

/// Lists all matching objects and returns them with the list's resource version.
pub(crate) async fn list<K: DeserializeOwned>(
    api: &ClusterApi,
    target: &WatchTarget,
) -> Result<(Vec<K>, String), ApiError> {
    let mut params = ListParams::default()
        .limit(PAGE_SIZE)
        .labels(&target.labels)
        .fields(&target.fields);
    let mut objects = Vec::new();
    loop {
        let page: Page<K> = decode(&api.list(&target.collection, &params).await?)?;
        objects.extend(page.items);
        if page.metadata.r#continue.is_empty() {
            return Ok((objects, page.metadata.resource_version));
        }
        params = params.continue_token(&page.metadata.r#continue);
    }
}

/// Passes each change after `version` to `on_event` and advances `version`. Returns `None` if
/// `on_event` returns `false`.
async fn watch<K, F, T>(
    api: &ClusterApi,
    target: &WatchTarget,
    version: &mut String,
    on_event: &mut T,
) -> Result<Option<WatchEnd>, ApiError>
where
    K: DeserializeOwned,
    F: Future<Output = bool>,
    T: FnMut(WatcherEvent<K>) -> F,
{
    let params = WatchParams::default()
        .timeout(WATCH_TIMEOUT_SECS)
        .labels(&target.labels)
        .fields(&target.fields);
    let response = api
        .http
        .send_streaming(target.collection.request().watch(&params, version)?)
        .await?;
    if response.status() == http::StatusCode::GONE {
        return Ok(Some(WatchEnd::Expired));
    }
    if !response.status().is_success() {
        let (head, body) = response.into_parts();
        let body = body
            .collect()
            .await
            .map(|body| body.to_bytes())
            .unwrap_or_default();
        return check_status(http::Response::from_parts(head, body))
            .map(|_| Some(WatchEnd::Completed));
    }
    let (mut body, mut decoder) = (response.into_body(), WatchDecoder::default());
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| api.http.unreachable(error.to_string()))?;
        let Some(bytes) = frame.data_ref() else {
            continue;
        };
        for line in decoder
            .push(bytes)
            .map_err(|error| ApiError::Codec(error.to_owned()))?
        {
            let event: WatchLine = decode(&line)?;
            let object = event.object.get().as_bytes();
            let change = match event.r#type.as_str() {
                "BOOKMARK" => None,
                "DELETED" => Some(WatcherEvent::Deleted(decode(object)?)),
                "ERROR" => {
                    let status: Box<Status> = decode(object)?;
                    return match status.code {
                        410 => Ok(Some(WatchEnd::Expired)),
                        _ => Err(ApiError::Status(status)),
                    };
                }
                _ => Some(WatcherEvent::Applied(decode(object)?)),
            };
            if let Some(change) = change
                && !on_event(change).await
            {
                return Ok(None);
            }
            *version = decode::<Versioned>(object)?.metadata.resource_version;
        }
    }
    Ok(Some(WatchEnd::Completed))
}

/// One line of a watch response. The object stays raw JSON so that it can be decoded directly into
/// its target type.
#[derive(Deserialize)]
struct WatchLine {
    r#type: String,
    object: Box<RawValue>,
}

/// Extracts the resource version of any object.
#[derive(Deserialize)]
struct Versioned {
    metadata: PageMeta,
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use axum::Router;
    use axum::http::Uri;
    use serde_json::Value;

    use super::*;
    use crate::fakes::serve;

    #[tokio::test]
    async fn watcher_backs_off_when_watches_end_immediately() {
        let watch_requests = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&watch_requests);
        let handler = move |uri: Uri| {
            let is_watch = uri
                .query()
                .is_some_and(|query| query.contains("watch=true"));
            counter.fetch_add(u64::from(is_watch), Ordering::Relaxed);
            let list = r#"{ "metadata": { "resourceVersion": "1" }, "items": [] }"#;
            std::future::ready(if is_watch { "" } else { list })
        };
        let api = ClusterApi::new(serve(Router::new().fallback(handler)).await);
        let target = WatchTarget::all(Collection::custom("meshes", None));
        let on_event = |_: WatcherEvent<Value>| std::future::ready(true);
        let result =
            tokio::time::timeout(MIN_WATCH_DURATION, watch_objects(api, target, on_event)).await;
        assert!(result.is_err(), "the watcher should keep running");
        let watch_requests = watch_requests.load(Ordering::Relaxed);
        assert!(
            (1..20).contains(&watch_requests),
            "{watch_requests} watch requests"
        );
    }
}
