//! Runs one role of a node after another. Each starts from the store alone, as after a restart, so no
//! component has to know about elections.

use std::sync::Arc;

use torii_api::{Api, ServerInfo, router_with};
use torii_cluster::{ClusterKind, members};
use torii_resource::Mode;
use torii_runtime::{Readiness, TaskRule, Tasks};
use torii_telemetry::diagnostics;

use super::{Node, SHUTDOWN_TIMEOUT, serve};
use crate::cluster::forward::Forwarder;
use crate::cluster::role::Role;
use crate::cluster::routing::{CurrentRouters, Port};
use crate::cluster::{self, ZoneCluster};
use crate::metrics;
use crate::ports::ZoneRouters;
use crate::storage::replica;

/// Runs until the process stops.
pub(super) async fn run(
    node: &Node,
    cluster: &ZoneCluster,
    routers: &CurrentRouters,
    process: &Tasks,
) {
    process.spawn(
        "shared settings",
        TaskRule::LOOP,
        cluster.settings.clone().run(),
    );
    let store = cluster.members.store();
    let shutdown = process.shutdown();
    let mut next = shutdown
        .token()
        .run_until_cancelled_owned(Role::current(store))
        .await;
    while let Some(role) = next {
        let tasks = Tasks::new(shutdown.child());
        let stop = tasks.shutdown().token();
        let serving = async {
            routers.set(Some(start(node, cluster, &role, &tasks).await));
            role.next(store).await
        };
        next = stop.run_until_cancelled(Box::pin(serving)).await;
        if next.is_some() {
            routers.set(None);
        }
        stop.cancel();
        // Only a task that has failed gives a reason.
        if let Some(failure) = tasks.shutdown().reason() {
            shutdown.stop(failure);
        }
        tasks.join(SHUTDOWN_TIMEOUT).await;
    }
}

async fn start(node: &Node, cluster: &ZoneCluster, role: &Role, tasks: &Tasks) -> ZoneRouters {
    let store = cluster.members.store();
    match role {
        Role::Leader(term) => {
            tracing::info!(term, "leading the zone");
            if let Err(error) = cluster.settings.publish().await {
                tracing::warn!(%error, "failed to store this node's changed settings");
            }
            let fenced = store.for_term(*term);
            tasks.spawn_loop(
                "commit index",
                cluster::persist_commit_index(fenced.clone()),
            );
            serve(
                node,
                &Arc::new(cluster.settings.effective()),
                &fenced,
                tasks,
                true,
            )
        }
        Role::Follower(leader) => {
            tracing::info!(leader = %leader.name, "forwarding to the zone's leader");
            follow(node, cluster, leader, tasks)
        }
        Role::Leaderless => {
            tracing::warn!("no quorum; serving from this node's replica");
            serve(
                node,
                &Arc::new(cluster.settings.effective()),
                &store.without_leader(),
                tasks,
                false,
            )
        }
    }
}

fn follow(
    node: &Node,
    cluster: &ZoneCluster,
    leader: &torii_store::Node,
    tasks: &Tasks,
) -> ZoneRouters {
    let store = cluster.members.store().clone();
    let zone = &node.config.name;
    tasks.spawn_loop("handover", cluster.replace_cut_off_leader());
    let api = Api::new(
        store.clone(),
        Mode::Zone(zone.clone()),
        node.keys.clone(),
        ServerInfo::for_current_process(zone),
    )
    .with_audit_log(node.audit_log.clone());
    let routes = members::routes(ClusterKind::Zone).with_extension(cluster.members.clone());
    let local = router_with(api, routes);

    // Rolling restarts wait for readiness, so they never stop two nodes that the quorum needs.
    let readiness = Readiness::new();
    let gate = readiness.register("follower");
    let membership = cluster.membership.clone();
    tasks.spawn_loop("readiness", async move {
        gate.block("this node is catching up with the cluster");
        membership.wait().await;
        store.wait_until_active().await;
        gate.block("the zone has not yet synced from a global control plane");
        cluster::wait_for(&store, replica::has_synced).await;
        gate.clear();
    });

    let forwarder = Arc::new(Forwarder {
        leader: leader.clone(),
        dialer: cluster.dialer.clone(),
        sans: node.identity.sans.clone(),
        stop: tasks.shutdown().token(),
    });
    ZoneRouters {
        runs_engine: false,
        dataplane: forwarder.router(Port::Dataplane, None),
        api: forwarder.router(Port::Api, Some(local.clone())),
        http: forwarder.router(Port::Http, Some(local)),
        diagnostics: diagnostics::router(
            readiness,
            node.telemetry.clone().without(metrics::ENGINE_METRICS),
        ),
    }
}
