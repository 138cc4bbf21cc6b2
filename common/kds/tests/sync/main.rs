//! Integration tests for both ends of KDS.

mod model;
mod recordings;
mod resume;
mod untrusted_input;
