//! Foundations of every process, before it does anything of its own: supervised tasks, shutdown, readiness, the clock,
//! backoff, servers that end in time, and a place for long work.
//!
//! Knows nothing of gateways, zones or resources, and depends on no other crate of the workspace.

pub mod backoff;
pub mod bind;
mod bodies;
pub mod clock;
mod connection;
pub mod core_dumps;
mod crowd;
pub mod files;
pub mod memory;
pub mod offload;
mod plain;
pub mod ready;
pub mod refusals;
mod retries;
pub mod serve;
pub mod settings;
pub mod shutdown;
mod signals;
pub mod task;

pub use backoff::Backoff;
pub use bind::{BindError, bind};
pub use bodies::{BodyUnread, StrangersBodies};
pub use crowd::{Crowd, CrowdPlace, Over};
pub use plain::PlainPorts;
pub use ready::{Blocker, Readiness};
pub use refusals::{Refusals, foreign};
pub use retries::RetrySchedule;
pub use serve::{PeerInfo, ServeOptions, serve_plain, serve_tls};
pub use shutdown::{Shutdown, ShutdownReason};
pub use signals::StopSignals;
pub use task::{OnCancel, OnError, TaskRule, Tasks};
