//! `--allow-unprotected`.

use clap::Args;
use torii_resource::edge::OnUnprotected;

#[derive(Args, Debug)]
pub(crate) struct UnprotectedArg {
    /// Confirm that requests may lose authentication, an address rule or a limit as a side effect; the audit log records it
    #[arg(long)]
    allow_unprotected: bool,
}

impl UnprotectedArg {
    pub(crate) const fn choice(&self) -> OnUnprotected {
        if self.allow_unprotected {
            OnUnprotected::Allow
        } else {
            OnUnprotected::Refuse
        }
    }
}
