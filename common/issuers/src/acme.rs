//! Orders and renews the certificates of the ACMECertificates that were written at this control plane.
//!
//! Only the leader orders, with one task for each certificate. All progress is in the store, so
//! another leader continues an order. Gateways answer HTTP-01 challenges without state, from the
//! account's thumbprint in the ACMEStatus. For DNS-01, the task publishes the records itself.

mod backlog;
mod ca;
mod dns;
mod dns01;
mod job;
mod reconciler;
mod renewal;
mod routes;
mod state;
mod worker;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use torii_reconcile::ReconcileStatus;
use torii_resource::gateway_api::NamespacedName;
use torii_resource::gateway_api::status::ObjectStatus;
use torii_store::StoreEvent;

use crate::IssuerContext;
use crate::workers::{GroupLimit, Workers};
use job::JobIndex;
use reconciler::AcmeReconciler;
use worker::Shared;

/// The limit is not shared, because a slow CA would delay the certificates of the others.
const MAX_ORDERS_PER_ACCOUNT: usize = 8;
/// Delay before a new leader tries again to read the latest state.
const READ_RETRY_DELAY: Duration = Duration::from_millis(500);

/// Runs the controller until the store stops. `certificate_status` returns what the gateways say
/// about an ACMECertificate of this control plane.
pub async fn run(
    context: IssuerContext,
    reconcile_status: ReconcileStatus,
    certificate_status: impl Fn(&NamespacedName) -> Option<Arc<ObjectStatus>> + Send + Sync + 'static,
) {
    let store = context.store.clone();
    let trigger = Notify::new();
    let reconciler = AcmeReconciler::new(context.clone());
    let shared = Arc::new(Shared {
        context,
        certificate_status: Box::new(certificate_status),
        orders: GroupLimit::new(MAX_ORDERS_PER_ACCOUNT),
        registrations: GroupLimit::new(1),
    });
    tokio::select! {
        () = torii_reconcile::run(store, reconciler, reconcile_status, &trigger) => {}
        () = order_while_leader(&shared) => {}
    }
}

async fn order_while_leader(shared: &Arc<Shared>) {
    let store = &shared.context.store;
    let mut members = store.members();
    let mut losses = store.members();
    while members
        .wait_for(|members| members.is_leader())
        .await
        .is_ok()
    {
        let lost = async {
            losses
                .wait_for(|members| !members.is_leader())
                .await
                .is_ok()
        };
        tokio::select! {
            () = run_workers(shared) => return,
            is_running = lost => if !is_running {
                return;
            },
        }
    }
}

/// Returns when the store stops.
async fn run_workers(shared: &Arc<Shared>) {
    let IssuerContext { store, mode, .. } = &shared.context;
    // A new leader may not have applied the certificate that its predecessor stored.
    while store.linearizable().await.is_err() {
        tokio::time::sleep(READ_RETRY_DELAY).await;
    }
    let mut workers = Workers::new();
    let run = |job| worker::run(Arc::clone(shared), job);
    loop {
        let view = store.view();
        let mut watch = store.watch(view.revision());
        let mut index = JobIndex::new(&view, mode);
        workers.sync(index.all(&view, mode), run);
        drop(view);
        loop {
            let batch = match watch.next().await {
                Some(StoreEvent::Batch(batch)) => batch,
                Some(StoreEvent::Snapshot(_)) => break,
                None => return,
            };
            let view = store.view();
            let changed = batch.changes.iter().map(|change| &change.key);
            for key in index.update(&view, mode, changed) {
                let job = index.job(&view, mode, &key);
                workers.set(key, job, run);
            }
        }
    }
}
