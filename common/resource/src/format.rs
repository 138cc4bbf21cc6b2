//! The formats of a resource, all from one definition: Universal documents (YAML, JSON), Kubernetes objects, the body
//! of KDS, and the protobuf JSON that the first two are made of.
//!
//! May read and write text and bytes; may not validate a spec, fill in defaults or judge a name.

pub mod any;
mod document;
mod duplicate_keys;
pub mod envoy;
mod error;
pub mod kubernetes;
mod lines;
mod metadata;
mod node;
mod non_resource;
pub(crate) mod path;
pub mod proto_json;
pub mod proto_struct;
pub mod spec;
pub mod universal;
pub mod yaml;

pub use document::{
    Document, DocumentFormat, ParseMode, ParsedDocument, ParsedResource, ReadOptions, entries,
    from_json, from_text,
};
pub use error::{DocumentLocation, FormatError, InvalidDocument};
pub use proto_json::Strictness;
