//! Entry point of the `torii-kube` binary. The implementation is in the `torii_kube` library.

use std::process::ExitCode;

fn main() -> ExitCode {
    torii_kube::main()
}
