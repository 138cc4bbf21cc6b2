//! Why there is nothing to show.

use std::fmt;

use torii_mesh::ProxyId;
use torii_render::{GatewaySelectorError, OutboundQueryError};

/// Why there is nothing to show.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OfflineError {
    /// Documents that a server would refuse too.
    #[error("{}", list(.0))]
    Refused(Vec<FieldViolation>),
    /// The proxy is not among the documents.
    #[error(
        "there is no Dataplane {0} in the documents: add it with -f, or name another one with --proxy MESH/NAME"
    )]
    NoDataplane(ProxyId),
    /// No gateway, or several could be meant.
    #[error(transparent)]
    Which(#[from] GatewaySelectorError),
    /// No application is beside such a proxy.
    #[error(transparent)]
    Client(#[from] OutboundQueryError),
}

/// A wrong field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldViolation {
    /// File, document and resource.
    pub place: String,
    /// Path of the field; empty: the whole document.
    pub field: String,
    /// Why, and what to do.
    pub reason: String,
}

impl fmt::Display for FieldViolation {
    /// `a.yaml, document 2, line 9: MeshGateway default/edge: conf.listeners[0].port: …`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.place)?;
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        f.write_str(&self.reason)
    }
}

/// A single field on the line of the error, several beneath it.
fn list(refused: &[FieldViolation]) -> String {
    match refused {
        [one] => one.to_string(),
        several => several
            .iter()
            .fold("the documents are refused:".to_owned(), |text, one| {
                format!("{text}\n  {one}")
            }),
    }
}
