//! `torii context use`.

use clap::Args;

use crate::error::Failure;
use torii_client::context::{ConnectionFlags, ContextFile};

use super::FileFlag;

/// Make a context the current one
#[derive(Args, Debug)]
pub(super) struct Use {
    /// Name of the context
    #[arg(id = "context", value_name = "NAME")]
    pub(super) name: String,

    #[command(flatten)]
    pub(super) file: FileFlag,
}

impl Use {
    pub(super) fn run(&self) -> Result<String, Failure> {
        // An unknown name is an error that lists the known ones.
        ContextFile::make_current(&self.file.path(), &self.name)?;
        let named = ConnectionFlags::of_environment().context;
        let outranked = named.filter(|named| *named != self.name);
        let outranked = outranked.map(|named| {
            format!(", but TORII_CONTEXT names {named}, which commands use before it: unset it")
        });
        Ok(format!(
            "context {} is current{}",
            self.name,
            outranked.unwrap_or_default()
        ))
    }
}
