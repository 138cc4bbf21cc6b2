//! Stores as others use them: one node, and three.

mod cluster;
mod harmless;
mod rotation;
mod single;
