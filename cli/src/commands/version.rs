//! `torii version`.

use clap::Args;
use serde_json::json;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, print, print_document};

/// Print the version
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  torii version -o json")]
pub(crate) struct Version {
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,
}

impl Version {
    pub(crate) fn run(self) -> Result<Exit, Failure> {
        let version = env!("CARGO_PKG_VERSION");
        match self.output {
            OutputFormat::Table => print(&format!("torii {version}"))?,
            format => print_document(&json!({ "version": version }), format)?,
        }
        Ok(Exit::Success)
    }
}
