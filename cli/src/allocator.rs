//! A process that needs little memory for itself, from its first moment on.

use std::env;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// Memory that the allocator reserves at a time, in KiB. It keeps a table of what it has reserved: with its usual 1 GiB one of
/// 2 MiB.
const RESERVED: (&str, &str) = ("MIMALLOC_ARENA_RESERVE", "65536");

/// Takes small pages only, and has the allocator take little at a time. Both have to be settled before the program begins, so it begins
/// once more, as the same process. Where that cannot be, it goes on as it is.
pub(crate) fn stay_small() {
    torii_runtime::memory::in_small_pages();
    let (name, value) = RESERVED;
    // The second time, or somebody knows better.
    if env::var_os(name).is_some() {
        return;
    }
    let Ok(program) = env::current_exe() else {
        return;
    };
    let mut line = env::args_os();
    let mut again = Command::new(program);
    if let Some(zeroth) = line.next() {
        again.arg0(zeroth);
    }
    // Returns only when it fails.
    let _ = again.args(line).env(name, value).exec();
}
