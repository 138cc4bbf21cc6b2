//! Process infrastructure: supervised tasks, graceful shutdown, readiness, the clock, backoff, HTTP
//! servers and a pool for CPU-heavy work.
//!
//! This crate has no domain logic and depends on no other workspace crate.
//!
//! # Where decisions are made
//!
//! - How much of a node's parsing and plans a user gets: `shares.rs`.
//! - Which time is safe after a step of the clock: `clock.rs`.

pub mod backoff;
pub mod bind;
pub mod blocking_pool;
pub mod clock;
mod connection;
pub mod core_dumps;
pub mod fd_limit;
pub mod grpc_limits;
pub mod memory;
mod plaintext;
mod preauth_body;
mod preauth_limit;
pub mod process;
pub mod readiness;
pub mod rejection_log;
mod retry_queue;
pub mod server;
pub mod settings;
pub mod shares;
pub mod shutdown;
mod signals;
pub mod task;

pub use backoff::Backoff;
pub use bind::{BindError, bind};
pub use plaintext::PlaintextListeners;
pub use preauth_body::{BodyReadError, PreauthBodyReader};
pub use preauth_limit::{EvictionReason, PreauthLimiter, PreauthPermit};
pub use readiness::{Blocker, Readiness};
pub use rejection_log::{RejectionLog, untrusted};
pub use retry_queue::RetrySchedule;
pub use server::{PeerInfo, ServeOptions, serve_plain, serve_tls};
pub use shutdown::{Shutdown, ShutdownReason};
pub use signals::StopSignals;
pub use task::{OnCancel, OnError, TaskRule, Tasks};
