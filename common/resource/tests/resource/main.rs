//! Kinds, formats and admission from outside of the crate. One program: each would be linked with all that it needs.

mod admission;
mod documents;
mod examples;
mod formats;
mod golden;
mod hostile;
mod input;
mod kuma_documents;
mod linear;
mod names;
mod purity;
mod re2_envoy;
mod recordings;
mod round_trip;
mod shared;
