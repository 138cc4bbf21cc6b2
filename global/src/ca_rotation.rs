//! The authority (CA) of the cluster can be succeeded by another one, in steps that cut nobody off. Where that is, is in the
//! replicated state, so that every step goes on after a crash.
//!
//! `plan` decides, `routes` takes the operator's word, `follow` is what each node does about it. Zones learn of it by KDS,
//! contexts of users with the answers that they get.

mod node;
mod plan;
mod routes;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use tokio::sync::watch;

pub use torii_api_types::ca::{CaRotationRequest, CaStatus, TrustBundleAck};

pub(crate) use self::node::follow;
pub(crate) use self::plan::own_keys;
pub(crate) use self::routes::routes;
pub use crate::ca_state::CaRotationPhase;
use crate::ca_state::{AppliedTrustBundle, CurrentTrust};

/// Header of answers: another digest means that there are other authorities to trust.
const HEADER: &str = "torii-authorities";

/// Has every answer say which authorities there are to trust, once there was more than one.
pub(crate) fn told(router: Router, present: &CurrentTrust) -> Router {
    router.layer(from_fn_with_state(present.taken(), tell))
}

async fn tell(
    State(taken): State<watch::Receiver<Option<Arc<AppliedTrustBundle>>>>,
    request: Request,
    next: Next,
) -> Response {
    let mut response = next.run(request).await;
    let digest = taken
        .borrow()
        .as_ref()
        .and_then(|taken| HeaderValue::from_str(&taken.digest).ok());
    if let Some(digest) = digest {
        response.headers_mut().insert(HEADER, digest);
    }
    response
}
