//! `torii dp run`.

use clap::Args;
use torii_agent::AgentFlags;

use crate::error::{Exit, Failure};
use crate::output::Terminal;

const EXAMPLES: &str = "\
Examples:
  torii dp run --cp-address https://10.0.0.5:5678 --ca-cert-file ca.crt \\
    --dataplane-file gateway.yaml --dataplane-token-file gateway.token
  torii dp run … --dataplane-file gateway.yaml --dataplane-var name=gateway-2 --dataplane-var address=10.0.0.7
  torii dp run … --dataplane-file ingress.yaml --dataplane-token-file ingress.token

The file has one of these; {{ name }} in it is replaced by the value of --dataplane-var name=…:
  Dataplane    a gateway, or beside an application; token: torii generate dataplane-token
  ZoneIngress  the way by which other zones reach the services of this one; torii generate zone-token --scope ingress
  ZoneEgress   the way out for meshes with routing.zoneEgress; torii generate zone-token --scope egress

Envoy's log goes to standard error. On SIGTERM and SIGINT the proxy leaves its zone, answers what it was asked, and
ends; on a second signal it ends at once. The exit code is Envoy's.

The token's file is read again whenever Envoy connects to the zone: write a new token into it before the old one ends.
Envoy's admin interface is a socket file for its owner alone, which the log names:
  curl --unix-socket FILE http://envoy/stats";

/// Run an Envoy for a Dataplane, ZoneIngress or ZoneEgress: as kuma-dp does
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Run {
    #[command(flatten)]
    flags: AgentFlags,
}

impl Run {
    pub(super) async fn run(self, _terminal: Terminal) -> Result<Exit, Failure> {
        torii_telemetry::log::init(None, None)
            .map_err(|error| Failure::Usage(error.to_string()))?;
        Ok(Exit::Of(self.flags.run().await?))
    }
}
