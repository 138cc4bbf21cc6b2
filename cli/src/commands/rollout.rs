//! `torii rollout`, and the rollout flags of the commands that write.

pub(super) mod flags;
pub(super) mod follow;

use clap::{Args, Subcommand};
use jiff::Timestamp;
use serde::Serialize;
use torii_api_types::rollout::{RolloutCommand, RolloutPhase, RolloutStatus};
use torii_client::context::ConnectionFlags;
use torii_client::{BatchResponse, RestClient};

use crate::error::{Exit, Failure};
use crate::output::rollout::{headline, render, render_list};
use crate::output::{OutputFormat, Terminal, error, print, print_document};

use self::flags::EmergencyArg;
use super::wait::WaitArgs;
use super::{connect, diff};

const EXAMPLES: &str = "\
A rollout serves a change from a few gateway replicas first, compares them with the others, and rolls back by itself.
The change is stored only when the last stage has passed.

Examples:
  torii apply -f routes.yaml --rollout        start a rollout
  torii rollout list
  torii rollout status --wait                 follow it until it ends
  torii rollout abort                         return all proxies to the stable version";

const STATUS_EXAMPLES: &str = "\
Examples:
  torii rollout status
  torii rollout status --diff                 also show the changed lines
  torii rollout status --wait=1h -o json

CANDIDATE is a signal's share of the requests on the canaries, CONTROL on the other replicas, and BASELINE before the
rollout. DETECTABLE is the smallest share of failed requests that the traffic so far could have shown.

Exit codes with --wait:
  0  the rollout completed, and its revision is in effect
  1  the rollout was not found, or the control plane is unreachable at the start
  3  the rollout was rolled back, or its revision is not in effect
  5  the rollout is paused, has not ended in time, or can no longer be read";

/// Show and control staged rollouts
#[derive(Args, Debug)]
#[command(subcommand_required = true, arg_required_else_help = true, after_help = EXAMPLES)]
pub(crate) struct Rollout {
    #[command(subcommand)]
    command: RolloutSubcommand,
}

#[derive(Debug, Subcommand)]
enum RolloutSubcommand {
    /// List the unfinished and the last 50 finished rollouts, the newest first
    #[command(
        after_help = "Examples:\n  torii rollout list\n  torii rollout list --context east -o json"
    )]
    List(CommonArgs),
    Status(ShowRollout),
    /// End a pause, skip the rest of the current stage, or move a queued rollout to the front
    #[command(
        after_help = "Examples:\n  torii rollout promote\n  torii rollout promote --emergency 'incident 42'    skip a stage of a required rollout"
    )]
    Promote(EmergencyTarget),
    /// Keep a rollout in its stage until it is promoted; it can still roll back
    #[command(after_help = "Examples:\n  torii rollout pause")]
    Pause(RolloutTarget),
    /// Return all proxies to the stable version
    #[command(
        after_help = "Examples:\n  torii rollout abort\n  torii rollout abort --context east          in a zone that cannot reach the global control plane"
    )]
    Abort(RolloutTarget),
    /// Start a rollout again from its first stage
    #[command(after_help = "Examples:\n  torii rollout retry")]
    Retry(EmergencyTarget),
}

#[derive(Args, Debug)]
struct CommonArgs {
    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Args, Debug)]
struct RolloutTarget {
    /// Name of the rollout; required to change one of several [default: the only unfinished one, or else the newest]
    #[arg(value_name = "NAME")]
    name: Option<String>,

    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Args, Debug)]
struct EmergencyTarget {
    #[command(flatten)]
    emergency: EmergencyArg,

    #[command(flatten)]
    target: RolloutTarget,
}

/// Show a rollout's stages, and the evidence from each zone
#[derive(Args, Debug)]
#[command(
    after_help = STATUS_EXAMPLES,
    mut_arg("wait", |wait| wait.help("Wait until the rollout ends, for at most this long (without a value: until it stays paused)"))
)]
struct ShowRollout {
    /// Also show the changed lines of each resource
    #[arg(long)]
    diff: bool,

    #[command(flatten)]
    wait: WaitArgs,

    #[command(flatten)]
    target: RolloutTarget,
}

#[derive(Serialize)]
struct StatusOutput<'a> {
    #[serde(flatten)]
    rollout: &'a RolloutStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    changes: Option<BatchResponse>,
}

