//! Intentionally empty. This crate exists only to unify dependency features across the workspace;
//! see its `Cargo.toml`.
