//! Reduces the baseline memory use of a control plane process.

use std::env;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// Size of mimalloc's arena reservations, in KiB. The default of 1 GiB needs 2 MiB of bookkeeping.
const ARENA_RESERVE: (&str, &str) = ("MIMALLOC_ARENA_RESERVE", "65536");

/// Disables huge pages and shrinks the allocator's reservations.
///
/// Both must be set before the program starts, so this re-executes the binary in the same process.
/// If that fails, the process continues unchanged.
pub(crate) fn reexec_with_small_footprint() {
    torii_runtime::memory::disable_huge_pages();
    let (name, value) = ARENA_RESERVE;
    // Already re-executed, or the user has set a value.
    if env::var_os(name).is_some() {
        return;
    }
    let Ok(program) = env::current_exe() else {
        return;
    };
    let mut args = env::args_os();
    let mut command = Command::new(program);
    if let Some(arg0) = args.next() {
        command.arg0(arg0);
    }
    // Returns only on failure.
    let _ = command.args(args).env(name, value).exec();
}
