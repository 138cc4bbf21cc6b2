//! Wall clock access. Decision logic takes the time as an argument instead of calling this.

use jiff::Timestamp;

/// Returns the current system time.
pub fn now() -> Timestamp {
    Timestamp::now()
}
