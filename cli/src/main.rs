//! The `torii` binary. The implementation is in `torii_cli`.

use std::process::ExitCode;

use torii_resource::envoy_checks;

/// Control planes constantly allocate and free messages of a few kilobytes, which mimalloc handles
/// well (decision 001).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    if std::env::var_os(envoy_checks::VARIABLE).is_some() {
        envoy_checks::turn_off();
    }
    torii_cli::main()
}
