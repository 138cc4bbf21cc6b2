//! Turns the streams of proxies away while this node should not serve them.

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::{self, Next};
use torii_runtime::Readiness;

use super::kuma_import;
use crate::kds_client::KdsClientStatus;

/// Refuses the streams of proxies until the zone has rendered its first state. A zone that has only
/// its own keys and resources would accept some of them, and remove their listeners.
pub(super) fn refuse_until_ready(
    streams: Router,
    readiness: Readiness,
    status: tokio::sync::watch::Receiver<KdsClientStatus>,
) -> Router {
    streams.layer(middleware::from_fn(move |request: Request, next: Next| {
        let (blockers, awaits_import) = (readiness.status(), status.borrow().awaits_import);
        async move {
            let reason = if blockers.is_empty() && !awaits_import {
                return next.run(request).await;
            } else if blockers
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
