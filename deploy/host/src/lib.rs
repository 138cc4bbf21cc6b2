//! The supervisor of `torii run`, which makes a host a zone with its gateways, and perhaps a global node
//! (decision 042). Each part is the ordinary command in a child process.
//!
//! Three tasks share a [`Host`]. `membership` and `gateways` say which parts are wanted, and `supervisor` runs
//! them. The caller adds a fourth, which applies the files like any other client.
//!
//! # Where decisions are made
//!
//! - Which process starts, stops or reloads next: `plan.rs`.
//! - Whether the host's node joins, or gives way to a recovered store: `membership/node.rs`.
//! - Which gateways get a proxy: `proxy.rs`.
//! - Whether settings can be used: `settings.rs`.

mod command;
mod contexts;
pub mod control;
mod data_dir;
mod error;
mod gateways;
mod host;
mod invitation;
mod membership;
mod network;
mod parts;
mod plan;
mod ports;
mod processes;
mod proxy;
mod settings;
mod supervisor;

pub use command::notify_failure;
pub use data_dir::DataDir;
pub use error::HostError;
pub use host::{Host, Level};
pub use invitation::{Invitation, InvitationSource};
pub use ports::check_port;
pub use proxy::WantedProxy;
pub use settings::{Settings, SettingsFile, parse_name};
pub use supervisor::{Options, Supervisor};
