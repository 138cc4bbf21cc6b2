//! The controller loop. Each round forwards all changes since the last one. Statuses are written in
//! the background, so that they never delay a change to traffic.

mod statuses;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::StreamExt as _;
use kube::Client;
use tokio::sync::SetOnce;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::wrappers::WatchStream;
use torii_api_types::gateway_api::StatusEvent;
use torii_resource::Kind as _;
use torii_resource::kinds::Dataplane;

use super::cache::ClusterCache;
use super::forwarder::{self, Rejections};
use super::key::{WatchedKey, WatchedKind};
use super::object::SyncTarget;
use super::order::{self, ChangeGate};
use super::owner::ResourceOwner;
use super::status::StatusReports;
use super::watches::{self, ClusterEvent};
use super::{ClassVerdicts, GatewayInfrastructures, ProvisionerLink, backend_service};
use crate::cluster::{
    ApiError, BatchQueue, Leadership, MAX_CONCURRENT_WRITES, WatchReadiness, WatchScope,
};
use crate::control_plane::mirror::{self, MirrorEvent};
use crate::control_plane::{Candidates, ControlPlaneClient};
use crate::events::EventRecorder;
use crate::policy_ports::PortTarget;
use crate::resource_sync::ClusterOrigin;
use crate::telemetry;
use crate::writer::{ControlPlaneWriter, FlushReport, ResourceObservation};

/// Name of this controller in logs and metrics.
pub(crate) const CONTROLLER: &str = "gateway-api";

/// Clients and settings of the controller for one control plane.
#[derive(Clone)]
pub(crate) struct GatewayApiContext {
    /// Kubernetes API client.
    pub(crate) client: Client,
    /// Whether the controller may write.
    pub(crate) leadership: Leadership,
    /// The namespaces whose objects are read.
    pub(crate) scope: WatchScope,
    /// Readiness of the process, which waits for the initial lists.
    pub(crate) readiness: WatchReadiness,
    /// Control plane that the objects are written to.
    pub(crate) control_plane: ControlPlaneClient,
    /// Cluster that the objects come from.
    pub(crate) origin: ClusterOrigin,
    /// Whether the cluster writes to both a global control plane and a zone.
    pub(crate) is_shared: bool,
    /// Set if the control plane is a zone. The global control plane has no proxies.
    pub(crate) provisioner: Option<ProvisionerLink>,
    /// Recorder of Kubernetes Events. [`forward`] needs none.
    pub(crate) events: Option<EventRecorder>,
}

/// Who wrote a resource, and what it turns HTTP/3 on for.
type ObservedResource = (ResourceOwner, Vec<PortTarget>);

enum ControllerEvent {
    Cluster(ClusterEvent),
    Resources(MirrorEvent<ObservedResource>),
    Candidates(Candidates<ResourceOwner>),
    Sidecars(MirrorEvent<Vec<SocketAddr>>),
    Statuses(StatusEvent),
    Infrastructures(GatewayInfrastructures),
    Classes(ClassVerdicts),
}

/// A list that must be complete before anything is written, because every object that it has not
/// returned yet would look deleted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum InitialList {
    Objects(WatchedKind),
    Resources,
    Candidates,
    Sidecars,
}

struct Controller {
    context: GatewayApiContext,
    queue: BatchQueue<ControllerEvent, WatchedKey>,
    awaited: BTreeSet<InitialList>,
    watches_core_kinds: bool,
    watches_opaque_secrets: bool,
    cache: ClusterCache,
    gate: ChangeGate,
    writer: ControlPlaneWriter,
    rejections: Rejections,
    reports: StatusReports,
    /// Objects whose status is checked as soon as fewer writes are in flight.
    due_statuses: BTreeSet<WatchedKey>,
    status_writes: JoinSet<(WatchedKey, Result<(), ApiError>)>,
}

/// Starts the watches and returns the controller's loop, which ends only if a watch task fails.
pub(crate) fn start(context: GatewayApiContext) -> impl Future<Output = ()> + Send {
    new_controller(context).run()
}

/// Makes the control plane's resources follow the cluster's objects, and writes no status. Sets `settled` once
/// only what the control plane rejects is left. Returns only if a watch task fails.
pub(crate) async fn forward(context: GatewayApiContext, settled: Arc<SetOnce<()>>) {
    let mut controller = new_controller(context);
    loop {
        let deadline = controller.deadline();
        let Some(batch) = controller.queue.next(deadline).await else {
            return;
        };
        for event in batch.events {
            controller.handle(event);
        }
        controller.due_statuses.clear();
        if controller.select() {
            let changes = controller.cache.take_changes();
            controller.forward(&changes.resources).await;
            if controller.writer.is_settled() && controller.gate.deadline().is_none() {
                let _ = settled.set(());
            }
        }
    }
}

