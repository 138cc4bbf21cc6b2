//! `torii context`: manages the context file.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};

mod add;
mod add_zones;
mod list;
mod remove;
mod show;
mod switch;

use torii_client::context::{ConnectionFlags, ContextFile};

/// Manage contexts, which select the control plane that commands use
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true)]
#[command(after_help = "Examples:\n  torii context list\n  torii context use east")]
pub(crate) struct ContextCommand {
    #[command(subcommand)]
    command: ContextSubcommand,
}

#[derive(Debug, Subcommand)]
enum ContextSubcommand {
    List(list::List),
    Use(switch::Use),
    Show(show::Show),
    Add(add::Add),
    AddZones(add_zones::AddZones),
    Rename(remove::Rename),
    Delete(remove::Delete),
}

/// Selects the context file.
#[derive(Args, Debug)]
struct FileFlag {
    /// Context file [default: $XDG_CONFIG_HOME/torii/context.yaml, or ~/.config/torii/context.yaml]
    #[arg(long, value_name = "FILE", env = "TORII_CONFIG")]
    config_file: Option<PathBuf>,
}

impl FileFlag {
    fn path(&self) -> PathBuf {
        let flags = ConnectionFlags {
            config_file: self.config_file.clone(),
            ..ConnectionFlags::default()
        };
        flags.path()
    }

    fn load(&self) -> Result<(PathBuf, ContextFile), Failure> {
        let path = self.path();
        let file = ContextFile::load(&path)?;
        Ok((path, file))
    }
}

impl ContextCommand {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            ContextSubcommand::List(list) => print(&list.run()?)?,
            ContextSubcommand::Use(choice) => error::note(&choice.run()?, terminal),
            ContextSubcommand::Show(show) => print(&show.run()?)?,
            ContextSubcommand::Add(add) => error::note(&add.run(terminal).await?, terminal),
            ContextSubcommand::AddZones(add) => add.run(terminal).await?,
            ContextSubcommand::Rename(rename) => error::note(&rename.run()?, terminal),
            ContextSubcommand::Delete(delete) => error::note(&delete.run()?, terminal),
        }
        Ok(Exit::Success)
    }
}

#[cfg(test)]
mod tests;
