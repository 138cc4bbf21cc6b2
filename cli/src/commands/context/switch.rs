//! `torii context use`.

use clap::Args;

use crate::error::Failure;
use torii_client::context::{ConnectionFlags, ContextFile};

use super::FileFlag;

/// Set the current context
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  torii context use east")]
pub(super) struct Use {
    /// Name of the context
    #[arg(id = "context", value_name = "NAME")]
    pub(super) name: String,

    #[command(flatten)]
    pub(super) file: FileFlag,
}

impl Use {
    pub(super) fn run(&self) -> Result<String, Failure> {
        // For an unknown name, the error lists the existing contexts.
        ContextFile::set_current(&self.file.path(), &self.name)?;
        let env_context = ConnectionFlags::from_env().context;
        let override_note = env_context
            .filter(|env_context| *env_context != self.name)
            .map(|env_context| {
                format!(", but TORII_CONTEXT={env_context} takes precedence; unset it")
            });
        Ok(format!(
            "switched to context {}{}",
            self.name,
            override_note.unwrap_or_default()
        ))
    }
}
