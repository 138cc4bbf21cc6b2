//! Named places at which a test kills this process as SIGKILL does: nothing is unwound, nothing is flushed.
//!
//! Only with the feature `failpoints`, which no release has: without it these functions do nothing. The variable
//! `FAILPOINTS` says what happens where, in the language of the crate `fail`: `before-log-sync=100*off->return` lets a
//! hundred syncs pass and kills at the next.

/// A known bug, in two parts: a node of the global answers zones from what it has, however old that is, and zones take it.
pub const LAGGING_REPLICA: &str = "kds-from-a-lagging-replica";

/// Whether a test has put a known bug back into this process.
#[inline]
pub fn has(bug: &str) -> bool {
    argument(bug).is_some()
}

/// Returns the address to connect to for a peer: its own, or that of the proxy that a test has put in front of it for this
/// process.
#[inline]
pub fn detour(address: &str) -> String {
    argument(address).unwrap_or_else(|| address.to_owned())
}

/// Kills the process, if the environment says so for this place.
#[cfg_attr(
    not(feature = "failpoints"),
    expect(unused_variables, reason = "nothing is done")
)]
#[inline]
pub(crate) fn reach(place: &str) {
    #[cfg(feature = "failpoints")]
    if argument(place).is_some() {
        kill();
    }
}

/// A setting of a test: `17` for `name=return(17)`.
#[cfg(not(feature = "failpoints"))]
#[inline]
pub(crate) fn argument(_name: &str) -> Option<String> {
    None
}

/// A setting of a test: `17` for `name=return(17)`.
#[cfg(feature = "failpoints")]
pub(crate) fn argument(name: &str) -> Option<String> {
    use std::sync::Once;

    static READ: Once = Once::new();
    // Never torn down: it holds for the life of the process.
    READ.call_once(|| std::mem::forget(fail::FailScenario::setup()));
    fail::fail_point!(name, |argument| Some(argument.unwrap_or_default()));
    None
}

#[cfg(feature = "failpoints")]
fn kill() -> ! {
    use rustix::process::{Signal, getpid, kill_process};

    // An error is not possible; and if it were, this ends without unwinding too.
    let _ = kill_process(getpid(), Signal::KILL);
    std::process::abort()
}
