//! A kind's objects as they are, and as they change: a list, then a watch, for as long as somebody listens.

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
use super::{ApiError, ClusterApi, Collection, good, read};

/// Objects of a page. One may have 10 KB, most of which nobody here reads: a page of them is what a list takes at a time.
const PAGE: u32 = 100;
/// After so long the API server ends a watch, and it is begun again where it was.
const WATCH_SECONDS: u32 = 290;
/// A watch that ends sooner is not begun again without a pause.
const SHORTEST: Duration = Duration::from_secs(1);
/// Interval at which a kind that the cluster does not have is asked for again: its definition may come later.
const UNKNOWN_KIND: Duration = Duration::from_secs(15);

/// Objects to follow: a collection, perhaps narrowed by selectors.
#[derive(Clone, Debug)]
pub(crate) struct WatchTarget {
    /// Collection that is listed and watched.
    pub(crate) collection: Collection,
    /// Only what has these labels, e.g. `app=x`; empty: all.
    pub(crate) labels: String,
    /// Only what has these fields, e.g. `type=x`; empty: all.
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

/// Event about the objects of a kind, from a list or a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WatcherEvent<K> {
    /// Complete list: there are no others.
    All(Vec<K>),
    /// Object that is new, or has changed.
    Now(K),
    /// Object that is gone, in its last state.
    Gone(K),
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

/// Why a watch has ended.
enum Ended {
    /// Regular end: the next watch goes on from where this one was.
    InTime,
    /// Expired version (410 Gone): what came since is not known any more, and everything is listed again.
    TooOld,
}

/// Follows objects until `tell` says that nobody listens any more.
pub(crate) async fn follow<K, F, T>(api: ClusterApi, followed: WatchTarget, mut tell: T)
where
    K: DeserializeOwned + Send,
    F: Future<Output = bool> + Send,
    T: FnMut(WatcherEvent<K>) -> F + Send,
{
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(10));
    let mut version: Option<String> = None;
    loop {
        let began = Instant::now();
        let ended = match &mut version {
            None => match list(&api, &followed).await {
                Ok((objects, at)) => {
                    version = Some(at);
                    if !tell(WatcherEvent::All(objects)).await {
                        return;
                    }
                    continue;
                }
                Err(error) => Err(error),
            },
            Some(version) => match watch(&api, &followed, version, &mut tell).await {
                Ok(None) => return,
                Ok(Some(ended)) => Ok(ended),
                Err(error) => Err(error),
            },
        };
        match ended {
            Ok(ended) => {
                if matches!(ended, Ended::TooOld) {
                    version = None;
                }
                if began.elapsed() < SHORTEST {
                    backoff.wait().await;
                } else {
                    backoff.reset();
                }
            }
            // The definition may come later.
            Err(error) if error.is_absent() => {
                version = None;
                tokio::time::sleep(UNKNOWN_KIND).await;
            }
            Err(error) => {
                if backoff.failures() == 3 {
                    tracing::warn!(collection = ?followed.collection, %error, "cannot follow objects: trying again");
                }
                backoff.wait().await;
            }
        }
    }
}

/// All objects, and the version at which they are that.
pub(crate) async fn list<K: DeserializeOwned>(
    api: &ClusterApi,
    followed: &WatchTarget,
) -> Result<(Vec<K>, String), ApiError> {
    let mut params = ListParams::default()
        .limit(PAGE)
        .labels(&followed.labels)
        .fields(&followed.fields);
    let mut objects = Vec::new();
    loop {
        let page: Page<K> = read(&api.list(&followed.collection, &params).await?)?;
        objects.extend(page.items);
        if page.metadata.r#continue.is_empty() {
            return Ok((objects, page.metadata.resource_version));
        }
        params = params.continue_token(&page.metadata.r#continue);
    }
}

/// Tells of every change after `version`, which moves on. `None`: nobody listens any more.
async fn watch<K, F, T>(
    api: &ClusterApi,
    followed: &WatchTarget,
    version: &mut String,
    tell: &mut T,
) -> Result<Option<Ended>, ApiError>
where
    K: DeserializeOwned,
    F: Future<Output = bool>,
    T: FnMut(WatcherEvent<K>) -> F,
{
    let params = WatchParams::default()
        .timeout(WATCH_SECONDS)
        .labels(&followed.labels)
        .fields(&followed.fields);
    let answer = api
        .peer
        .open(followed.collection.request().watch(&params, version)?)
        .await?;
    if answer.status() == http::StatusCode::GONE {
        return Ok(Some(Ended::TooOld));
    }
    if !answer.status().is_success() {
        let (head, body) = answer.into_parts();
        let body = body
            .collect()
            .await
            .map(|body| body.to_bytes())
            .unwrap_or_default();
        return good(http::Response::from_parts(head, body)).map(|_| Some(Ended::InTime));
    }
    let (mut body, mut lines) = (answer.into_body(), WatchDecoder::default());
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| api.peer.unreachable(error.to_string()))?;
        let Some(bytes) = frame.data_ref() else {
            continue;
        };
        for line in lines
            .push(bytes)
            .map_err(|error| ApiError::Strange(error.to_owned()))?
        {
            let event: WatchLine = read(&line)?;
            let object = event.object.get().as_bytes();
            let seen = match event.r#type.as_str() {
                "BOOKMARK" => None,
                "DELETED" => Some(WatcherEvent::Gone(read(object)?)),
                "ERROR" => {
                    let status: Box<Status> = read(object)?;
                    return match status.code {
                        410 => Ok(Some(Ended::TooOld)),
                        _ => Err(ApiError::Refused(status)),
                    };
                }
                _ => Some(WatcherEvent::Now(read(object)?)),
            };
            if let Some(seen) = seen
                && !tell(seen).await
            {
                return Ok(None);
            }
            *version = read::<Versioned>(object)?.metadata.resource_version;
        }
    }
    Ok(Some(Ended::InTime))
}

/// Event of a watch, one a line. The object is read as the type that it is, and never as a whole.
#[derive(Deserialize)]
struct WatchLine {
    r#type: String,
    object: Box<RawValue>,
}

/// The version of any object.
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
    use crate::fakes::open;

    #[tokio::test]
    async fn a_server_that_ends_each_watch_at_once_is_left_alone_for_a_moment() {
        let asked = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&asked);
        let answer = move |uri: Uri| {
            let is_watch = uri
                .query()
                .is_some_and(|query| query.contains("watch=true"));
            counted.fetch_add(u64::from(is_watch), Ordering::Relaxed);
            let list = r#"{ "metadata": { "resourceVersion": "1" }, "items": [] }"#;
            std::future::ready(if is_watch { "" } else { list })
        };
        let api = ClusterApi::of(open(Router::new().fallback(answer)).await);
        let followed = WatchTarget::all(Collection::ours("meshes", None));
        let heard = |_: WatcherEvent<Value>| std::future::ready(true);
        let followed = tokio::time::timeout(SHORTEST, follow(api, followed, heard)).await;
        assert!(followed.is_err(), "it does not end");
        let asked = asked.load(Ordering::Relaxed);
        assert!((1..20).contains(&asked), "{asked} times");
    }
}
