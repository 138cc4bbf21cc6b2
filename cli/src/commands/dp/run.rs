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

The file contains one of these resources. {{ name }} is replaced with the value of --dataplane-var name=VALUE.
  Dataplane    a gateway or sidecar; token: torii generate dataplane-token
  ZoneIngress  accepts traffic from other zones; token: torii generate zone-token --scope ingress
  ZoneEgress   carries outbound traffic for meshes with routing.zoneEgress; token: torii generate zone-token --scope egress

Envoy logs to standard error. On SIGTERM or SIGINT, the proxy drains in-flight requests and exits. A second signal
stops it immediately. The exit code is Envoy's. SIGUSR1 reopens the access logs, and SIGHUP is like `torii dp reload`.

If the zone is not available, the proxy starts from the last configuration that Envoy accepted, which is in --state-dir.
It renews its token at the zone.

The CA file and the token file are reread whenever Envoy connects to the zone. To replace either, overwrite the file.
The Envoy admin API listens on a Unix socket that only its owner can access. The path is logged at startup:
  curl --unix-socket PATH http://envoy/stats";

/// Run Envoy for a Dataplane, ZoneIngress or ZoneEgress, like kuma-dp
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
        Ok(Exit::Code(self.flags.run().await?))
    }
}
