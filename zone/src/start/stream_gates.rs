//! Turns the streams of proxies away while this node should not serve them.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::{self, Next};
use futures::StreamExt as _;
use http_body_util::{BodyStream, StreamBody};
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep};
use torii_api_types::maintenance::AWAITS_CLUSTER_FILE;
use torii_runtime::Readiness;

use super::kuma_import;
use crate::kds_client::{KdsClient, KdsClientStatus, KumaImport};

/// A node without a leader serves proxies for this many seconds, and then pauses.
const SERVING_SECONDS: u64 = 20;
/// Long enough for Envoy to connect again, and be refused.
const PAUSE_SECONDS: u64 = 2;

/// Ends the streams now and then, and briefly refuses ADS, so that agents try their other addresses. A
/// node without a leader cannot tell whether the others have one, and go on without it.
pub(super) fn pause_periodically(streams: Router) -> Router {
    let started = Instant::now();
    streams.layer(middleware::from_fn(
        move |request: Request, next: Next| async move {
            // Begin with a pause, or the proxies of a node that was just cut off would all stay.
            let second =
                (started.elapsed().as_secs() + SERVING_SECONDS) % (SERVING_SECONDS + PAUSE_SECONDS);
            let remaining = if second < SERVING_SECONDS {
                SERVING_SECONDS - second
            } else if request
                .uri()
                .path()
                .starts_with("/envoy.service.discovery.")
            {
                return tonic::Status::unavailable("this node of the zone has no quorum")
                    .into_http::<Body>();
            } else {
                // By then, the agent has chosen its node.
                PAUSE_SECONDS
            };
            let pause = Box::pin(sleep(Duration::from_secs(remaining)));
            let response = next.run(request).await;
            if response.headers().contains_key("grpc-status") {
                return response;
            }
            response.map(|body| Body::new(StreamBody::new(BodyStream::new(body).take_until(pause))))
        },
    ))
}

/// Refuses the streams of proxies until the zone has rendered its first state. A zone that has only
/// its own keys and resources would accept some of them, and remove their listeners.
pub(super) fn refuse_until_ready(
    streams: Router,
    readiness: Readiness,
    status: tokio::sync::watch::Receiver<KdsClientStatus>,
) -> Router {
    streams.layer(middleware::from_fn(move |request: Request, next: Next| {
        let blockers = readiness.status();
        let import = status.borrow().kuma_import;
        async move {
            let reason = if blockers.is_empty() && import == KumaImport::Settled {
                return next.run(request).await;
            } else if import.is_held()
                && blockers
                    .iter()
                    .all(|(name, _)| name == kuma_import::BLOCKER)
            {
                "the zone is waiting for the resources of the Kuma zone that it replaces"
            } else {
                "the zone has not yet synced from a global control plane"
            };
            tonic::Status::unavailable(reason).into_http::<Body>()
        }
    }))
}

/// Refuses the streams of proxies until a zone that `torii-kube` has restored has processed the
/// cluster's objects. Without them, it would remove the proxies' routes.
pub(super) fn refuse_until_restored(streams: Router, zone: &KdsClient) -> Router {
    let marker = zone.config.data_dir.join(AWAITS_CLUSTER_FILE);
    if !marker.exists() {
        return streams;
    }
    let store = zone.store.clone();
    let progress = zone.engine.progress();
    let processed = Arc::new(OnceCell::<()>::new());
    streams.layer(middleware::from_fn(move |request: Request, next: Next| {
        let is_waiting = !processed.initialized() && marker.exists();
        let revision = store.view().revision();
        let mut progress = progress.clone();
        let processed = Arc::clone(&processed);
        async move {
            if is_waiting {
                let reason = "the zone is waiting for the objects of its Kubernetes cluster";
                return tonic::Status::unavailable(reason).into_http::<Body>();
            }
            let catch_up = async move {
                // Fails only while the zone stops.
                let _ = progress
                    .wait_for(|progress| progress.local_revision >= revision)
                    .await;
            };
            processed.get_or_init(|| catch_up).await;
            next.run(request).await
        }
    }))
}
