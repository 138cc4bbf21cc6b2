//! Status, as zones and their Envoys last told it: soft state, never in the log, resent by its zone after every reconnect.

pub(crate) mod aggregate;
pub(crate) mod gossip;
pub(crate) mod out_of_scope;
pub(crate) mod peer_watch;
pub(crate) mod propagation;