impl Rollout {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let (target, command, reason) = match self.command {
            RolloutSubcommand::List(common) => return list(&common, terminal).await,
            RolloutSubcommand::Status(status) => return status.run(terminal).await,
            RolloutSubcommand::Promote(promote) => (
                promote.target,
                RolloutCommand::Promote,
                promote.emergency.reason,
            ),
            RolloutSubcommand::Pause(target) => (target, RolloutCommand::Pause, None),
            RolloutSubcommand::Abort(target) => (target, RolloutCommand::Abort, None),
            RolloutSubcommand::Retry(retry) => {
                (retry.target, RolloutCommand::Retry, retry.emergency.reason)
            }
        };
        let client = connect(&target.common.connection, terminal)?.with_emergency(reason);
        let name = target.resolve(&client, Some(command)).await?;
        let rollout = client.command_rollout(&name, command).await?;
        match target.common.output {
            OutputFormat::Table => print(&headline(&rollout)),
            format => print_document(&rollout, format),
        }?;
        Ok(Exit::Success)
    }
}

const NO_ROLLOUTS: &str = "no rollouts found; start one with `torii apply -f FILE --rollout`";

async fn list(args: &CommonArgs, terminal: Terminal) -> Result<Exit, Failure> {
    let list = connect(&args.connection, terminal)?.rollouts().await?;
    match args.output {
        OutputFormat::Table if list.items.is_empty() => error::note(NO_ROLLOUTS, terminal),
        OutputFormat::Table => {
            print(&render_list(
                &list.items,
                Timestamp::now(),
                terminal.color_stdout,
            ))?;
        }
        format => print_document(&list, format)?,
    }
    Ok(Exit::Success)
}

impl RolloutTarget {
    /// Returns the name of the rollout.
    async fn resolve(
        &self,
        client: &RestClient,
        command: Option<RolloutCommand>,
    ) -> Result<String, Failure> {
        match &self.name {
            Some(name) => Ok(name.clone()),
            None => default_name(&client.rollouts().await?.items, command),
        }
    }
}

/// Chooses the only unfinished rollout, or else the newest. Fails if `command` could mean several.
fn default_name(all: &[RolloutStatus], command: Option<RolloutCommand>) -> Result<String, Failure> {
    let mut choices: Vec<_> = all
        .iter()
        .filter(|rollout| !rollout.phase.is_finished())
        .collect();
    if command == Some(RolloutCommand::Retry) && !choices.is_empty() {
        choices = all
            .iter()
            .filter(|rollout| rollout.phase != RolloutPhase::Completed)
            .collect::<Vec<_>>();
    }
    let chosen = match (&choices[..], command) {
        ([only], _) => Some(*only),
        ([], _) | (_, None) => all.first(),
        (several, Some(command)) => {
            let names = several
                .iter()
                .map(|rollout| format!("{} ({})", rollout.name, rollout.phase))
                .collect::<Vec<_>>()
                .join(", ");
            return Err(Failure::Usage(format!(
                "name the rollout to {command}: {names}"
            )));
        }
    };
    let name = chosen.map(|rollout| rollout.name.clone());
    name.ok_or_else(|| Failure::Other(NO_ROLLOUTS.to_owned()))
}

impl ShowRollout {
    async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let CommonArgs { output, connection } = &self.target.common;
        let client = connect(connection, terminal)?;
        let name = self.target.resolve(&client, None).await?;
        let mut rollout = client.rollout(&name).await?;
        let changes = if self.diff {
            Some(client.rollout_changes(&name).await?)
        } else {
            None
        };
        let waited = self.wait.for_rollout(&client, &mut rollout, terminal).await;
        let is_table = *output == OutputFormat::Table;
        if is_table {
            print(&render(&rollout, terminal.color_stdout))?;
            if let Some(changes) = changes {
                print("")?;
                diff::print_diff(&changes, "no changes", terminal)?;
            }
        } else {
            let rollout = &rollout;
            let changes = changes.map(diff::redact_secrets);
            print_document(&StatusOutput { rollout, changes }, *output)?;
        }
        waited?.map_or(Ok(Exit::Success), |waited| waited.finish(is_table))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_needs_name_if_it_could_mean_several_rollouts() {
        use RolloutCommand::{Abort, Retry};
        use RolloutPhase::{Completed, Failed, Paused, Queued};
        for (phases, command, expected) in [
            ([Queued, Paused], None, Some("Queued")),
            ([Queued, Paused], Some(Abort), None),
            ([Failed, Paused], Some(Abort), Some("Paused")),
            ([Paused, Failed], Some(Retry), None),
            ([Failed, Completed], Some(Retry), Some("Failed")),
        ] {
            let all = phases.map(|phase| RolloutStatus {
                name: phase.to_string(),
                phase,
                ..RolloutStatus::default()
            });
            let name = default_name(&all, command).ok();
            assert_eq!(name.as_deref(), expected, "{phases:?} {command:?}");
        }
    }
}
