//! Integration tests for both ends of KDS.

mod model;
mod recordings;
mod untrusted_input;
