//! `torii global ca` and `torii zone ca`.

use std::time::{Duration, Instant};

use clap::Args;
use torii_api_types::ca::{CaRotationPhase, CaRotationRequest, CaStatus};
use torii_api_types::status::ControlPlaneRole;
use torii_cluster::ClusterKind;

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{Terminal, error, print};
use torii_client::context::ConnectionFlags;
use torii_resource::duration::DurationArg;

pub(super) const GLOBAL_EXAMPLES: &str = "\
Nodes authenticate with certificates from the cluster's CA. Every former node has the CA key, so rotate the CA after
`torii global members remove`. A rotation has three phases and causes no downtime:
  1. Zones and CLI contexts start trusting the new CA the next time they connect.
  2. Nodes switch to certificates from the new CA.
  3. The old CA is retired.
If a client does not trust the new CA yet, the command lists it and stops. Run the command again to resume.

Kuma zones, `kumactl` and curl read a CA file and cannot report its contents. Update that file with the output of
--bundle, then confirm each of these clients by name with --assume-trusted.

Examples:
  torii global ca                                   show the rotation phase and what it is waiting for
  torii global ca --rotate                          start or resume a rotation
  torii global ca --bundle > new.crt                export the trust bundle for Kuma zones and other clients
  torii global ca --rotate --assume-trusted kuma-1  resume after updating the CA file of zone kuma-1";

pub(super) const ZONE_EXAMPLES: &str = "\
Proxies, CLI contexts and the zone's nodes verify the zone with its CA. Every former node has the CA key, so rotate the
CA after `torii zone members remove`. A rotation has three phases and causes no downtime:
  1. Proxies and CLI contexts start trusting the new CA.
  2. Nodes switch to certificates from the new CA.
  3. The old CA is retired.
If a client does not trust the new CA yet, the command lists it and stops. Run the command again to resume.

`kuma-dp` reads its CA file only at its start. Update that file with the output of --bundle, restart it, and then confirm
the proxy with --assume-trusted MESH/NAME.

Examples:
  torii zone ca --context east                     show the rotation phase and what it is waiting for
  torii zone ca --context east --rotate            start or resume a rotation
  torii zone ca --context east --bundle > ca.crt   export the trust bundle for new proxies";

/// Interval between polls of the rotation.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Args, Debug)]
pub(super) struct CaCommand {
    /// Start or resume a CA rotation
    #[arg(long)]
    rotate: bool,

    /// Continue even if some clients do not trust the new CA; they cannot connect until their CA
    /// file is updated
    #[arg(long, requires = "rotate")]
    force: bool,

    /// Zone, proxy or user whose CA file already has the new bundle (repeatable)
    #[arg(long, value_name = "NAME", requires = "rotate")]
    assume_trusted: Vec<String>,

    /// Time to wait for connected clients to trust the new CA
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "30s",
        requires = "rotate"
    )]
    timeout: DurationArg,

    /// Print the trust bundle (PEM)
    #[arg(long, conflicts_with = "rotate")]
    bundle: bool,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl CaCommand {
    pub(super) async fn run(self, kind: ClusterKind, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        // Both kinds of control plane have the same endpoints.
        let is_zone = client.status().await?.role == ControlPlaneRole::Zone;
        if is_zone != (kind == ClusterKind::Zone) {
            return Err(Failure::Other(format!(
                "this is not a {kind} control plane; select its context with --context"
            )));
        }
        if self.rotate {
            return self.rotate(kind, terminal).await;
        }
        let status = client.ca_status().await?;
        if self.bundle {
            print(&status.trust_bundle.bundle())?;
        } else {
            print(&render_status(kind, &status))?;
        }
        Ok(Exit::Success)
    }

    async fn rotate(&self, kind: ClusterKind, terminal: Terminal) -> Result<Exit, Failure> {
        let started = Instant::now();
        let timeout = self.timeout.0;
        // Connected clients update within moments, so force only after the timeout.
        let force = || self.force && started.elapsed() >= timeout;
        let limit = if self.force { timeout * 2 } else { timeout };
        let mut phase = None;
        loop {
            // Reconnect each time to pick up the trust bundle that the previous request stored.
            let client = connect(&self.connection, terminal)?;
            let request = CaRotationRequest {
                begin: phase.is_none(),
                force: force(),
                assume_trusted: self.assume_trusted.clone(),
            };
            let status = client.advance_ca_rotation(request).await?;
            if status.phase != phase {
                phase = status.phase;
                error::note(describe_phase(status.phase), terminal);
            }
            if status.phase == Some(CaRotationPhase::Complete) {
                let note = "save a new backup. Earlier ones have the retired CA, so nothing connects to a cluster that is recovered from them";
                error::note(note, terminal);
                return Ok(Exit::Success);
            }
            if started.elapsed() >= limit {
                return Err(Failure::Other(format!(
                    "the CA rotation is blocked; run the command again to resume:\n{}\n--force skips clients and users, but not nodes. Skipped clients cannot connect until their CA file has the new \
                     bundle. Gateways keep serving.",
                    render_blockers(kind, &status).trim_end()
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

const fn describe_phase(phase: Option<CaRotationPhase>) -> &'static str {
    match phase {
        None => "the cluster uses its initial CA",
        Some(CaRotationPhase::Trust) => "distributing the new CA to clients",
        Some(CaRotationPhase::Reissue) => "switching nodes to certificates from the new CA",
        Some(CaRotationPhase::Complete) => "CA rotation complete: the cluster uses only the new CA",
    }
}

fn render_status(kind: ClusterKind, status: &CaStatus) -> String {
    format!(
        "{}\n{}",
        describe_phase(status.phase),
        render_blockers(kind, status)
    )
}

/// Lists what blocks the next phase, one line each.
fn render_blockers(kind: ClusterKind, status: &CaStatus) -> String {
    let nodes = status.nodes.iter().map(|node| {
        format!("node {node} is not ready; start it, or remove it with `torii {kind} members remove` if it is permanently lost")
    });
    let clients = status.pending_clients.iter().cloned();
    nodes
        .chain(clients)
        .map(|line| format!("  {line}\n"))
        .collect()
}
