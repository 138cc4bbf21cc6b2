//! Watches that retry forever, report every failure, and hold back readiness while their
//! objects are incomplete or stale.

use std::fmt::Debug;
use std::future::ready;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use kube::runtime::utils;
use kube::runtime::watcher::{self, Event};
use kube::runtime::{WatchStreamExt as _, watcher as kube_watcher};
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use torii_runtime::{Backoff, Blocker, Readiness};

use super::{ApiError, Guarded, GuardedEvent, Leadership, namespaced_name};
use crate::telemetry;

/// Objects per list page. An object can be 10 KB, mostly unused fields, so paging bounds the memory
/// that a list needs.
const PAGE_SIZE: u32 = 100;
/// Server-side watch timeout, after which the watch resumes from the last resource version. HTTP/1.1
/// has no pings, so there this also bounds how long a dead connection goes unnoticed.
pub(super) const WATCH_TIMEOUT_SECS: u32 = 60;
/// Initial and maximum delay after a failure. With `kube`'s default, changes would be ignored for
/// up to a minute after an API server outage.
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// How long a watch may keep failing before the process is not ready. An API server restart takes
/// less.
const FAILURE_TOLERANCE: Duration = Duration::from_secs(20);
/// Time without a failure after which an idle watch has recovered. `kube` reports nothing when a
/// watch resumes, so this must exceed the longest backoff plus the request timeout.
pub(crate) const RECOVERY_TIME: Duration = Duration::from_secs(45);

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

/// The readiness that a watch holds back. The default affects no process.
#[derive(Clone)]
pub(crate) struct WatchReadiness {
    pub(crate) process: Readiness,
    /// Failures count only while this is held, because a paused controller does not use its cache.
    pub(crate) leadership: Leadership,
}

impl Default for WatchReadiness {
    fn default() -> Self {
        Self {
            process: Readiness::new(),
            leadership: Leadership::permanent(),
        }
    }
}

/// Whether `torii-kube` must be allowed to read the objects of a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// A denial is a failure.
    Required,
    /// The owner of the namespace can delete it, or the RoleBinding in it. It then counts as empty,
    /// because it must not stop the other namespaces.
    Revocable,
}

impl Access {
    /// Returns whether `error` means that the namespace counts as empty.
    pub(super) fn is_revoked(self, error: &ApiError) -> bool {
        self == Self::Revocable && error.is_forbidden()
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
/// The process is not ready from this call until the first complete list, and while the watch keeps
/// failing. A missing CRD is reported but does not affect readiness, because there are no objects
/// to wait for.
pub(crate) fn watch<K>(
    api: Api<Guarded<K>>,
    config: watcher::Config,
    readiness: &WatchReadiness,
) -> BoxStream<'static, GuardedEvent<K>>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    watch_with_access(api, config, readiness, Access::Required)
}

/// Like [`watch`], with a choice of what a denial means.
pub(super) fn watch_with_access<K>(
    api: Api<Guarded<K>>,
    config: watcher::Config,
    readiness: &WatchReadiness,
    access: Access,
) -> BoxStream<'static, GuardedEvent<K>>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    let resource = resource_name(&api);
    let mut health = WatchHealth::new(readiness, format!("watch of {resource}"));
    let results = retry(resource.clone(), kube_watcher(api, config));
    let results = tokio_stream::StreamExt::timeout(results, RECOVERY_TIME);
    let observe = move |result| {
        let Ok(result) = result else {
            health.on_success();
            return ready(None);
        };
        let result: Result<GuardedEvent<K>, ApiError> = result;
        match &result {
            Ok(Event::Init) => health.is_listing = true,
            Ok(Event::InitDone) => health.on_listed(),
            Ok(Event::InitApply(object) | Event::Apply(object) | Event::Delete(object)) => {
                health.on_success();
                telemetry::record_watch_event(&resource, object.0.is_ok());
                if let Err(error) = &object.0 {
                    let (namespace, name) = namespaced_name(object);
                    tracing::warn!(resource, namespace, name, %error, "ignoring an object that cannot be decoded; fix or delete it");
                }
            }
            Err(error) if error.is_not_found() => health.on_listed(),
            Err(error) if access.is_revoked(error) => {
                let was_listing = health.is_listing;
                health.on_listed();
                return ready(was_listing.then_some(Event::InitDone));
            }
            Err(error) => health.on_failure(&error.to_string()),
        }
        ready(result.ok())
    };
    results.filter_map(observe).boxed()
}

/// Holds back readiness while a watch's cache is incomplete or stale.
struct WatchHealth {
    readiness: WatchReadiness,
    name: String,
    hold: Option<ReadinessHold>,
    /// Whether a list has started and not completed.
    is_listing: bool,
    /// Time of the first failure since the last success.
    failing_since: Option<Instant>,
}

