//! `torii global authority`.

use std::time::{Duration, Instant};

use clap::Args;
use torii_global::ca_rotation::{CaRotationPhase, CaRotationRequest, CaStatus};

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::ConnectionFlags;
use torii_runtime::duration::DurationOrSeconds;

const EXAMPLES: &str = "\
Nodes prove themselves by certificates of the cluster's own authority (CA). Whoever was a node knows its key: make another one after
`torii global members remove`. It goes in steps, and cuts nobody off: zones, and the context files of users, learn to trust the new
authority with their next contact; then nodes get certificates of it; then the old one counts no more. When somebody has not learnt
it yet, the command says who, and stops. Run it again later: it goes on where it was.

Zones of Kuma's, `kumactl` and curl trust a file, and cannot say what is in it. Put there what --certificates prints, and tell
the command by name who has it now.

Examples:
  torii global authority                      whether a change is under way, and for whom it waits
  torii global authority --rotate             make another authority, or go on with it
  torii global authority --certificates > new.crt    for zones of Kuma's and other clients that trust a file
  torii global authority --rotate --informed kuma-1  go on: zone kuma-1 has that file";

/// Between two questions.
const PAUSE: Duration = Duration::from_millis(300);

/// Show or change the authority (CA) that the global proves itself by
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct CaCommand {
    /// Make another one, or go on with that
    #[arg(long)]
    rotate: bool,

    /// Go on although some have not learnt the new one: they are cut off until their file has it
    #[arg(long, alias = "cut-off", requires = "rotate")]
    cut_off: bool,

    /// A zone or user whose file has the new certificates by now; repeatable
    #[arg(long, alias = "informed", value_name = "NAME", requires = "rotate")]
    informed: Vec<String>,

    /// How long to wait for those who are connected
    #[arg(
        long,
        alias = "patience",
        value_name = "DURATION",
        default_value = "30s",
        requires = "rotate"
    )]
    patience: DurationOrSeconds,

    /// Print the certificates to trust (PEM)
    #[arg(long, alias = "certificates", conflicts_with = "rotate")]
    certificates: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl CaCommand {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if self.rotate {
            return self.rotate(terminal).await;
        }
        let client = connect(&self.connection, terminal)?;
        let now = client.authorities().await?;
        if self.certificates {
            print(&now.authorities.bundle())?;
        } else {
            print(&told(&now))?;
        }
        Ok(Exit::Success)
    }

    async fn rotate(&self, terminal: Terminal) -> Result<Exit, Failure> {
        let began = Instant::now();
        let patience = self.patience.0;
        // Whoever is connected learns within moments, and is not to be cut off for that.
        let cut_off = || self.cut_off && began.elapsed() >= patience;
        let limit = if self.cut_off { patience * 2 } else { patience };
        let mut step = None;
        loop {
            // Each time anew: the context learns on the way whom to trust.
            let client = connect(&self.connection, terminal)?;
            let advance = CaRotationRequest {
                begin: step.is_none(),
                cut_off: cut_off(),
                informed: self.informed.clone(),
            };
            let now = client.advance_authorities(advance).await?;
            if now.step != step {
                step = now.step;
                error::note(about(now.step), terminal);
            }
            if now.step == Some(CaRotationPhase::Done) {
                return Ok(Exit::Success);
            }
            if began.elapsed() >= limit {
                return Err(Failure::Other(format!(
                    "this waits for some, and goes on when the command is run again:\n{}\nWith --cut-off it goes on without them, but for nodes: zones and users among them get no answer until their file has the new \
                     certificates. Gateways serve on.",
                    waits(&now).trim_end()
                )));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

const fn about(step: Option<CaRotationPhase>) -> &'static str {
    match step {
        None => "the cluster has the authority that it began with",
        Some(CaRotationPhase::Learn) => "there is a new authority: everybody learns to trust it",
        Some(CaRotationPhase::Issue) => "nodes change to certificates of the new authority",
        Some(CaRotationPhase::Done) => "the cluster proves itself by its new authority alone",
    }
}

fn told(now: &CaStatus) -> String {
    format!("{}\n{}", about(now.step), waits(now))
}

/// For whom the next step waits, a line each.
fn waits(now: &CaStatus) -> String {
    let nodes = now.nodes.iter().map(|node| {
        format!("node {node} is not ready: it follows when it runs; if it is gone for good, remove it with `torii global members`")
    });
    let others = now.others.iter().cloned();
    nodes
        .chain(others)
        .map(|line| format!("  {line}\n"))
        .collect()
}
