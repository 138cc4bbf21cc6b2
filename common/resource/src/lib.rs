//! The resource model shared by the global and zone control planes: kinds, formats, validation and
//! defaults.
//!
//! Pure: no I/O, clock, randomness or unordered maps. To add a kind, add a file in `kinds/` and a
//! line in [`registry`]. The store, KDS, the API and the CLI get everything else from the kind's
//! [`Descriptor`].
//!
//! # Where decisions are made
//!
//! - Whether a spec is valid, and the path of the field: `FieldChecker` in `validation`.
//! - Which accepted fields have no effect, and their warnings: `IGNORED_FIELDS` in
//!   `ignored_fields.rs`.
//! - Which proxies and destinations a namespace's policy reaches: `targetref`, and the constants of
//!   each kind.
//! - What a resource may contain in an application namespace, when written and when stored:
//!   `namespace`, and `NamespaceAccess` of each kind.
//! - What a policy can set on one listener or route of Gateway API: `LISTENER_FIELDS` and
//!   `ROUTE_FIELDS` of each kind, checked in `targetref/kubernetes.rs`.
//! - Whether a Dataplane may join a mesh: `membership.rs`.

pub mod admission;
pub mod defaults;
pub mod edge;
pub mod format;
pub mod gateway_api;
pub mod gateway_warnings;
pub mod ignored_fields;
pub mod json_kind;
pub mod kind;
pub mod kinds;
pub mod labels;
pub mod membership;
pub mod mesh_ca;
pub mod name;
pub mod namespace;
pub mod policy;
pub mod re2;
pub mod redact;
pub mod registry;
pub mod schema;
pub mod secret_refs;
pub mod served_hostnames;
pub mod service_state;
pub mod targetref;
pub mod tenancy;
pub mod tunnel;
mod validation;
pub mod wildcard;
pub mod zone_scope;

pub use admission::{Admitted, admit};
pub use format::{Document, DocumentFormat, FormatError, ParsedResource};
pub use json_kind::JsonKind;
pub use kind::{
    Access, AdmissionContext, ComputedLabels, Descriptor, Kind, Mode, Scope, SyncFlags,
    ValidatedSpec,
};
pub use registry::KindEntry;
pub use torii_core::{
    CompactMap, CompactMapIter, Interner, KindName, Outcome, Resource, ResourceKey, Revision,
    Stamp, Violation, Violations, audit, cmp_text, digest, duration, envoy_checks, hostname,
    http_match, http_path, meta, tags, text, violation,
};
pub use zone_scope::ZoneSelection;
