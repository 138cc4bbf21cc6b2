//! Request and response bodies of the REST API, shared by servers and clients. The OpenAPI document
//! is generated from these types, so their doc comments are user documentation.

pub mod audit;
pub mod batch;
pub mod ca;
pub mod explain;
pub mod hostnames;
pub mod inspect;
pub mod maintenance;
pub mod members;
pub mod messages;
pub mod parameters;
pub mod problem;
pub mod proxy_config;
pub mod resources;
pub mod status;
pub mod tokens;
pub mod watch;

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
