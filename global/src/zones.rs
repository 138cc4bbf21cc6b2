//! Zones: who may come in, and the streams of each one that did.

mod attestation;
mod authn;
mod checkpoint_throttle;
mod encode;
mod global_to_zone;
mod ingest;
mod ingress_filter;
mod latency;
mod mesh_placement;
mod query_stream;
mod recovery;
mod registry;
mod resync;
mod scope_filter;
mod secret_filter;
mod secret_placement;
mod server;
mod session;
mod state;
mod status_stream;
mod strip_keys;
mod zone_to_global;
mod zone_type;
mod zone_view;

pub(crate) use encode::Encoder;
pub(crate) use mesh_placement::{at_home, founded, may_end_with, upkeep};
pub(crate) use registry::ZoneRegistry;
pub(crate) use resync::resync;
pub(crate) use secret_placement::{holdings, unanswered};
pub(crate) use server::router;
pub(crate) use state::KdsServerState;
pub(crate) use zone_type::{accept_kuma, remembered};
