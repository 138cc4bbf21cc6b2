//! Integration tests of the store's public API, with one node and with three.

mod cluster;
mod joint_consensus;
mod log_filter;
mod rotation;
mod single;
mod support;
