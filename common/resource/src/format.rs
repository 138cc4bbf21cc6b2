//! Serialization formats of a resource, all derived from one definition: Universal documents (YAML,
//! JSON), Kubernetes objects, KDS messages, and the protobuf JSON mapping that the first two build
//! on.
//!
//! This module only converts. It does not validate specs or names, and it does not apply defaults.

pub mod any;
mod document;
mod duplicate_keys;
pub mod envoy;
mod error;
pub mod gateway_api;
pub mod kubernetes;
mod lines;
mod metadata;
pub(crate) mod node;
mod non_resource;
mod object_spec;
mod parsed;
pub(crate) mod path;
pub mod proto_json;
pub mod proto_struct;
pub mod spec;
pub mod universal;
pub mod yaml;

pub use document::{from_json, from_text, parse_documents, parse_values};
pub use error::{DocumentLocation, FormatError, InvalidDocument};
pub use non_resource::SkipReason;
pub use parsed::{
    Document, DocumentFormat, ParseMode, ParsedDocument, ParsedResource, ReadOptions,
};
pub use proto_json::Strictness;
