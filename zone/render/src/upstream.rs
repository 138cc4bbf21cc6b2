//! Builds the clusters and endpoints of the services that a proxy sends traffic to, from a mesh's
//! [`UpstreamView`](torii_mesh::UpstreamView) (gateway-xds §4).
//!
//! `backend`, `resolve` and `policies` determine the endpoints and settings. `cluster` and
//! `endpoint` build the Envoy messages. `name` and `format` implement Envoy's rules for names and
//! format strings.

pub(crate) mod backend;
pub(crate) mod cluster;
pub(crate) mod endpoint;
pub(crate) mod format;
pub(crate) mod name;
pub(crate) mod policies;
pub(crate) mod resolve;
