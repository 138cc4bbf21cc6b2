//! `torii migrate forget`.

use clap::Args;
use torii_api_types::adoption::ForgetProxiesRequest;
use torii_client::context::ConnectionFlags;

use super::status::global_status;
use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document};

const EXAMPLES: &str = "\
Examples:
  torii migrate forget east default/web-1 ZoneIngress/ingress-2
  torii migrate forget east --all

Run it with the context of the global control plane, after the Torii zone has connected. It deletes no Dataplane.

Exit codes:
  0  the zone does not wait for these proxies
  1  error";

/// Stop waiting for proxies of a Kuma zone that are gone for good
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct ForgetProxies {
    /// Name of the zone
    #[arg(value_name = "ZONE")]
    zone: String,

    /// The proxies, as `torii migrate status` names them
    #[arg(value_name = "PROXY", required_unless_present = "all")]
    proxies: Vec<String>,

    /// Forget all missing proxies. A zone without Kuma's certificate then starts without Kuma's resources
    #[arg(long, conflicts_with = "proxies")]
    all: bool,

    /// Output format. JSON and YAML list the proxies by name
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl ForgetProxies {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        global_status(&client).await?;
        let request = ForgetProxiesRequest {
            proxies: self.proxies,
            all: self.all,
        };
        let forgotten = client.forget_kuma_proxies(&self.zone, &request).await?;
        for proxy in &request.proxies {
            if !forgotten.contains(proxy) {
                let message = format!(
                    "zone {} was not waiting for {proxy}; `torii migrate status` has the names",
                    self.zone
                );
                error::warn(&message, terminal);
            }
        }
        match self.output {
            OutputFormat::Table => print(&format!(
                "forgot {} of the proxies of zone {}",
                forgotten.len(),
                self.zone
            ))?,
            format => print_document(&forgotten, format)?,
        }
        Ok(Exit::Success)
    }
}
