//! Rotates the CA of a control plane in phases, so that no node, zone, proxy or user loses access.
//!
//! The current phase is part of the replicated state, so a rotation resumes after a crash. `plan`
//! computes the next phase, `routes` serves the operator's requests, and `node` applies each phase
//! on this node. Zones receive the new trust bundle over KDS, and proxies on the stream of their
//! agent. CLI contexts detect it from a response header.

mod node;
mod plan;
mod routes;

use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use tokio::sync::watch;
use torii_store::Store;

use crate::ClusterKind;
use crate::ca_state::AppliedTrustBundle;
use crate::members::Members;

pub use self::node::watch_ca_rotation;
pub use self::plan::{CaClient, CaClientState, ca_resource_keys};
pub use self::routes::{CaRotator, routes};

/// Follows the rotation state that a node has applied, which is `None` until the first rotation.
pub type AppliedWatch = watch::Receiver<Option<Arc<AppliedTrustBundle>>>;

/// A process that presents certificates from the CA. Cheap to clone.
#[derive(Clone, Debug)]
pub struct CaNode {
    kind: ClusterKind,
    store: Store,
    /// The CA certificate (PEM) until the first rotation.
    initial_ca_pem: Arc<str>,
    applied: watch::Sender<Option<Arc<AppliedTrustBundle>>>,
    /// Its membership and its node directory. `None` for a zone without a peer port.
    member: Option<(Members, PathBuf)>,
}

impl CaNode {
    /// Describes the member of a cluster whose node directory is `dir`.
    pub fn of_member(members: &Members, dir: PathBuf) -> Self {
        Self {
            kind: members.kind(),
            store: members.store().clone(),
            initial_ca_pem: members.initial_ca_pem().into(),
            applied: members.trust().applied.clone(),
            member: Some((members.clone(), dir)),
        }
    }

    /// Describes a zone without a peer port, which has started with the CA certificate `ca_pem`.
    pub fn of_single_zone(store: &Store, ca_pem: &str) -> Self {
        Self {
            kind: ClusterKind::Zone,
            store: store.clone(),
            initial_ca_pem: ca_pem.into(),
            applied: watch::Sender::new(None),
            member: None,
        }
    }

    /// Subscribes to the rotation state that this node has applied.
    pub fn subscribe(&self) -> AppliedWatch {
        self.applied.subscribe()
    }

    /// Returns the names of all nodes, and that of this one.
    fn names(&self) -> (Vec<String>, String) {
        match &self.member {
            Some((members, _)) => (members.names(), members.name().to_owned()),
            None => (vec![self.kind.to_string()], self.kind.to_string()),
        }
    }
}

/// Response header with the digest of the trust bundle. A client fetches the bundle again when the
/// digest changes.
const DIGEST_HEADER: &str = "torii-trust-bundle";

/// Adds the trust bundle digest to every response, starting with the first rotation.
pub fn with_digest_header(router: Router, node: &CaNode) -> Router {
    router.layer(from_fn_with_state(node.subscribe(), add_digest_header))
}

async fn add_digest_header(
    State(applied): State<AppliedWatch>,
    request: Request,
    next: Next,
) -> Response {
    let mut response = next.run(request).await;
    let digest = applied
        .borrow()
        .as_ref()
        .and_then(|applied| HeaderValue::from_str(&applied.digest).ok());
    if let Some(digest) = digest {
        response.headers_mut().insert(DIGEST_HEADER, digest);
    }
    response
}
