//! Question and answer, for people and, written down by serde, for programs. Decides nothing.

use serde::{Deserialize, Serialize};

use torii_mesh::{Index, ProxyId, SidecarView, UnresolvedReason};

use crate::explain::request::GatewayRequest;
use crate::explain::trace::{BackendTrace, NormalizedRequest};

/// A question about a request of an application, as it goes over REST.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OutboundQuery {
    /// Mesh of the proxy beside the application.
    pub mesh: String,
    /// Name of its Dataplane.
    pub proxy: String,
    /// Host that the application connects to: that of its URL, whatever its Host header says.
    pub host: String,
    /// The request. Its port is that of its scheme when it has none.
    pub request: GatewayRequest,
}

/// Why a question about an application has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutboundQueryError {
    /// The proxy is a gateway of ours.
    #[error("{0} is a builtin gateway, which has no application beside it: ask with --proxy {0}")]
    Gateway(ProxyId),
    /// No such proxy exists.
    #[error("there is no Dataplane {0} here: `torii get dataplanes` shows those that there are")]
    Nobody(ProxyId),
}

/// Scene of a question: all that its answer depends on.
#[derive(Clone, Debug)]
pub struct OutboundContext {
    /// The proxy as its generator sees it.
    pub view: SidecarView,
    /// Why the proxy does not know the name, if it does not and somebody wants it.
    pub absence: Option<UnresolvedReason>,
}

impl OutboundQuery {
    /// The proxy that is meant.
    pub fn id(&self) -> ProxyId {
        ProxyId {
            mesh: self.mesh.clone(),
            name: self.proxy.clone(),
        }
    }

    /// The host as DNS compares it.
    pub(super) fn name(&self) -> String {
        self.host.trim_end_matches('.').to_ascii_lowercase()
    }

    /// Gathers all that the answer depends on.
    ///
    /// # Errors
    /// When no application is beside such a proxy.
    pub fn scene(&self, index: &Index) -> Result<OutboundContext, OutboundQueryError> {
        let id = self.id();
        let Some(view) = index.sidecar(&id) else {
            return Err(match index.view(&id) {
                Some(_) => OutboundQueryError::Gateway(id),
                None => OutboundQueryError::Nobody(id),
            });
        };
        Ok(OutboundContext {
            absence: index.name_absence(&id, &self.name()),
            view,
        })
    }
}

/// The way of a request from an application, step by step.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OutboundExplanation {
    /// The proxy beside the application, `MESH/NAME`.
    pub proxy: String,
    /// The request.
    pub request: NormalizedRequest,
    /// Name in the mesh of what the application asks for; none: it asks for an address, or for a name that is not the mesh's.
    pub name: Option<String>,
    /// Address and port that the application connects to; none: only its machine's DNS knows.
    pub address: Option<String>,
    /// The proxy's listener that takes the connection; none: none is for it.
    pub listener: Option<String>,
    /// Protocol that the proxy takes the connection for: `http`, `tcp`, …
    pub protocol: Option<String>,
    /// The TrafficRoute that decides, and its rule; none: the connection goes where the name says.
    pub route: Option<String>,
    /// Outcome of the request.
    pub outcome: OutboundOutcome,
    /// Notes on whatever else is worth knowing.
    pub notes: Vec<String>,
}

/// Outcome of a request from an application.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum OutboundOutcome {
    /// The request goes to services.
    Sent {
        /// Each with its share. One with a problem does not answer.
        backends: Vec<BackendTrace>,
    },
    /// The request leaves as if there were no mesh.
    Past {
        /// Why.
        reason: String,
    },
    /// No connection is made.
    Refused {
        /// Why.
        reason: String,
    },
}

impl Default for OutboundOutcome {
    fn default() -> Self {
        Self::Refused {
            reason: String::new(),
        }
    }
}

impl OutboundOutcome {
    /// Whether a service can answer.
    pub fn answers(&self) -> bool {
        let Self::Sent { backends } = self else {
            return false;
        };
        backends.iter().any(|backend| backend.problem.is_none())
    }
}
