//! Starts, pauses and stops the controllers as this replica gains and loses the Lease.
//!
//! A lost Lease stops all writes at once. The watches continue, because the usual cause is an
//! overloaded API server, which listing everything again would keep overloaded.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::task::JoinSet;
use torii_resource::Mode;
use torii_runtime::Backoff;

use super::{Replica, Started, gateway_settings};
use crate::cluster::{Leadership, ReadinessHold, WatchReadiness};
use crate::connections::ControlPlaneClients;
use crate::control_plane::ConnectedControlPlane;
use crate::events::EventRecorder;
use crate::gateway_api::{self, GatewayApiContext, ProvisionerLink, unstored_endpoints};
use crate::gateway_instance::{self, InstanceContext};
use crate::global_gateways::{self, GatewayCopier};
use crate::leader_election::{LeaderElector, Term};
use crate::placement::ControlPlanePods;
use crate::pods::{self, PodContext, PodOrigin, PodTokenExchange};
use crate::recovery::StateSecret;
use crate::resource_sync::{self, ClusterOrigin, ResourceSyncContext};
use crate::standby::Duty;
use crate::{ca_publisher, gateway_provisioner, ingress_address, join_tokens, placement, webhook};

/// Time without the Lease after which the controllers stop. Their pending work grows until then.
const MAX_PAUSE: Duration = Duration::from_secs(300);

impl Replica {
    /// Lets the controllers write whenever this replica holds the Lease. Releases `hold` when
    /// another replica is the leader, or when the controllers' watches hold back readiness in its
    /// place. Returns if this replica must never lead, because its state is out of date.
    pub(super) async fn lead(
        &self,
        clients: &ControlPlaneClients,
        started: &Started,
        elector: &mut LeaderElector,
        mut hold: ReadinessHold,
    ) {
        let prepare = async {
            hold.explain("the control plane node has no quorum");
            clients.primary.client.wait_for_quorum().await;
            hold.explain("the restored zone is receiving the cluster's objects");
            Box::pin(self.catch_up(clients, started)).await
        };
        let mut forwarding = tokio::select! {
            forwarding = prepare => forwarding,
            never = elector.watch() => match never {},
        };
        self.set_duty(Duty::Serving);
        hold.explain("the Lease has not been read");
        let (is_leader, leadership) = Leadership::new();
        let set_leader = |value| {
            is_leader.send_replace(value);
            self.set_duty(if value { Duty::Leading } else { Duty::Serving });
        };
        let mut controllers = JoinSet::new();
        let mut last_term = Term::default();
        loop {
            let on_wait = |error: Option<&str>| match error {
                Some(error) => hold.explain(error),
                None => hold.release(),
            };
            let term = wait_paused(elector.acquire(on_wait), &mut controllers).await;
            if term != last_term
                && let Some(standby) = &self.standby
            {
                tokio::select! {
                    is_superseded = standby.is_superseded() => if is_superseded {
                        return;
                    },
                    () = elector.hold() => continue,
                }
            }
            forwarding.shutdown().await;
            if term != last_term && elector.was_recently_disconnected() {
                // The caches may lack objects that another leader has written to the control plane.
                // Their resources would be deleted.
                controllers.shutdown().await;
            }
            last_term = term;
            set_leader(true);
            if controllers.is_empty() {
                tracing::info!("acquired Lease; starting controllers");
                controllers = self.start_controllers(clients, started, &leadership);
            } else {
                tracing::info!("acquired Lease; resuming controllers");
            }
            let mut tasks = self.start_leader_tasks(clients, started, &leadership);
            hold.release();
            let has_exited = tokio::select! {
                () = elector.hold() => false,
                _ = controllers.join_next() => true,
                _ = tasks.join_next() => true,
            };
            set_leader(false);
            tasks.shutdown().await;
            if has_exited {
                tracing::error!("a leader task exited unexpectedly; restarting controllers");
                controllers.shutdown().await;
                tokio::time::sleep(Duration::from_secs(1)).await;
            } else {
                tracing::warn!("lost Lease; pausing controllers");
            }
        }
    }

