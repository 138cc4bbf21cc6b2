//! Runs the status evaluation (`torii-status`) on a control plane's reports, and serves its results.
//!
//! Nothing is evaluated until somebody asks. Each reader then brings one shared tracker up to date.

mod certificate_users;
mod propagation;
mod resources;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use http::header::CONTENT_TYPE;
use serde::Serialize;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use torii_api_types::gateway_api::StatusMap;
use torii_api_types::status::{
    HostnameState, ProblemCode, ReportedZone, ServedState, Status, has_status,
};
use torii_auth::Action;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, ResourceKey, ZoneSelection};
use torii_runtime::clock;
use torii_status::{Evidence, ResourceScope, StatusTracker};
use torii_store::{Store, View};
use utoipa_axum::routes;

use crate::Problem;
use crate::admin::problems;
use crate::server::routes::Routes;

/// Gauge with the number of gateways and routes in each state.
pub const METRIC: &str = "torii_resource_states";
/// Help text of [`METRIC`].
pub const METRIC_HELP: &str =
    "Gateways and routes, by kind and state (Served, Pending, Unknown, NotServed).";
/// Gauge with the state of each hostname in each zone.
pub const HOSTNAME_METRIC: &str = "torii_hostname_state";
/// Help text of [`HOSTNAME_METRIC`].
pub const HOSTNAME_METRIC_HELP: &str = "1 for the current state of a hostname with a health endpoint, and 0 for its earlier states, by hostname, zone and state (healthy, failingOver, drained, unhealthy, unknown).";
const METRIC_KINDS: [&str; 9] = [
    "Gateway",
    "GRPCRoute",
    "HTTPRoute",
    "MeshGateway",
    "MeshGatewayRoute",
    "MeshHTTPRoute",
    "MeshTCPRoute",
    "TCPRoute",
    "TLSRoute",
];

/// How often a stream evaluates without a new report: while a time limit runs, and otherwise. No
/// report announces that a limit has ended or that a certificate has expired.
const DEADLINE_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);
/// A stream pauses for this many times the duration of an evaluation, up to [`DEADLINE_INTERVAL`], so
/// that a large fleet spends its time on the change and not on its status.
const PAUSE_FACTOR: u32 = 3;

/// What a control plane knows at one time.
#[derive(Debug)]
pub struct Observation {
    /// The stored resources.
    pub view: View,
    /// The status, with its problems collected.
    pub status: Status,
    /// The conditions of Gateway API objects.
    pub objects: StatusMap,
    /// On a zone, its entry of `status` in the revisions of its own store.
    pub local_zone: Option<ReportedZone>,
    /// Whether the control plane is still waiting for its first reports. Watchers get nothing until
    /// it has them.
    pub is_starting: bool,
}

/// The reports of a global or zone control plane.
pub trait StatusSource: Debug + Send + Sync {
    /// Reads the current reports.
    fn observe(&self) -> Observation;

    /// Returns streams that yield when a report changes. Changes of the store need not be included.
    fn changes(&self) -> Vec<BoxStream<'static, ()>>;
}

/// Adapts a channel for [`StatusSource::changes`].
pub fn changes_of<T: Clone + Send + Sync + 'static>(
    channel: watch::Receiver<T>,
) -> BoxStream<'static, ()> {
    WatchStream::from_changes(channel).map(drop).boxed()
}

/// Request extension that evaluates a [`StatusSource`]. Clones share the same state.
#[derive(Clone, Debug)]
pub struct StatusEvaluator {
    source: Arc<dyn StatusSource>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    tracker: StatusTracker,
    /// The resources that the tracker has.
    view: Option<View>,
    /// The labels of the series of [`HOSTNAME_METRIC`] that are 1.
    hostnames: BTreeSet<(String, String, HostnameState)>,
}

/// The tracker after an update, and the rest of its observation.
struct Evaluated<'a> {
    tracker: &'a mut StatusTracker,
    view: View,
    status: Status,
    is_starting: bool,
}

/// Returns the routes. Their handlers require a [`StatusEvaluator`] extension.
pub fn routes() -> Routes {
    Routes::new()
        .route(Action::ReadScopedStatus, || routes!(resources::list))
        .route(Action::ReadScopedStatus, || routes!(resources::watch))
        .route(Action::ReadScopedStatus, || {
            routes!(resources::watch_gateway_api)
        })
        .route(Action::ReadScopedStatus, || routes!(propagation::watch))
        .route(Action::ReadScopedStatus, || routes!(propagation::wait))
}

impl StatusEvaluator {
    /// Creates an evaluator that has evaluated nothing yet.
    pub fn new(source: Arc<dyn StatusSource>) -> Self {
        Self {
            source,
            state: Arc::default(),
        }
    }

    /// Returns the status, with the problems that follow from the states of resources.
    ///
    /// # Errors
    /// Fails if the process is stopping.
    pub async fn status(self) -> Result<Status, Problem> {
        let read = move || {
            self.evaluate(|mut evaluated| {
                evaluated.tracker.complete(&mut evaluated.status);
                evaluated.status
            })
        };
        // It can wait for another reader's evaluation.
        tokio::task::spawn_blocking(read)
            .await
            .map_err(|_| Problem::internal("Could not read the status"))
    }