fn new_controller(context: GatewayApiContext) -> Controller {
    let target = match context.provisioner {
        Some(_) => SyncTarget::Zone,
        None => SyncTarget::Global,
    };
    let mut queue = BatchQueue::new(CONTROLLER, context.leadership.clone());
    for kind in WatchedKind::custom() {
        let events = watches::api_objects(
            kind,
            target,
            &context.client,
            &context.scope,
            &context.readiness,
        );
        queue.add_stream(events.map(ControllerEvent::Cluster));
    }
    let control_plane = context.control_plane.clone();
    let cluster = context.origin.cluster.clone();
    queue.spawn(mirror::follow(
        control_plane.clone(),
        WatchedKind::stored().map(WatchedKind::descriptor).collect(),
        move |resource| {
            let owner = ResourceOwner::of(resource, target, &cluster);
            (owner, PortTarget::of_resource(resource))
        },
        queue.sink(ControllerEvent::Resources),
    ));
    let cluster = context.origin.cluster.clone();
    queue.spawn(control_plane.clone().watch_candidates(
        move |resource| ResourceOwner::of(resource, target, &cluster),
        queue.sink(ControllerEvent::Candidates),
    ));
    queue.spawn(control_plane.watch_gateway_api_status(queue.sink(ControllerEvent::Statuses)));
    if let Some(link) = &context.provisioner {
        let changes = WatchStream::new(link.infrastructures.subscribe());
        queue.add_stream(changes.map(ControllerEvent::Infrastructures));
        let changes = WatchStream::new(link.class_verdicts.subscribe());
        queue.add_stream(changes.map(ControllerEvent::Classes));
    }
    let lists = WatchedKind::custom().map(InitialList::Objects);
    Controller {
        reports: StatusReports::new(context.scope.clone()),
        cache: ClusterCache::new(target, context.is_shared),
        context,
        queue,
        awaited: lists
            .chain([InitialList::Resources, InitialList::Candidates])
            .collect(),
        watches_core_kinds: false,
        watches_opaque_secrets: false,
        gate: ChangeGate::new(),
        writer: ControlPlaneWriter::new(WatchedKind::write_order())
            .with_protection(order::may_protect),
        rejections: Rejections::default(),
        due_statuses: BTreeSet::new(),
        status_writes: JoinSet::new(),
    }
}

impl Controller {
    async fn run(mut self) {
        loop {
            let deadline = self.deadline();
            tokio::select! {
                batch = self.queue.next(deadline) => {
                    let Some(batch) = batch else { return };
                    batch.events.into_iter().for_each(|event| self.handle(event));
                    self.due_statuses.extend(batch.writes);
                }
                Some(write) = self.status_writes.join_next() => {
                    let Ok((key, result)) = write else { return };
                    self.on_status_written(key, result);
                }
            }
            if self.select() {
                self.reconcile().await;
            }
        }
    }

    /// Updates the selection. Returns whether everything that it needs has been listed.
    fn select(&mut self) -> bool {
        self.cache.select();
        if !self.watches_core_kinds && self.cache.selection().has_gateways() {
            self.watch_core_kinds();
        }
        if !self.watches_opaque_secrets
            && self.cache.selection().has_kind(WatchedKind::OpaqueSecret)
        {
            self.watches_opaque_secrets = true;
            let context = &self.context;
            let (kind, events) =
                watches::opaque_secrets(&context.client, &context.scope, &context.readiness);
            self.awaited.insert(InitialList::Objects(kind));
            self.queue.add_stream(events.map(ControllerEvent::Cluster));
        }
        self.awaited.is_empty()
    }

    fn deadline(&self) -> Option<Instant> {
        let can_write_status =
            !self.due_statuses.is_empty() && self.status_writes.len() < MAX_CONCURRENT_WRITES;
        let now = Instant::now();
        let deadlines = [
            can_write_status.then_some(now),
            self.writer.deadline(now),
            self.gate.deadline(),
        ];
        if !self.awaited.is_empty() {
            return None;
        }
        deadlines.into_iter().flatten().min()
    }

    /// Starts the watches that a cluster without Torii Gateways and policies does not need.
    fn watch_core_kinds(&mut self) {
        self.watches_core_kinds = true;
        let context = &self.context;
        let target = self.cache.target;
        for (kind, events) in
            watches::core_objects(target, &context.client, &context.scope, &context.readiness)
        {
            self.awaited.insert(InitialList::Objects(kind));
            self.queue.add_stream(events.map(ControllerEvent::Cluster));
        }
        if target == SyncTarget::Zone {
            self.awaited.insert(InitialList::Sidecars);
            self.queue.spawn(mirror::follow(
                context.control_plane.clone(),
                vec![&Dataplane::DESCRIPTOR],
                backend_service::inbounds,
                self.queue.sink(ControllerEvent::Sidecars),
            ));
        }
    }

