//! Failpoints: named locations where a test can kill the process as SIGKILL would, without
//! unwinding or flushing.
//!
//! These functions do nothing without the `failpoints` feature, which release builds never enable.
//! The `FAILPOINTS` environment variable configures them in the syntax of the `fail` crate. For
//! example, `before-log-sync=100*off->return` lets 100 syncs pass and kills the process at the
//! next.

use std::sync::LazyLock;
use std::time::Duration;

/// Injected bug with two parts: a global node serves zones from its local state however stale it
/// is, and zones accept that state.
pub const LAGGING_REPLICA: &str = "kds-from-a-lagging-replica";

/// Injected bug: a control plane skips one deletion in the first transaction of a stream.
pub const SKIPPED_DELETION: &str = "kds-skips-a-deletion";

/// Returns whether a test has injected the known bug `bug` into this process.
#[inline]
pub fn is_enabled(bug: &str) -> bool {
    argument(bug).is_some()
}

/// Returns the address to dial for a peer: its own, or that of a proxy that a test has configured
/// for this process.
#[inline]
pub fn dial_address(address: &str) -> String {
    argument(address).unwrap_or_else(|| address.to_owned())
}

/// Returns the time between KDS digests: `interval`, unless a test has set `kds-digest-millis`.
#[inline]
pub fn digest_interval(interval: Duration) -> Duration {
    let millis = argument("kds-digest-millis").and_then(|millis| millis.parse().ok());
    millis.map_or(interval, Duration::from_millis)
}

/// Returns the size of a buffer that is limited by count: `limit`, unless the soak test has lowered
/// it with `retain-at-most`. All nodes of a cluster must have the same setting.
#[inline]
pub(crate) fn retention(limit: usize) -> usize {
    static LOWERED: LazyLock<Option<usize>> =
        LazyLock::new(|| argument("retain-at-most")?.parse().ok());
    LOWERED.map_or(limit, |lowered| lowered.min(limit))
}

/// Returns whether the WAL must start another segment after frame number `last_frame`, because a test
/// has set `wal-segment-frames`. Entries then reach sled before a snapshot replaces them.
#[inline]
pub(crate) fn ends_wal_segment(last_frame: u64) -> bool {
    let frames = argument("wal-segment-frames").and_then(|frames| frames.parse().ok());
    frames.is_some_and(|frames| last_frame > 0 && last_frame.is_multiple_of(frames))
}

/// Kills the process if the failpoint `name` is active.
#[cfg_attr(
    not(feature = "failpoints"),
    expect(unused_variables, reason = "no-op without the failpoints feature")
)]
#[inline]
pub(crate) fn kill_if_enabled(name: &str) {
    #[cfg(feature = "failpoints")]
    if argument(name).is_some() {
        kill();
    }
}

/// Returns a failpoint's argument, such as `17` for `name=return(17)`.
#[cfg(not(feature = "failpoints"))]
#[inline]
pub(crate) fn argument(_name: &str) -> Option<String> {
    None
}

/// Returns a failpoint's argument, such as `17` for `name=return(17)`.
#[cfg(feature = "failpoints")]
pub(crate) fn argument(name: &str) -> Option<String> {
    use std::sync::Once;

    static INIT: Once = Once::new();
    // Never torn down, because the configuration applies for the whole process lifetime.
    INIT.call_once(|| std::mem::forget(fail::FailScenario::setup()));
    fail::fail_point!(name, |argument| Some(argument.unwrap_or_default()));
    None
}

#[cfg(feature = "failpoints")]
fn kill() -> ! {
    use rustix::process::{Signal, getpid, kill_process};

    // Cannot fail. If it did, `abort` also exits without unwinding.
    let _ = kill_process(getpid(), Signal::KILL);
    std::process::abort()
}
