//! The resource model shared by the global and zone control planes: kinds, formats, validation and
//! defaults.
//!
//! Pure: no I/O, clock, randomness or unordered maps. To add a kind, add a file in `kinds/` and a
//! line in [`registry`]. The store, KDS, the API and the CLI get everything else from the kind's
//! [`Descriptor`].

pub mod admission;
pub mod audit;
mod compact_map;
pub mod defaults;
pub mod digest;
pub mod duration;
pub mod format;
pub mod gateway_api;
pub mod gateway_warnings;
pub mod hostname;
pub mod http_match;
pub mod http_path;
pub mod json_kind;
pub mod kind;
pub mod kinds;
pub mod labels;
pub mod membership;
pub mod mesh_ca;
pub mod meta;
pub mod name;
pub mod namespace;
mod outcome;
pub mod policy;
pub mod re2;
pub mod redact;
pub mod registry;
pub mod schema;
pub mod secret_refs;
pub mod service_state;
pub mod tags;
pub mod targetref;
pub mod tunnel;
mod validation;
pub mod violation;
pub mod zone_scope;

pub use admission::{Admitted, admit};
pub use compact_map::{CompactMap, CompactMapIter};
pub use format::{Document, DocumentFormat, FormatError, ParsedResource};
pub use json_kind::JsonKind;
pub use kind::{
    Access, AdmissionContext, ComputedLabels, Descriptor, Kind, KindEntry, Mode, Scope, SyncFlags,
    ValidatedSpec,
};
pub use meta::{KindName, Resource, ResourceKey, Revision, Stamp};
pub use outcome::Outcome;
pub use violation::{Violation, Violations};
pub use zone_scope::ZoneSelection;
