//! Checks the documentation in `docs/` against the code.

#![expect(clippy::unwrap_used, reason = "tests and their helpers may panic")]

mod credentials;
mod reference;
mod stable;
