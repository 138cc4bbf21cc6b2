//! `torii context list`.

use clap::Args;

use crate::error::Failure;
use crate::output::table::TextTable;

use super::FileFlag;

/// List contexts, marking the current one with *
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  torii context list")]
pub(super) struct List {
    #[command(flatten)]
    pub(super) file: FileFlag,
}

impl List {
    pub(super) fn run(&self) -> Result<String, Failure> {
        let (_, file) = self.file.load()?;
        let mut table = TextTable::new(&["CURRENT", "NAME", "ADDRESS"], false);
        for (name, context) in &file.contexts {
            let current = file.current.as_ref() == Some(name);
            let address = context.address.iter().chain(&context.addresses).next();
            table.plain_row([
                if current { "*" } else { " " },
                name,
                address.map_or("", String::as_str),
            ]);
        }
        Ok(table.render())
    }
}
