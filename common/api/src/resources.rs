//! Reading, writing and watching resources, including the single write path.

pub(crate) mod batch;
pub(crate) mod cascade;
pub(crate) mod decode;
pub mod default_generators;
pub(crate) mod delete_preview;
pub(crate) mod edge_policies;
pub(crate) mod gateway_warnings;
pub(crate) mod history;
pub(crate) mod item;
pub(crate) mod kri;
pub mod kuma_zones;
pub(crate) mod owner_label;
pub(crate) mod ownership;
pub(crate) mod pagination;
pub(crate) mod plan;
pub(crate) mod precondition;
pub(crate) mod probe_warning;
pub(crate) mod projected_state;
pub mod protection;
mod quota;
pub(crate) mod read;
pub(crate) mod redact;
pub(crate) mod service_status;
pub mod system_change;
pub mod vip_changes;
pub(crate) mod watch;
pub mod write;
