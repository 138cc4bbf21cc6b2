//! Both ends of KDS, the Kuma Discovery Service: a delta xDS protocol that syncs resources between
//! global and zone control planes.
//!
//! - [`sender`] and [`receiver`] are state machines that turn events into actions. They are pure:
//!   no I/O, clock or randomness.
//! - [`digest`] lets both ends find out where they differ, without sending the resources.
//! - [`fencing`] decides whether a zone accepts updates from a global control plane.
//! - [`scope`] decides which resources each peer receives, and converts them to and from their wire
//!   form.
//! - [`services`] provides the service information that Kuma zones need.
//! - [`kuma`] converts between the state machines' types and Kuma's messages.
//! - [`frames`] writes responses from bytes that all streams share.
//! - [`driver`] runs a state machine over a tonic stream.
//!
//! Servers, clients and stores live in other crates.
//!
//! # Where decisions are made
//!
//! - What a resuming stream omits, and whether both ends agree (decision 043): `digest.rs`.

pub mod digest;
pub mod driver;
pub mod fencing;
pub mod frames;
pub mod insights;
pub mod key;
pub mod kuma;
pub mod receiver;
pub mod scope;
pub mod sender;
pub mod services;
pub mod version;

pub use key::WireKey;
pub use scope::SyncEntry;
pub use version::{CHUNK_NONCE_SUFFIX, Checkpoint, Nonces, PROGRESS, ResourceVersion};
