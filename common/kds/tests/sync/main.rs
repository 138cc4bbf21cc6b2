//! Both ends of the protocol from outside of the crate.

mod hostile;
mod model;
mod recordings;