    /// Starts the tasks that every replica runs, because the zone's leader need not be in the pod that holds the
    /// Lease. Dropping the set stops them.
    pub(super) fn start_replica_tasks(
        &self,
        clients: &ControlPlaneClients,
        started: &Started,
    ) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        if let Some(zone) = clients.zone() {
            let client = self.client.clone();
            let scope = self.scope.clone();
            let zone = zone.client.clone();
            let start =
                move || unstored_endpoints::run(client.clone(), scope.clone(), zone.clone());
            tasks.spawn(supervise(unstored_endpoints::TASK, start));
        }
        if let Some(socket) = self.flags.kuma.kuma_token_socket.clone()
            && let Some(zone) = clients.zone()
            && let Some(namespaces) = &started.namespaces
        {
            let exchange = PodTokenExchange {
                client: self.client.clone(),
                zone: zone.client.clone(),
                namespaces: namespaces.clone(),
                system_namespace: self.flags.namespace.clone(),
                flags: self.flags.kuma.clone(),
            };
            let start = move || exchange.clone().serve(socket.clone());
            tasks.spawn(supervise("token exchange", start));
        }
        tasks
    }

    /// Starts the tasks that read only a few objects, and so end with the Lease. None returns.
    /// Dropping the set stops them.
    fn start_leader_tasks(
        &self,
        clients: &ControlPlaneClients,
        started: &Started,
        leadership: &Leadership,
    ) -> JoinSet<()> {
        let flags = &self.flags;
        let client = leadership.fence_client(&self.client);
        let mut tasks = JoinSet::new();
        if let Some(stateful_set) = &flags.stateful_set {
            tasks.spawn(join_tokens::run(
                client.clone(),
                clients.primary.client.fenced_by(leadership),
                flags.namespace.clone(),
                stateful_set.clone(),
            ));
        }
        if let Some(name) = flags
            .stateful_set
            .as_ref()
            .or(flags.standby.deployment.as_ref())
        {
            let replicas = ControlPlanePods {
                namespace: flags.namespace.clone(),
                name: name.clone(),
                needs_quorum: flags.stateful_set.is_some(),
            };
            tasks.spawn(placement::run(
                client.clone(),
                clients.primary.client.fenced_by(leadership),
                replicas,
                clients.zone().map(|_| self.scope.clone()),
            ));
            for node in std::iter::once(&clients.primary).chain(&clients.zone) {
                let secret = StateSecret::new(
                    client.clone(),
                    &flags.namespace,
                    &self.identity,
                    node.status.role,
                    &node.data_dir,
                );
                tasks.spawn(secret.run(node.client.clone()));
            }
        }
        tasks.spawn(webhook::sync_ca_bundle(
            client.clone(),
            flags.webhook_configuration.clone(),
            Arc::clone(&started.webhook_ca),
            ReadinessHold::new(&self.readiness, "webhook caBundle"),
        ));
        let (Some(zone), Some(namespaces)) = (clients.zone(), &started.namespaces) else {
            return tasks;
        };
        let namespace = flags.namespace.clone();
        let ca = zone.ca.clone();
        tasks.spawn(ca_publisher::publish(client.clone(), namespace, ca));
        tasks.spawn(pods::lost_proxies::run(
            client.clone(),
            self.scope.clone(),
            zone.client.fenced_by(leadership),
        ));
        let copier = GatewayCopier {
            scope: self.scope.clone(),
            client: client.clone(),
            zone: zone.client.fenced_by(leadership),
            namespaces: namespaces.clone(),
        };
        let start = move || copier.clone().run();
        tasks.spawn(supervise(global_gateways::CONTROLLER, start));
        if let Some(service) = flags.ingress_service.clone() {
            let origin = pod_origin(&started.origin, zone);
            let zone = zone.client.fenced_by(leadership);
            tasks.spawn(ingress_address::run(client, zone, origin, service));
        }
        tasks
    }

    /// Starts the controllers that have caches, and so pause without the Lease. None returns.
    /// Dropping the set stops them.
    fn start_controllers(
        &self,
        clients: &ControlPlaneClients,
        started: &Started,
        leadership: &Leadership,
    ) -> JoinSet<()> {
        let client = leadership.fence_client(&self.client);
        let origin = &started.origin;
        let mut tasks = JoinSet::new();
        let readiness = WatchReadiness {
            process: self.readiness.clone(),
            leadership: leadership.clone(),
        };
        let (events, event_writer) = EventRecorder::new(client.clone(), leadership.clone());
        tasks.spawn(event_writer);
        let replaces_kuma = self.flags.kuma.kuma_token_socket.is_some();
        for (target, kinds) in clients.sync_targets() {
            let context = ResourceSyncContext {
                client: client.clone(),
                leadership: leadership.clone(),
                scope: self.scope.clone(),
                readiness: readiness.clone(),
                control_plane: target.client.fenced_by(leadership),
                kinds,
                writes_status: !replaces_kuma,
                origin: origin.clone(),
                events: events.clone(),
                settled: None,
            };
            let start = move || resource_sync::start(context.clone());
            tasks.spawn(supervise(resource_sync::CONTROLLER, start));
        }
        let link = ProvisionerLink::default();
        for target in std::iter::once(&clients.primary).chain(&clients.zone) {
            let context = GatewayApiContext {
                client: client.clone(),
                leadership: leadership.clone(),
                scope: self.scope.clone(),
                readiness: readiness.clone(),
                control_plane: target.client.fenced_by(leadership),
                origin: origin.clone(),
                is_shared: clients.is_shared(),
                provisioner: (target.mode() != Mode::Global).then(|| link.clone()),
                events: Some(events.clone()),
            };
            let start = move || gateway_api::start(context.clone());
            tasks.spawn(supervise(gateway_api::CONTROLLER, start));
        }
        let (Some(zone), Some(namespaces)) = (clients.zone(), &started.namespaces) else {
            return tasks;
        };
        let context = PodContext {
            client: client.clone(),
            leadership: leadership.clone(),
            scope: self.scope.clone(),
            readiness: readiness.clone(),
            namespaces: namespaces.clone(),
            zone: zone.client.fenced_by(leadership),
            ca: zone.ca.clone(),
            origin: pod_origin(origin, zone),
            events: events.clone(),
        };
        tasks.spawn(supervise(pods::CONTROLLER, move || {
            pods::start(context.clone())
        }));
        let context = InstanceContext {
            client,
            leadership: leadership.clone(),
            scope: self.scope.clone(),
            readiness,
            namespaces: namespaces.clone(),
            zone: zone.client.fenced_by(leadership),
            ca: zone.ca.clone(),
            settings: gateway_settings(&self.flags, zone, origin.cluster.clone()),
            events,
        };
        let shared = context.clone();
        let start = move || gateway_provisioner::start(shared.clone(), link.clone());
        tasks.spawn(supervise(gateway_provisioner::CONTROLLER, start));
        // It would replace the pods of Kuma's gateways.
        if !replaces_kuma {
            let start = move || gateway_instance::start(context.clone());
            tasks.spawn(supervise(gateway_instance::CONTROLLER, start));
        }
        tasks
    }
}

