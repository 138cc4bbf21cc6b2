//! Zones: who may come in, and the streams of each one that did.

mod accept;
mod bare;
mod down;
mod encode;
mod holders;
mod homes;
mod ingest;
mod marks;
mod needs;
mod neighbours;
mod portion;
mod questions;
mod reports;
mod resync;
mod returned;
mod roster;
mod server;
mod session;
mod sort;
mod state;
mod timing;
mod up;
mod vouchers;
mod withheld;

pub(crate) use encode::Encoder;
pub(crate) use holders::{holdings, unanswered};
pub(crate) use homes::{at_home, founded, may_end_with, upkeep};
pub(crate) use resync::resync;
pub(crate) use roster::Roster;
pub(crate) use server::router;
pub(crate) use sort::{accept_kuma, remembered};
pub(crate) use state::Zones;
