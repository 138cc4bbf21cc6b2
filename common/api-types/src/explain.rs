//! Requests and responses of `torii explain`: how a gateway or a sidecar handles a request.

mod outbound;
mod request;
mod trace;

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use outbound::{OutboundExplanation, OutboundOutcome, OutboundQuery};
pub use request::{GatewayRequest, UrlError, default_port, host_and_port};
pub use trace::{
    BackendProblem, BackendTrace, Choice, CrossMeshTrace, EditKind, EditTrace, EndpointTrace,
    Explanation, Forwarded, HeaderLine, LocalReply, MirrorTrace, NormalizedRequest, PolicyResult,
    PolicyTrace, RequestLimits, RequestOutcome, ResponseSource, RouteChoice, RouteStep, TraceStep,
};

/// Identifies a gateway proxy. All fields can be omitted if there is only one MeshGateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct GatewaySelector {
    /// Mesh of the proxy.
    pub mesh: Option<String>,
    /// MeshGateway of the proxy.
    pub gateway: Option<String>,
    /// Name of the proxy's Dataplane.
    pub proxy: Option<String>,
}

/// REST request to explain a gateway request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExplainRequest {
    /// The gateway that receives the request.
    #[serde(default)]
    #[serde(rename = "which")]
    pub selector: GatewaySelector,
    /// The request to explain.
    pub request: GatewayRequest,
}

impl fmt::Display for GatewaySelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (label, value) in [
            ("proxy", &self.proxy),
            ("gateway", &self.gateway),
            ("mesh", &self.mesh),
        ] {
            if let Some(value) = value {
                write!(f, ", {label} {value}")?;
            }
        }
        Ok(())
    }
}
