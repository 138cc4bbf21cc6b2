//! The KDS server: authenticates zones and serves their streams.

mod attestation;
mod authn;
mod checkpoint_throttle;
mod encode;
mod gateway_api_filter;
mod global_to_zone;
mod hold;
mod ingest;
mod ingress_filter;
mod kuma_proxies;
mod kuma_queries;
mod latency;
mod mesh_placement;
mod query_stream;
mod recovery;
mod registry;
mod rejection;
mod resync;
mod scope_filter;
mod secret_filter;
mod secret_placement;
mod server;
mod session;
mod state;
mod status_stream;
mod strip_keys;
mod sync_limit;
mod sync_service;
mod traffic_stream;
mod zone_to_global;
mod zone_type;
mod zone_view;

pub(crate) use encode::Encoder;
pub(crate) use hold::{adopt, has_only_defaults, report_hold};
pub(crate) use mesh_placement::{
    create_marker, may_end_placement, placement_keys, reconcile_placements,
};
pub(crate) use registry::ZoneRegistry;
pub(crate) use resync::resync;
pub(crate) use secret_placement::{secret_placements, withheld_secret_problems};
pub(crate) use server::router;
pub(crate) use state::KdsServerState;
pub(crate) use zone_type::{accept_kuma, zone_type_keys};
