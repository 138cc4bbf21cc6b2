//! `torii migrate compare`.

use clap::Args;
use torii_client::context::ConnectionFlags;
use torii_migrate::options::ZoneRename;

use super::comparison::{AcceptFlags, Comparison};
use super::kuma_api::KumaApiFlags;
use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, print, print_document};

const EXAMPLES: &str = "\
Examples:
  torii migrate compare --from http://localhost:5681     compare all proxies after the import
  torii migrate compare                                  the same, once the Kuma zones sync from Torii
  torii migrate compare --zone east --new-name east-2    also show what the new name changes in all zones, and what
                                                         still depends on east
  torii migrate compare --accept 3f9c01ab77de            accept the difference with this ID

Reads the configuration that Kuma gave to each Envoy, and renders what Torii would send to the same proxy from the resources
that Torii holds. Each difference blocks, unless it is known to be harmless. The settings of Kuma's zone control planes are
checked too. No traffic is sent and nothing is written.

Exit codes:
  0  no blocking difference
  1  error, or a proxy or the settings could not be read
  3  a difference blocks";

/// Compare the Envoy configuration of each Kuma proxy with Torii's
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct CompareProxies {
    #[command(flatten)]
    kuma_api: KumaApiFlags,

    /// Compare only the proxies of this Kuma zone [default: all, or with a zone's context, the zone
    /// with the same name]
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,

    /// The Torii zone that replaces --zone under another name. The proxies of all zones are compared
    #[arg(long, value_name = "ZONE", requires = "zone")]
    new_name: Option<String>,

    #[command(flatten)]
    accept: AcceptFlags,

    /// Output format. JSON and YAML list every proxy and place
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl CompareProxies {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let api = self.kuma_api.client()?;
        let client = connect(&self.connection, terminal)?;
        let namespace = &self.kuma_api.system_namespace;
        let mut comparison = Comparison::read(&client, api.as_ref(), namespace).await?;
        let local = comparison.local_zone().map(str::to_owned);
        let zone = self.zone.as_deref().or(local.as_deref());
        let pair = zone.zip(local.as_deref().or(self.new_name.as_deref()));
        if let Some((old, new)) = pair {
            comparison.replace_zone(old, new, Vec::new());
        }
        let rename = pair
            .filter(|(old, new)| old != new)
            .map(|(old, new)| ZoneRename { old, new });
        // A zone does not have the policies of the other zones.
        let selected = if local.is_some() || rename.is_none() {
            zone
        } else {
            None
        };
        let findings = comparison
            .run(selected, rename, &self.accept, terminal)
            .await?;
        match self.output {
            OutputFormat::Table => print(&findings.render(terminal.color_stdout))?,
            format => print_document(&findings, format)?,
        }
        let reasons = findings.unreadable();
        if !reasons.is_empty() {
            return Err(Failure::Other(format!(
                "the comparison is incomplete:\n  {}",
                reasons.join("\n  ")
            )));
        }
        Ok(if findings.blocking.is_empty() {
            Exit::Success
        } else {
            Exit::Differs
        })
    }
}
