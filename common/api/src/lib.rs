//! The REST API that both planes serve: every kind of the registry, tokens, batches and the change feed.
//!
//! [`write`](write::write) is the one door through which users and controllers change the store: authorize, decode,
//! default, validate, propose. This crate does not know which plane it serves beyond a
//! [`Mode`](torii_resource::Mode); what only one plane can know comes in through [`Companions`] and extra routes.

pub mod addresses;
mod after;
mod api;
pub mod audit;
mod authenticate;
mod batch;
mod call;
mod cascade;
pub mod change;
#[cfg(test)]
#[path = "../../resource/tests/cost/mod.rs"]
mod cost;
mod decode;
pub mod door;
pub mod ends;
mod feed;
mod index;
pub mod inspect;
pub mod issued;
mod item;
mod json;
mod keys;
mod kri;
mod lasting;
pub mod machine;
pub mod names;
mod negotiate;
mod ownership;
mod page;
mod past;
mod plan;
mod precondition;
mod probes;
mod problem;
pub mod questions;
mod read;
mod rights;
mod router;
mod routes;
mod show;
mod sign;
pub mod status;
pub mod token_life;
mod tokens;
pub mod upkeep;
mod way_in;
pub mod write;

pub use after::After;
pub use api::{About, Api, Companions, NoCompanions, PlannedWrite, SecondCopy};
pub use batch::{AppliedBatch, AppliedDocument};
pub use call::Call;
pub use cascade::orphans;
pub use feed::{FeedChange, FeedLine};
pub use index::WhoAmI;
pub use json::response as json_response;
pub use keys::TokenKeys;
pub use lasting::{AccessEnded, ended};
pub use negotiate::NO_PAGE;
pub use ownership::{AT_GLOBAL, IN_ZONE};
pub use precondition::Precondition;
pub use problem::{Parameter, Problem, title};
pub use router::{router, router_with, routes};
pub use routes::{RestRoute, Routes};
