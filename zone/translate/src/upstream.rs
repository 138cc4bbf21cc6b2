//! Translates a destination into a cluster and its endpoints, from a mesh's
//! [`UpstreamView`](torii_index::UpstreamView) (gateway-xds §4).

pub mod backend;
pub mod cluster;
mod destination;
pub(crate) mod external;
pub mod name;
pub mod policies;
pub mod resolve;
mod service_backend;
pub mod sni;
pub mod system_ca;
