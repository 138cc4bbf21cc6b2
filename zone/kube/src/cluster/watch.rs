//! Watches that retry forever, report every failure, and hold back readiness until they have
//! listed their objects.

use std::fmt::Debug;
use std::future::ready;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use kube::runtime::utils;
use kube::runtime::watcher::{self, Event, watch_object};
use kube::runtime::{WatchStreamExt as _, watcher as kube_watcher};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use torii_runtime::{Backoff, Blocker, Readiness};

use super::{ApiError, Guarded, GuardedEvent, namespaced_name};
use crate::telemetry;

/// Objects per list page. An object can be 10 KB, mostly unused fields, so paging bounds the memory
/// that a list needs.
const PAGE_SIZE: u32 = 100;
/// Server-side watch timeout, after which the watch resumes from the last resource version. The
/// client sends no keepalives, so this also bounds how long a dead connection goes unnoticed.
pub(super) const WATCH_TIMEOUT_SECS: u32 = 60;
/// Initial and maximum delay after a failure. With `kube`'s default, changes would be ignored for
/// up to a minute after an API server outage.
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(10);

/// Keeps the process from being ready until it is released or dropped.
pub(crate) struct ReadinessHold(Option<Blocker>);

impl ReadinessHold {
    /// Registers a blocker, which `/ready` lists as `name`.
    pub(crate) fn new(readiness: &Readiness, name: &str) -> Self {
        Self(Some(readiness.register(name)))
    }

    /// Sets the reason that `/ready` shows. Does nothing after a release.
    pub(crate) fn explain(&self, reason: &str) {
        if let Some(blocker) = &self.0 {
            blocker.block(reason);
        }
    }

    pub(crate) fn release(&mut self) {
        if let Some(blocker) = self.0.take() {
            blocker.clear();
        }
    }
}

impl Drop for ReadinessHold {
    fn drop(&mut self) {
        self.release();
    }
}

/// Returns the configuration of a watch of all objects. Callers may add selectors.
pub(crate) fn watch_config() -> watcher::Config {
    watcher::Config::default()
        .page_size(PAGE_SIZE)
        .timeout(WATCH_TIMEOUT_SECS)
}

/// Lists and watches objects. The stream never ends.
///
/// From this call until the first complete list, the process is not ready. A missing CRD is
/// reported but does not hold back readiness, because there are no objects to wait for.
pub(crate) fn watch<K>(
    api: Api<Guarded<K>>,
    config: watcher::Config,
    readiness: &Readiness,
) -> BoxStream<'static, GuardedEvent<K>>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let resource = resource_name(&api);
    let mut hold = ReadinessHold::new(readiness, &format!("watch of {resource}"));
    let observe = move |result: Result<GuardedEvent<K>, ApiError>| {
        match &result {
            Ok(Event::Init) => {}
            Ok(Event::InitDone) => hold.release(),
            Ok(Event::InitApply(object) | Event::Apply(object) | Event::Delete(object)) => {
                telemetry::record_watch_event(&resource, object.0.is_ok());
                if let Err(error) = &object.0 {
                    let (namespace, name) = namespaced_name(object);
                    tracing::warn!(resource, namespace, name, %error, "ignoring an object that cannot be decoded; fix or delete it");
                }
            }
            Err(error) if error.is_not_found() => hold.release(),
            Err(error) => hold.explain(&error.to_string()),
        }
        ready(result.ok())
    };
    retry(resource_name(&api), kube_watcher(api, config))
        .filter_map(observe)
        .boxed()
}

/// Watches one object, which is `None` while it does not exist. The stream never ends.
pub(crate) fn watch_named<K>(api: Api<K>, name: &str) -> BoxStream<'static, Option<K>>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    retry(resource_name(&api), watch_object(api, name))
        .filter_map(|result| ready(result.ok()))
        .boxed()
}

/// Lists all objects, page by page.
pub(crate) async fn list_all<K>(api: Api<K>) -> Result<Vec<K>, ApiError>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let listed = kube_watcher(api, watch_config())
        .try_take_while(|event| ready(Ok(!matches!(event, Event::InitDone))));
    Ok(listed.applied_objects().try_collect().await?)
}

/// Returns the plural name of the objects, e.g. `pods`.
fn resource_name<K: Resource>(api: &Api<K>) -> String {
    let mut segments = api.resource_url().rsplit('/');
    segments.next().unwrap_or_default().to_owned()
}

/// Reports each failure of a watch, and backs off before the next attempt.
fn retry<T>(
    resource: String,
    results: impl Stream<Item = watcher::Result<T>>,
) -> impl Stream<Item = Result<T, ApiError>> {
    let backoff = WatchBackoff {
        delays: Backoff::new(INITIAL_BACKOFF, MAX_BACKOFF),
        last_failure: Instant::now(),
    };
    let results = results.backoff(backoff).map_err(ApiError::from);
    results.inspect_err(move |error| {
        if error.is_expired() {
            return tracing::debug!(resource, "watch expired; listing again");
        }
        telemetry::record_watch_error(&resource);
        if error.is_not_found() {
            tracing::warn!(
                resource,
                "CustomResourceDefinition not found; install it with `torii-kube crds`"
            );
        } else {
            tracing::warn!(resource, %error, "failed to watch objects; retrying");
        }
    })
}

/// A backoff that only time resets. `kube` resets its own on every event, and every attempt to list
/// starts with `Event::Init`, so a failing list would be retried at the initial delay forever.
struct WatchBackoff {
    delays: Backoff,
    last_failure: Instant,
}

impl Iterator for WatchBackoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        if self.last_failure.elapsed() > 3 * MAX_BACKOFF {
            self.delays.reset();
        }
        self.last_failure = Instant::now();
        Some(self.delays.next_delay())
    }
}

impl utils::Backoff for WatchBackoff {
    fn reset(&mut self) {}
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use http::StatusCode;
    use k8s_openapi::api::core::v1::Pod;

    use super::*;
    use crate::cluster::stub_client;

    #[tokio::test(start_paused = true)]
    async fn failing_list_backs_off_and_holds_back_readiness_until_dropped() {
        let client = stub_client(Router::new().fallback(async || StatusCode::FORBIDDEN));
        let readiness = Readiness::new();
        let mut events = watch::<Pod>(Api::all(client), watch_config(), &readiness);
        let minute = tokio::time::sleep(Duration::from_secs(60));
        let attempts = events.by_ref().take_until(minute).count().await;
        assert!((6..60).contains(&attempts), "{attempts} attempts");
        let blocker = ["watch of pods", "the API server returned 403"].map(str::to_owned);
        assert_eq!(readiness.status(), [blocker.into()]);
        drop(events);
        assert!(readiness.is_ready());
    }
}
