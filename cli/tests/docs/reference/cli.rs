//! Generates `cli.md` from the clap definition of `torii`.

use clap::{Args as _, Command};
use torii_client::context::ConnectionFlags;

use torii_testing::cli_reference::{COLUMNS, rows, sections};
use torii_testing::reference_page::{check, table};

const INTRODUCTION: &str = "\
# CLI

This page lists every `torii` command. `torii COMMAND --help` prints the same information. The Variable column names the
environment variable that sets a flag. See also [Configuration](configuration.md), [Exit codes](exit-codes.md) and
[torii-kube](torii-kube.md).";

const CONNECTION_FLAGS: &str = "\
## Connection flags

Commands that call a control plane use the current context in the context file. These flags override it. If the command line
has `--context` or `--config-file`, the variables `TORII_ADDRESS`, `TORII_CA_FILE` and `TORII_TOKEN_FILE` are ignored.";

#[test]
fn page_is_up_to_date() {
    let mut torii = torii_cli::command();
    torii.build();
    let mut connection = ConnectionFlags::augment_args(Command::new("connection"));
    connection.build();
    let connection = rows(&connection);
    let note = "Accepts the [connection flags](#connection-flags).";
    let blocks = [
        INTRODUCTION.to_owned(),
        sections(&torii, &connection, note),
        CONNECTION_FLAGS.to_owned(),
        table(COLUMNS, connection),
    ];
    check("cli.md", &blocks);
}
