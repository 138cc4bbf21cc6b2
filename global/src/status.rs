//! The latest status reported by zones and their proxies. It is kept in memory, not in the Raft
//! log, and each zone resends it after reconnecting.

pub(crate) mod aggregate;
pub(crate) mod gossip;
pub(crate) mod out_of_scope;
#[cfg(test)]
mod peer_tests;
pub(crate) mod peer_watch;
pub(crate) mod traffic;
pub(crate) mod unmatched;
mod zone_document;
