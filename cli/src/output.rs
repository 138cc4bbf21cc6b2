//! CLI output. Data goes to standard output and everything else to standard error.

pub(crate) mod age;
pub(crate) mod data;
pub(crate) mod error;
pub(crate) mod expiry;
pub(crate) mod explanation;
pub(crate) mod failures;
pub(crate) mod format;
pub(crate) mod issue;
pub(crate) mod progress;
pub(crate) mod resource_status;
pub(crate) mod rollout;
pub(crate) mod status;
pub(crate) mod traffic;
pub(crate) mod wrap;

pub(crate) use data::{
    OutputFormat, print, print_document, print_streaming, serialize_document, to_yaml,
};
pub(crate) use format::{DataFormat, TextFormat};
pub(crate) use terminal::Terminal;
pub(crate) use torii_client::{sanitize, table, terminal};
