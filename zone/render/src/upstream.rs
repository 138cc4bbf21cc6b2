//! Services that any proxy sends to, and what is behind them: from a mesh's [`Reach`](torii_mesh::Reach) to clusters and endpoints
//! (gateway-xds §4).
//!
//! `backend`, `behind` and `governing` decide, `cluster` and `endpoint` write messages, `name` and `format` know Envoy's
//! rules for names and format strings.

pub(crate) mod backend;
pub(crate) mod cluster;
pub(crate) mod endpoint;
pub(crate) mod format;
pub(crate) mod name;
pub(crate) mod policies;
pub(crate) mod resolve;
