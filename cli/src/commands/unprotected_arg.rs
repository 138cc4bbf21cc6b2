//! `--allow-unprotected`.

use clap::Args;
use torii_resource::edge::Confirmations;

#[derive(Args, Debug)]
pub(crate) struct UnprotectedArg {
    /// Confirm that requests may lose these policies as a side effect; the refusal has the value, and the audit log records it
    #[arg(long, value_name = "POLICY[:PATH],...", require_equals = true)]
    allow_unprotected: Option<Confirmations>,
}

impl UnprotectedArg {
    pub(crate) fn confirmations(&self) -> Confirmations {
        self.allow_unprotected.clone().unwrap_or_default()
    }
}
