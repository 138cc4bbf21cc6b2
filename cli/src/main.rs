//! The `torii` binary. The implementation is in `torii_cli`.

use std::process::ExitCode;

/// Control planes constantly allocate and free messages of a few kilobytes, which mimalloc handles
/// well (decision 001).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    torii_cli::main()
}
