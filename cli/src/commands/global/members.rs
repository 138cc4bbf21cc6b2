//! `torii global members`.

use std::path::Path;

use clap::{Args, Subcommand};
use torii_global::members::api_types::{JoinTokenRequest, MemberList};
use torii_global::node_dir::ClusterMember;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::table::TextTable;
use crate::output::terminal::TextStyle;
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::context::ConnectionFlags;
use torii_runtime::duration::DurationArg;

use super::init::member;

const EXAMPLES: &str = "\
Examples:
  torii global members                              who is there, who leads, who lags
  torii global members add b=10.0.0.2 > b.token     invite a machine; then, on that machine:
  torii global run --join 10.0.0.1 --token-file b.token
  torii global members transfer b                   let b lead, e.g. before work on the leader
  torii global members remove c                     c leaves; its process ends by itself

A new node gets everything first and votes once it has caught up. Have three nodes, or five: two are worse than one, for
both are needed then. A node whose disk is lost is replaced by adding its name again. What would cost the cluster its
quorum is refused.";

/// Show the nodes of the global, and change who they are
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub(super) struct Members {
    #[command(subcommand)]
    what: Option<What>,

    /// How to print them
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Debug, Subcommand)]
enum What {
    Add(Add),
    Remove(Remove),
    #[command(alias = "transfer")]
    Transfer(Transfer),
}

/// Print a token with which a machine becomes a node, new or in the place of a dead one
#[derive(Args, Debug)]
struct Add {
    /// Name of the node, and the IP address that all its ports will listen on
    #[arg(value_name = "NAME=ADDRESS", value_parser = member)]
    node: ClusterMember,

    /// How long the token is good, e.g. 30m
    #[arg(long, value_name = "TIME", default_value = "1h")]
    valid_for: DurationArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Remove a node from the cluster; the leader passes leadership on first
#[derive(Args, Debug)]
struct Remove {
    /// Name of the node
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Let another node lead
#[derive(Args, Debug)]
struct Transfer {
    /// Name of the node that is to lead
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Members {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.what {
            None => {
                let list = connect(&self.connection, terminal)?.members().await?;
                match self.output {
                    OutputFormat::Table => print(&table(&list, terminal.paint_out))?,
                    format => print_document(&list, format)?,
                }
            }
            Some(What::Add(add)) => add.run(terminal).await?,
            Some(What::Remove(Remove { name, connection })) => {
                let client = connect(&connection, terminal)?;
                for warning in client.remove_member(&name).await?.warnings {
                    error::warn(&warning, terminal);
                }
                error::note(&format!("{name} is no member any more"), terminal);
            }
            Some(What::Transfer(Transfer { name, connection })) => {
                let client = connect(&connection, terminal)?;
                client.transfer_leadership(&name).await?;
                error::note(&format!("{name} leads"), terminal);
            }
        }
        Ok(Exit::Success)
    }
}

impl Add {
    async fn run(self, terminal: Terminal) -> Result<(), Failure> {
        let client = connect(&self.connection, terminal)?;
        let ClusterMember { name, address } = self.node;
        let invite = JoinTokenRequest {
            name: name.clone(),
            address,
            valid_for: self.valid_for.to_go(),
        };
        let invitation = client.invite_member(&invite).await?;
        print(&invitation.token)?;
        let file = Path::new(&name).with_extension("token");
        let note = format!(
            "on {address}, with this token in {file}: torii global run --join {} --token-file {file}",
            invitation.at,
            file = file.display(),
        );
        error::note(&note, terminal);
        Ok(())
    }
}

fn table(list: &MemberList, paint: bool) -> String {
    let mut grid = TextTable::new(&["NAME", "ADDRESS", "ROLE", "REACHABLE", "BEHIND"], paint);
    for member in &list.members {
        let role = match (member.leader, member.voter) {
            (true, _) => "leader",
            (false, true) => "voter",
            (false, false) => "learner",
        };
        let reachable = if member.reachable {
            ("yes", Some(TextStyle::Good))
        } else {
            ("no", Some(TextStyle::Bad))
        };
        let behind = member.behind.map(|entries| entries.to_string());
        grid.row([
            (member.name.as_str(), None),
            (&member.address, None),
            (role, None),
            reachable,
            (behind.as_deref().unwrap_or("unknown"), None),
        ]);
    }
    grid.render()
}
