//! The delta protocol, both ends: pure sender and receiver machines, Kuma's dialect, and one async pump.
//!
//! [`sender`] and [`receiver`] are machines: an event goes in, actions come out; they know no socket, clock or store.
//! [`fencing`] decides whether a zone follows what a global says, [`scope`] which resource concerns whom and how it looks
//! on the wire, [`services`] what zones of Kuma have to know of these, [`kuma`] turns both into Kuma's messages, [`driver`] drives a machine over a tonic stream. Servers,
//! clients and stores are not here.

pub mod driver;
pub mod fencing;
pub mod key;
pub mod kuma;
pub mod receiver;
pub mod scope;
pub mod sender;
pub mod services;
pub mod subscription;
pub mod version;

pub use key::WireKey;
pub use scope::SyncEntry;
pub use version::{Checkpoint, MORE, Nonces, PROGRESS, ResourceVersion};
