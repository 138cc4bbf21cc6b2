//! Integration tests for kinds, formats and admission. They share one binary to avoid linking the
//! dependencies repeatedly.

mod admission;
mod arbitrary_input;
mod citations;
mod complexity;
mod examples;
mod formats;
mod gateway_api;
mod golden;
mod input;
mod kuma_documents;
mod kuma_schemas;
mod purity;
mod re2_envoy;
mod recordings;
mod round_trip;
mod shared;