    fn handle(&mut self, event: ControllerEvent) {
        match event {
            ControllerEvent::Cluster(event) => {
                if let ClusterEvent::ListEnded(kind) = event {
                    self.awaited.remove(&InitialList::Objects(kind));
                }
                self.cache.apply(event);
            }
            ControllerEvent::Resources(event) => self.on_resources(event),
            ControllerEvent::Candidates(candidates) => {
                self.awaited.remove(&InitialList::Candidates);
                self.cache.set_candidates(candidates);
            }
            ControllerEvent::Sidecars(event) => {
                if event.is_complete {
                    self.awaited.remove(&InitialList::Sidecars);
                    self.cache.clear_sidecars();
                }
                for (dataplane, inbounds) in event.resources {
                    self.cache.set_sidecar(&dataplane, inbounds);
                }
            }
            ControllerEvent::Statuses(event) => {
                let keys = self.reports.on_event(event, self.cache.target);
                self.schedule_statuses(keys);
            }
            ControllerEvent::Infrastructures(infrastructures) => {
                let keys = self.reports.on_infrastructures(infrastructures);
                self.schedule_statuses(keys);
            }
            ControllerEvent::Classes(verdicts) => {
                let keys = self.reports.on_classes(verdicts);
                self.schedule_statuses(keys);
            }
        }
    }

    fn on_resources(&mut self, event: MirrorEvent<ObservedResource>) {
        if event.is_complete {
            self.awaited.remove(&InitialList::Resources);
            self.cache.clear_global();
        }
        let observed = event.map(|resource, (owner, ports)| {
            let is_own = owner == ResourceOwner::ThisCluster;
            let references = match owner {
                ResourceOwner::Global(references) => references,
                _ => Vec::new(),
            };
            self.cache.set_stored(resource, is_own);
            let ports = if is_own { Vec::new() } else { ports };
            self.cache.set_global(resource, references, ports);
            ResourceObservation {
                is_own,
                is_current: false,
            }
        });
        self.writer.observe(observed, Instant::now());
    }

    async fn reconcile(&mut self) {
        let started = Instant::now();
        let changes = self.cache.take_changes();
        self.publish_definitions(&changes.definitions);
        let report = self.forward(&changes.resources).await;
        if !changes.resources.is_empty() || report.has_failed {
            telemetry::record_reconcile(CONTROLLER, !report.has_failed, started.elapsed());
        }
        let verdicts = self
            .rejections
            .update(&changes.resources, report, &self.cache);
        self.schedule_statuses(changes.statuses.into_iter().chain(verdicts));
        if self.context.leadership.is_held() {
            self.start_status_writes();
        }
    }

    /// Writes or deletes the resources of the `changed` objects, and all others that are due.
    /// Without the Lease, it only queues them.
    async fn forward(&mut self, changed: &BTreeSet<WatchedKey>) -> FlushReport {
        for resource in changed.iter().filter_map(WatchedKey::resource) {
            self.writer.enqueue(resource);
        }
        let cache = &self.cache;
        let context = &self.context;
        self.gate.hold(changed, cache, &self.writer);
        if !context.leadership.is_held() {
            return FlushReport::default();
        }
        let released = self.gate.release(&context.client, cache).await;
        for resource in released.iter().filter_map(WatchedKey::resource) {
            self.writer.enqueue(resource);
        }
        let gate = &self.gate;
        if gate.deadline().is_none() {
            self.writer.recheck();
        }
        self.writer
            .flush(
                &context.control_plane,
                |resource| {
                    gate.restrict(resource, forwarder::desired_state(resource, cache), cache)
                },
                |resource| {
                    forwarder::read_document(resource, cache, &context.client, &context.origin)
                },
            )
            .await
    }

    fn publish_definitions(&self, gateways: &BTreeSet<WatchedKey>) {
        let Some(link) = &self.context.provisioner else {
            return;
        };
        let classes = self.cache.api_objects(WatchedKind::GatewayClass, "");
        let references = classes
            .filter_map(|(name, _)| Some((name.to_owned(), self.cache.class_reference(name)?)))
            .collect();
        link.class_references
            .send_if_modified(|all| std::mem::replace(all, references) != *all);
        link.definitions.send_if_modified(|definitions| {
            let mut is_modified = definitions.is_none();
            let definitions = definitions.get_or_insert_default();
            for key in gateways {
                let id = (key.namespace.to_string(), key.name.to_string());
                let new = self.cache.definition(key).map(Arc::new);
                is_modified |= definitions.remove(&id) != new;
                definitions.extend(new.map(|new| (id, new)));
            }
            is_modified
        });
    }
}