/// Waits for `acquire`, and stops the paused `controllers` if that takes longer than [`MAX_PAUSE`].
async fn wait_paused<T>(acquire: impl Future<Output = T>, controllers: &mut JoinSet<()>) -> T {
    let mut acquire = pin!(acquire);
    if !controllers.is_empty() {
        if let Ok(acquired) = tokio::time::timeout(MAX_PAUSE, &mut acquire).await {
            return acquired;
        }
        tracing::info!("Lease was not regained; stopping controllers");
        controllers.shutdown().await;
    }
    acquire.await
}

pub(super) fn pod_origin(origin: &ClusterOrigin, zone: &ConnectedControlPlane) -> PodOrigin {
    PodOrigin {
        cluster: origin.cluster.clone(),
        zone: zone.status.name.clone(),
        namespace: origin.namespace.clone(),
    }
}

/// Starts a controller at once. The returned future runs it, and restarts it with backoff if it
/// exits or panics, without affecting the others. It never ends.
pub(super) fn supervise<F>(name: &'static str, start: impl Fn() -> F) -> impl Future<Output = ()>
where
    F: Future<Output = ()>,
{
    const MAX_BACKOFF: Duration = Duration::from_secs(60);
    let mut backoff = Backoff::new(Duration::from_secs(1), MAX_BACKOFF);
    let mut controller = Box::pin(start());
    async move {
        loop {
            let started = tokio::time::Instant::now();
            // The controller's state is dropped with it, so unwinding is safe.
            let _ = AssertUnwindSafe(controller).catch_unwind().await;
            tracing::error!(
                controller = name,
                "controller exited unexpectedly; restarting"
            );
            if started.elapsed() > MAX_BACKOFF {
                backoff.reset();
            }
            backoff.wait().await;
            controller = Box::pin(start());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn controllers_stop_only_after_long_pause() {
        let mut controllers = JoinSet::new();
        controllers.spawn(std::future::pending());
        wait_paused(tokio::time::sleep(MAX_PAUSE / 2), &mut controllers).await;
        assert_eq!(controllers.len(), 1);
        wait_paused(tokio::time::sleep(MAX_PAUSE * 2), &mut controllers).await;
        assert!(controllers.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn supervise_restarts_controller_after_exit_or_panic() {
        let starts = Cell::new(0);
        let controller = supervise("test", async || {
            starts.set(starts.get() + 1);
            assert!(starts.get() != 2, "test panic");
        });
        let others = async {
            while starts.get() < 3 {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        tokio::select! {
            () = controller => panic!("the supervisor exited"),
            () = others => {}
        }
    }
}
