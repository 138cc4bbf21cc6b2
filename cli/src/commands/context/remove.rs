//! `torii context delete` and `torii context rename`.

use clap::Args;

use crate::error::Failure;
use torii_client::context::ContextFile;

use super::FileFlag;

/// Forget a control plane; its token is gone with it
#[derive(Args, Debug)]
pub(super) struct Delete {
    /// Name of the context
    #[arg(id = "context", value_name = "NAME")]
    pub(super) name: String,

    #[command(flatten)]
    pub(super) file: FileFlag,
}

impl Delete {
    pub(super) fn run(&self) -> Result<String, Failure> {
        ContextFile::forget(&self.file.path(), &self.name)?;
        Ok(format!("context {} deleted", self.name))
    }
}

/// Give a context another name
#[derive(Args, Debug)]
pub(super) struct Rename {
    /// Present name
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
        Ok(format!("context {} is {} now", self.name, self.new))
    }
}