impl WatchHealth {
    fn new(readiness: &WatchReadiness, name: String) -> Self {
        Self {
            readiness: readiness.clone(),
            hold: Some(ReadinessHold::new(&readiness.process, &name)),
            name,
            is_listing: true,
            failing_since: None,
        }
    }

    fn on_listed(&mut self) {
        self.is_listing = false;
        self.on_success();
    }

    fn on_success(&mut self) {
        if !self.is_listing {
            (self.hold, self.failing_since) = (None, None);
        }
    }

    fn on_failure(&mut self, reason: &str) {
        if !self.readiness.leadership.is_held() {
            return self.on_success();
        }
        let since = self.failing_since.get_or_insert_with(Instant::now);
        if self.hold.is_none() && since.elapsed() >= FAILURE_TOLERANCE {
            self.hold = Some(ReadinessHold::new(&self.readiness.process, &self.name));
        }
        if let Some(hold) = &self.hold {
            hold.explain(reason);
        }
    }
}

/// Watches one object, which is `None` while it does not exist. The stream never ends.
pub(crate) fn watch_named<K>(api: Api<K>, name: &str) -> BoxStream<'static, Option<K>>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + 'static,
{
    // `kube`'s `watch_object` has a longer timeout than the client, so an idle watch would fail.
    let config = watch_config().fields(&format!("metadata.name={name}"));
    let mut listed = None;
    let to_object = move |result: Result<Event<K>, ApiError>| match result.ok()? {
        Event::Init => {
            listed = None;
            None
        }
        Event::InitApply(object) => {
            listed = Some(object);
            None
        }
        Event::InitDone => Some(listed.take()),
        Event::Apply(object) => Some(Some(object)),
        Event::Delete(_) => Some(None),
    };
    retry(resource_name(&api), kube_watcher(api, config))
        .map(to_object)
        .filter_map(ready)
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
    use std::sync::atomic::{AtomicBool, Ordering};

    use axum::Router;
    use http::StatusCode;
    use k8s_openapi::api::core::v1::Pod;

    use super::*;
    use crate::cluster::stub_client;

    #[tokio::test(start_paused = true)]
    async fn failing_list_backs_off_and_holds_back_readiness_until_dropped() {
        let client = stub_client(Router::new().fallback(async || StatusCode::FORBIDDEN));
        let readiness = WatchReadiness::default();
        let mut events = watch::<Pod>(Api::all(client), watch_config(), &readiness);
        let minute = tokio::time::sleep(Duration::from_secs(60));
        let attempts = events.by_ref().take_until(minute).count().await;
        assert!((6..60).contains(&attempts), "{attempts} attempts");
        let blocker = ["watch of pods", "the API server returned 403"].map(str::to_owned);
        assert_eq!(readiness.process.status(), [blocker.into()]);
        drop(events);
        assert!(readiness.process.is_ready());
    }

    #[tokio::test(start_paused = true)]
    async fn watch_that_keeps_failing_after_list_holds_back_readiness_until_it_recovers() {
        static IS_FORBIDDEN: AtomicBool = AtomicBool::new(true);
        let respond = async |uri: http::Uri| {
            if !uri.query().unwrap().contains("watch=true") {
                return (
                    StatusCode::OK,
                    r#"{ "metadata": { "resourceVersion": "1" }, "items": [] }"#,
                );
            }
            if IS_FORBIDDEN.load(Ordering::Relaxed) {
                let status =
                    r#"{ "kind": "Status", "status": "Failure", "code": 403, "message": "no" }"#;
                return (StatusCode::FORBIDDEN, status);
            }
            // An idle watch that ends normally.
            tokio::time::sleep(Duration::from_secs(20)).await;
            (StatusCode::OK, "")
        };
        let client = stub_client(Router::new().fallback(respond));
        let (is_leader, leadership) = Leadership::new();
        is_leader.send_replace(true);
        let readiness = WatchReadiness {
            leadership,
            ..WatchReadiness::default()
        };
        let events = watch::<Pod>(Api::all(client), watch_config(), &readiness);
        tokio::spawn(events.count());
        let is_ready_after = async |seconds| {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            readiness.process.is_ready()
        };
        assert!(is_ready_after(15).await, "a short failure is tolerated");
        for _ in 0..10 {
            assert!(!is_ready_after(20).await);
        }
        is_leader.send_replace(false);
        assert!(is_ready_after(40).await, "a standby needs no cache");
        is_leader.send_replace(true);
        assert!(!is_ready_after(50).await);
        IS_FORBIDDEN.store(false, Ordering::Relaxed);
        assert!(is_ready_after(50).await);
    }
}
