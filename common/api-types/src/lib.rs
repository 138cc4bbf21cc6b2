//! Request and response bodies of the `/torii/*` REST endpoints, shared by servers and clients.

pub mod batch;
pub mod ca;
pub mod hostnames;
pub mod maintenance;
pub mod members;
pub mod messages;
pub mod status;
pub mod tokens;
pub mod watch;
