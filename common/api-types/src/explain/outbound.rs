//! Request and response types for explaining an outbound request.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::explain::request::GatewayRequest;
use crate::explain::trace::{BackendTrace, NormalizedRequest};

/// REST request to explain an application's outbound request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OutboundQuery {
    /// Mesh of the sidecar.
    pub mesh: String,
    /// Name of the sidecar's Dataplane.
    pub proxy: String,
    /// Host in the URL, which the application connects to regardless of the Host header.
    pub host: String,
    /// The HTTP request. The port defaults to that of the scheme.
    pub request: GatewayRequest,
}

/// Step-by-step explanation of an application's outbound request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OutboundExplanation {
    /// The sidecar, as `MESH/NAME`.
    pub proxy: String,
    /// The request being explained.
    pub request: NormalizedRequest,
    /// The requested mesh hostname. `None` for an IP address or a hostname outside the mesh.
    pub name: Option<String>,
    /// Address and port that the application connects to. `None` if the sidecar does not resolve
    /// the hostname.
    pub address: Option<String>,
    /// The sidecar listener that accepts the connection, if any.
    pub listener: Option<String>,
    /// Protocol that the listener uses for the connection: `http`, `tcp`, …
    pub protocol: Option<String>,
    /// The TrafficRoute and rule that apply. `None` if the connection goes directly to the
    /// hostname's service.
    pub route: Option<String>,
    /// The timeouts and retries of an HTTP request, if a targetRef policy sets any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Box<super::RequestLimits>>,
    /// Outcome of the request.
    pub outcome: OutboundOutcome,
    /// Additional notes and configuration errors.
    pub notes: Vec<String>,
}

/// Outcome of a request from an application.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum OutboundOutcome {
    /// The request is routed to services.
    Sent {
        /// The backends with their traffic shares. Requests to a backend that has a problem fail.
        backends: Vec<BackendTrace>,
    },
    /// The sidecar responds with a redirect.
    Redirected {
        /// The response status.
        status: u16,
        /// Value of the `Location` header.
        location: String,
    },
    /// The request bypasses the mesh.
    #[serde(rename = "past")]
    Passthrough {
        /// Why the mesh does not handle the request.
        reason: String,
    },
    /// The connection fails.
    Refused {
        /// Why the connection fails.
        reason: String,
    },
    /// A value from a later version of Torii.
    #[serde(other)]
    Unknown,
}

impl Default for OutboundOutcome {
    fn default() -> Self {
        Self::Refused {
            reason: String::new(),
        }
    }
}

impl OutboundOutcome {
    /// Returns `true` if at least one backend can serve the request.
    pub fn is_served(&self) -> bool {
        let Self::Sent { backends } = self else {
            return false;
        };
        backends.iter().any(|backend| backend.problem.is_none())
    }
}