    /// Updates the gauges of problems and states.
    pub fn record_metrics(&self) {
        let (status, statuses) = self.evaluate(
            |Evaluated {
                 tracker,
                 mut status,
                 ..
             }| {
                tracker.complete(&mut status);
                (
                    status,
                    tracker.statuses(|key| METRIC_KINDS.contains(&key.kind.as_str())),
                )
            },
        );
        problems::record_metrics(&status);
        crate::admin::expiry::record_proxy_tokens(&status);
        self.record_hostnames(status);
        let mut counts = BTreeMap::<_, u32>::new();
        for (key, status) in &statuses {
            *counts.entry((key.kind.as_str(), status.state)).or_default() += 1;
        }
        for kind in METRIC_KINDS {
            for state in ServedState::ALL {
                let count = counts.get(&(kind, state)).copied().unwrap_or_default();
                metrics::gauge!(METRIC, "kind" => kind, "state" => state.as_str()).set(count);
            }
        }
    }

    /// Sets the gauges to 0 that another evaluator would not know to reset.
    pub fn reset_metrics(&self) {
        self.record_hostnames(Status::default());
    }

    fn record_hostnames(&self, status: Status) {
        let entries = status.hostnames.into_iter();
        let current: BTreeSet<_> = entries
            .map(|entry| (entry.hostname, entry.zone, entry.state))
            .collect();
        let mut shared = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        // A gauge cannot be unregistered.
        for labels @ (hostname, zone, state) in shared.hostnames.union(&current) {
            metrics::gauge!(HOSTNAME_METRIC, "hostname" => hostname.clone(), "zone" => zone.clone(), "state" => state.as_str())
                .set(u32::from(current.contains(labels)));
        }
        shared.hostnames = current;
    }

    fn evaluate<T>(&self, read: impl FnOnce(Evaluated<'_>) -> T) -> T {
        // Nothing that runs under the lock panics. Observing under it keeps the evidence in order.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let Observation {
            view,
            mut status,
            objects,
            local_zone,
            is_starting,
        } = self.source.observe();
        let before = state.view.replace(view.clone());
        let tracker = &mut state.tracker;
        let changed: BTreeSet<&ResourceKey> = before
            .and_then(|before| view.changed_since(&before))
            .unwrap_or_else(|| {
                *tracker = StatusTracker::default();
                view.iter().map(|resource| &resource.key).collect()
            });
        for key in changed
            .into_iter()
            .filter(|key| has_status(key.kind.as_str()))
        {
            match view.get(key) {
                Some(resource) => tracker.insert(ResourceScope::new(resource, status.role)),
                None => tracker.remove(key),
            }
        }
        for problem in &mut status.problems {
            if problem.code == ProblemCode::RequestsFailing
                && let Some(revision) = tracker.last_change(problem, status.role)
            {
                problem.reason += &format!(". It was last changed in revision {revision}");
            }
        }
        let reports = Status {
            role: status.role,
            epoch: view.epoch(),
            zones: local_zone.map_or_else(|| status.zones.clone(), |zone| vec![zone]),
            problems: status.problems.clone(),
            ..Status::default()
        };
        let mesh_zones = view.list(Mesh::DESCRIPTOR.name).map(|mesh| {
            (
                mesh.key.name.clone(),
                ZoneSelection::from_labels(&mesh.labels),
            )
        });
        let now = clock::now().as_millisecond().try_into().unwrap_or_default();
        tracker.update(Evidence::new(reports, objects, mesh_zones.collect(), now));
        read(Evaluated {
            tracker,
            view,
            status,
            is_starting,
        })
    }

    /// Evaluates now and after each change, and yields the results of `read` that are not `None`.
    /// Changes are collected for `delay`. There is no queue, so a slow reader delays no other.
    fn watch<T, F>(self, store: Store, delay: Duration, read: F) -> impl Stream<Item = T>
    where
        T: Send + 'static,
        F: FnMut(Evaluated<'_>) -> Option<T> + Send + 'static,
    {
        let changes = stream::select_all(self.source.changes()).chain(stream::pending());
        let results = stream::unfold(
            (changes, read, None),
            move |(mut changes, mut read, last)| {
                let evaluator = self.clone();
                let store = store.clone();
                async move {
                    if let Some((revision, pause, interval)) = last {
                        tokio::time::sleep(pause).await;
                        let mut writes = store.watch(revision);
                        tokio::select! {
                            _ = changes.next() => {}
                            write = writes.next() => drop(write?),
                            () = tokio::time::sleep(interval) => {}
                        }
                        if !delay.is_zero() {
                            tokio::time::sleep(delay).await;
                        }
                    }
                    while changes.next().now_or_never().is_some() {}
                    let evaluating = tokio::task::spawn_blocking(move || {
                        let started = Instant::now();
                        evaluator.evaluate(|evaluated| {
                            let revision = evaluated.view.revision();
                            let has_deadline = evaluated.is_starting
                                || evaluated.tracker.evidence().has_deadline();
                            let interval = if has_deadline {
                                DEADLINE_INTERVAL
                            } else {
                                IDLE_INTERVAL
                            };
                            let result = read(evaluated);
                            let pause = DEADLINE_INTERVAL.min(started.elapsed() * PAUSE_FACTOR);
                            (result, read, (revision, pause, interval))
                        })
                    });
                    let (result, read, last) = evaluating.await.ok()?;
                    Some((result, (changes, read, Some(last))))
                }
            },
        );
        results.filter_map(std::future::ready)
    }
}

/// Returns a response with one line of JSON for each item.
pub(crate) fn json_lines<T: Serialize>(items: impl Stream<Item = T> + Send + 'static) -> Response {
    let lines = items.map(|item| {
        let mut line = serde_json::to_vec(&item)?;
        line.push(b'\n');
        Ok::<_, serde_json::Error>(Bytes::from(line))
    });
    (
        [(CONTENT_TYPE, "application/x-ndjson")],
        Body::from_stream(lines),
    )
        .into_response()
}
