//! Errors of offline rendering.

use std::fmt;

use torii_explain::{GatewaySelectorError, OutboundQueryError};
use torii_index::ProxyId;
use torii_resource::gateway_api::NamespacedName;

/// Why the documents could not be rendered or explained.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OfflineError {
    /// A control plane would reject the documents.
    #[error("{}", format_violations(.0))]
    Rejected(Vec<FieldViolation>),
    /// The proxy is not among the documents.
    #[error(
        "Dataplane {0} not found in the documents; add it with -f, or select another with --proxy MESH/NAME"
    )]
    DataplaneNotFound(ProxyId),
    /// The Gateway is not among the documents.
    #[error("Gateway {0} not found in the documents; add it with -f")]
    GatewayNotFound(NamespacedName),
    /// No gateway matches, or more than one does.
    #[error(transparent)]
    Gateway(#[from] GatewaySelectorError),
    /// The sidecar does not exist.
    #[error(transparent)]
    Outbound(#[from] OutboundQueryError),
}

/// An invalid field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldViolation {
    /// File, document and resource.
    pub location: String,
    /// Field path; empty for the whole document.
    pub field: String,
    /// Why the field is invalid and how to fix it.
    pub reason: String,
}

impl fmt::Display for FieldViolation {
    /// Formats as `a.yaml, document 2, line 9: MeshGateway default/edge: conf.listeners[0].port:
    /// …`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.location)?;
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        f.write_str(&self.reason)
    }
}

/// Formats a single violation inline and multiple violations one per line.
fn format_violations(violations: &[FieldViolation]) -> String {
    match violations {
        [violation] => violation.to_string(),
        all => all.iter().fold(
            "the documents were rejected:".to_owned(),
            |text, violation| format!("{text}\n  {violation}"),
        ),
    }
}
