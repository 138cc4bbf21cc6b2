//! `torii inspect proxy`.

use clap::Args;
use torii_mesh::ProxyId;

use crate::commands::{connect, proxy_arg};
use crate::error::{Exit, Failure};
use crate::output::{DataFormat, Terminal, print_document};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
Examples:
  torii inspect proxy default/edge-gateway-1
  torii inspect proxy default/edge-gateway-1 -o json | jq '.listeners | keys'

The output has the format of `torii translate`, with private keys masked. It is the desired configuration; `torii status`
shows whether Envoy has acknowledged it. The global control plane forwards the query to the proxy's zone. If the global
control plane is down, query the zone directly with --context ZONE.";

/// Show the Envoy configuration generated for a connected proxy
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Proxy {
    /// Dataplane of the proxy
    #[arg(value_name = "MESH/NAME", value_parser = proxy_arg::parse)]
    proxy: ProxyId,

    /// Has no effect; accepted for compatibility
    #[arg(long, hide = true)]
    config: bool,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: DataFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Proxy {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let ProxyId { mesh, name } = &self.proxy;
        let document = client.proxy_config(mesh, name).await?;
        print_document(&document, self.output.into())?;
        Ok(Exit::Success)
    }
}
