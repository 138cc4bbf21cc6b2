//! Durable zone state: the replica of global resources and zone-local resources.

pub(crate) mod local_state;
pub(crate) mod replica;
