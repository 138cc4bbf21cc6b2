//! Collects the inputs for explaining an outbound request.

use torii_api_types::explain::OutboundQuery;
use torii_mesh::{Index, ProxyId, SidecarView, UnresolvedReason};

/// Error returned when an [`OutboundQuery`] does not refer to a sidecar.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutboundQueryError {
    /// The proxy is a builtin gateway.
    #[error("{0} is a builtin gateway, not a sidecar; use --proxy {0}")]
    Gateway(ProxyId),
    /// The proxy does not exist.
    #[error("Dataplane {0} not found. Run `torii get dataplanes` to list Dataplanes")]
    NotFound(ProxyId),
}

/// All inputs needed to explain an outbound request.
#[derive(Clone, Debug)]
pub struct OutboundContext {
    /// The renderer's view of the sidecar.
    pub view: SidecarView,
    /// Why the sidecar cannot resolve the hostname, if a resource requests that hostname.
    pub unresolved: Option<UnresolvedReason>,
}

impl OutboundContext {
    /// Collects the inputs for `query` from `index`.
    ///
    /// # Errors
    /// Returns an error if the proxy does not exist or is not a sidecar.
    pub fn new(index: &Index, query: &OutboundQuery) -> Result<Self, OutboundQueryError> {
        let id = ProxyId {
            mesh: query.mesh.clone(),
            name: query.proxy.clone(),
        };
        let Some(view) = index.sidecar(&id) else {
            return Err(match index.view(&id) {
                Some(_) => OutboundQueryError::Gateway(id),
                None => OutboundQueryError::NotFound(id),
            });
        };
        Ok(Self {
            unresolved: index.unresolved_reason(&id, &hostname(query)),
            view,
        })
    }
}

/// Returns the query's host in lowercase and without a trailing dot.
pub(super) fn hostname(query: &OutboundQuery) -> String {
    query.host.trim_end_matches('.').to_ascii_lowercase()
}
