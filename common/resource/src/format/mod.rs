//! The formats of a resource, all from one definition: Universal documents (YAML, JSON), Kubernetes objects, the body
//! of KDS, and the protobuf JSON that the first two are made of.
//!
//! May read and write text and bytes; may not validate a spec, fill in defaults or judge a name.

pub mod any;
mod document;
pub mod envoy;
mod error;
mod foreign;
mod keys;
pub mod kubernetes;
mod lines;
mod metadata;
mod node;
pub mod open;
pub(crate) mod path;
pub mod proto_json;
pub mod spec;
pub mod universal;
pub mod yaml;

pub use document::{
    Document, DocumentFormat, ParsedDocument, ParsedResource, Purpose, ReadOptions, entries,
    from_json, from_text,
};
pub use error::{DocumentPlace, FormatError, RefusedDocument};
pub use proto_json::Strictness;
