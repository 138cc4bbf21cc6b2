//! Network and host fault injection for Torii's tests.
//!
//! [`sim`] runs the real store, including openraft, with simulated hosts, network and time, all
//! derived from one seed. [`invariants`] and [`oracle`] check the results. No production code
//! depends on this crate.

#[cfg(not(any(tokio_unstable, doc, doctest)))]
compile_error!(
    "the simulation needs --cfg tokio_unstable: do not override the flags in .cargo/config.toml"
);

pub mod invariants;
pub mod oracle;
pub mod sim;
