//! `torii inspect proxy`.

use clap::Args;
use torii_mesh::ProxyId;

use crate::commands::{connect, proxy_arg};
use crate::error::{Exit, Failure};
use crate::output::{DataFormat, Terminal, print_document};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
Examples:
  torii inspect proxy default/edge-gateway-1 --config
  torii inspect proxy default/edge-gateway-1 --config -o json | jq '.listeners | keys'

The zone that the proxy is connected to says it; the global passes the question on. It is printed in the form of
`torii translate`, with private keys masked: what Envoy is to have, whether it has taken it yet or not (`torii status`
says that). While the global is away, ask the zone itself, with --context ZONE.";

/// Show what a connected proxy's Envoy is to have
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Proxy {
    /// Dataplane of the proxy
    #[arg(value_name = "MESH/NAME", value_parser = proxy_arg::parse)]
    proxy: ProxyId,

    /// Show its Envoy configuration, which is what there is to show
    #[arg(long)]
    config: bool,

    /// How to print it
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
