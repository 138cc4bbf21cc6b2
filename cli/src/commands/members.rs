//! `torii global members` and `torii zone members`.

use std::path::Path;

use clap::{Args, Subcommand};
use torii_api_types::status::ControlPlaneRole;
use torii_client::RestClient;
use torii_cluster::ClusterKind;
use torii_cluster::members::api_types::{JoinTokenRequest, MemberList};
use torii_cluster::node_dir::ClusterMember;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::table::TextTable;
use crate::output::terminal::TextStyle;
use crate::output::{OutputFormat, Terminal, error, print, print_document};
use torii_client::context::ConnectionFlags;
use torii_resource::duration::DurationArg;

use super::global::init::parse_member;

const EXAMPLES: &str = "\
Examples:
  torii global members                              list members with their roles and replication lag
  torii global members add b=10.0.0.2 > b.token     issue a join token; then, on the new host:
  torii global run --join 10.0.0.1 --token-file b.token
  torii global members transfer-leader b            make b the leader, e.g. before maintenance
  torii global members remove c                     remove c; its process then exits

A new node joins as a learner and becomes a voter once it has caught up. Run three or five nodes. A second one votes only
once there is a third, because two voters are less available than one. To replace a node that lost its disk, add its name again. Changes that would lose
quorum are rejected.";

/// List and change the members of the global control plane
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true)]
pub(super) struct Members {
    #[command(subcommand)]
    command: Option<MembersSubcommand>,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Debug, Subcommand)]
enum MembersSubcommand {
    Add(Add),
    Remove(Remove),
    TransferLeader(TransferLeader),
}

/// Issue a join token for a new or replacement node
#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  torii global members add b=10.0.0.2 > b.token\n  torii zone members add b=10.0.0.2 --context east > b.token"
)]
struct Add {
    /// Node name and the IP address that it will listen on
    #[arg(value_name = "NAME=ADDRESS", value_parser = parse_member)]
    node: ClusterMember,

    /// Token lifetime, e.g. 30m
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = DurationArg::lifetime)]
    valid_for: DurationArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Remove a node from the cluster; a leader transfers leadership first
#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  torii global members remove c\n  torii zone members remove c --context east"
)]
struct Remove {
    /// Name of the node
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Transfer leadership to another node
#[derive(Args, Debug)]
#[command(
    after_help = "Examples:\n  torii global members transfer-leader b\n  torii zone members transfer-leader b --context east"
)]
struct TransferLeader {
    /// Name of the new leader
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Members {
    pub(super) async fn run(self, kind: ClusterKind, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            None => {
                let list = connect_to(kind, &self.connection, terminal)
                    .await?
                    .members()
                    .await?;
                match self.output {
                    OutputFormat::Table => print(&render_table(&list, terminal.color_stdout))?,
                    format => print_document(&list, format)?,
                }
            }
            Some(MembersSubcommand::Add(add)) => add.run(kind, terminal).await?,
            Some(MembersSubcommand::Remove(Remove { name, connection })) => {
                let client = connect_to(kind, &connection, terminal).await?;
                for warning in client.remove_member(&name).await?.warnings {
                    error::warn(&warning, terminal);
                }
                error::note(&format!("removed member {name}"), terminal);
            }
            Some(MembersSubcommand::TransferLeader(TransferLeader { name, connection })) => {
                let client = connect_to(kind, &connection, terminal).await?;
                client.transfer_leadership(&name).await?;
                error::note(&format!("{name} is now the leader"), terminal);
            }
        }
        Ok(Exit::Success)
    }
}

impl Add {
    async fn run(self, kind: ClusterKind, terminal: Terminal) -> Result<(), Failure> {
        let client = connect_to(kind, &self.connection, terminal).await?;
        let ClusterMember { name, address } = self.node;
        let request = JoinTokenRequest {
            name: name.clone(),
            address,
            valid_for: self.valid_for.to_go(),
        };
        let response = client.issue_join_token(&request).await?;
        print(&response.token)?;
        let file = Path::new(&name).with_extension("token");
        let command = match kind {
            ClusterKind::Global => "global run",
            ClusterKind::Zone => "zone run --name ZONE",
        };
        let note = format!(
            "copy the token to {file} on {address} and run there: torii {command} --join {} {} {file}",
            response.at,
            kind.join_token_flag(),
            file = file.display(),
        );
        error::note(&note, terminal);
        Ok(())
    }
}

/// Both control planes have the same routes, and the current context is usually the global one.
async fn connect_to(
    kind: ClusterKind,
    connection: &ConnectionFlags,
    terminal: Terminal,
) -> Result<RestClient, Failure> {
    let client = connect(connection, terminal)?;
    if kind == ClusterKind::Zone && client.status().await?.role != ControlPlaneRole::Zone {
        return Err(Failure::Usage(
            "this is not a zone control plane; select the zone's context with --context".to_owned(),
        ));
    }
    Ok(client)
}

fn render_table(list: &MemberList, color: bool) -> String {
    let mut output = TextTable::new(
        &["NAME", "ADDRESS", "ROLE", "REACHABLE", "LAG", "RTT"],
        color,
    );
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
        let lag = member.lag.map(|entries| entries.to_string());
        let round_trip = member.round_trip_ms.map(|millis| format!("{millis} ms"));
        output.row([
            (member.name.as_str(), None),
            (&member.address, None),
            (role, None),
            reachable,
            (lag.as_deref().unwrap_or("unknown"), None),
            (round_trip.as_deref().unwrap_or("-"), None),
        ]);
    }
    output.render()
}
