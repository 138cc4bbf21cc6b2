//! `torii context delete` and `torii context rename`.

use clap::Args;

use crate::error::Failure;
use torii_client::context::ContextFile;

use super::FileFlag;

/// Delete a context and its stored token
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  torii context delete shop")]
pub(super) struct Delete {
    /// Name of the context
    #[arg(id = "context", value_name = "NAME")]
    pub(super) name: String,

    #[command(flatten)]
    pub(super) file: FileFlag,
}

impl Delete {
    pub(super) fn run(&self) -> Result<String, Failure> {
        ContextFile::remove(&self.file.path(), &self.name)?;
        Ok(format!("context {} deleted", self.name))
    }
}

/// Rename a context
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  torii context rename global production")]
pub(super) struct Rename {
    /// Current name
    #[arg(id = "context", value_name = "NAME")]
    pub(super) name: String,

    /// New name
    #[arg(value_name = "NEW")]
    pub(super) new: String,

    #[command(flatten)]
    pub(super) file: FileFlag,
}

impl Rename {
    pub(super) fn run(&self) -> Result<String, Failure> {
        ContextFile::rename(&self.file.path(), &self.name, &self.new)?;
        Ok(format!("context {} renamed to {}", self.name, self.new))
    }
}
