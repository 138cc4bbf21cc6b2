//! `torii inspect proxy`.

use clap::{Args, ValueEnum};
use serde_json::Value;
use torii_api_types::inspect::policies::PolicyValue;
use torii_index::ProxyId;

use crate::commands::{connect, proxy_arg};
use crate::error::{Exit, Failure};
use crate::output::table::TextTable;
use crate::output::{DataFormat, Terminal, error, print, print_document};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
Examples:
  torii inspect proxy edge-gateway-1
  torii inspect proxy default/edge-gateway-1 -o json | jq '.listeners | keys'
  torii inspect proxy default/edge-gateway-1 --type policies
  torii inspect proxy default/edge-gateway-1 --type stats --filter upstream_rq_5xx
  torii inspect proxy default/edge-gateway-1 --type clusters
  torii inspect proxy default/edge-gateway-1 --type config-dump -o json

By default, the output is the desired configuration in the format of `torii translate`; `torii status` shows whether Envoy
has acknowledged it. `--type policies` shows which Mesh* policy set each value, also for a proxy in a Kuma zone. The other
types come from the running Envoy and need a proxy that `torii dp run` runs, or one in a Kuma zone. Private keys are
masked. For a zone ingress or egress, use ZoneIngress/NAME or ZoneEgress/NAME. The configuration of a canary starts with
`rollout`, the name of the rollout whose candidate it serves.

The global control plane forwards the query to the proxy's zone. If the global control plane is down, query the zone
directly with --context ZONE.";

/// Show a connected proxy's configuration, or its Envoy's live stats, clusters or config dump
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct Proxy {
    /// Dataplane of the proxy
    #[arg(value_name = "[MESH/]NAME")]
    proxy: String,

    /// Mesh of the Dataplane [default: default]
    #[arg(short, long, value_name = "MESH")]
    mesh: Option<String>,

    /// What to show
    #[arg(
        long = "type",
        value_name = "TYPE",
        value_enum,
        default_value = "config"
    )]
    inspected: Inspected,

    /// Show only the stats whose names match this RE2 expression
    #[arg(long, value_name = "REGEX")]
    filter: Option<String>,

    /// Output format [default: a table for policies, Envoy's text for stats and clusters, otherwise yaml]
    #[arg(short, long, value_name = "FORMAT", value_enum)]
    output: Option<DataFormat>,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Inspected {
    /// The configuration that the zone generated
    Config,
    /// The values of Mesh* policies, and the policy that set each
    Policies,
    /// Envoy's statistics that have been updated
    Stats,
    /// Envoy's clusters, with the health and counters of each endpoint
    Clusters,
    /// The configuration that Envoy runs, with endpoints
    ConfigDump,
}

impl Proxy {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if self.filter.is_some() && self.inspected != Inspected::Stats {
            return Err(Failure::Usage("--filter requires --type stats".to_owned()));
        }
        let proxy = proxy_arg::resolve(&self.proxy, self.mesh.as_deref())?;
        let client = connect(&self.connection, terminal)?;
        let ProxyId { mesh, name } = &proxy;
        let output = self.output.unwrap_or_default().into();
        let is_dump = self.inspected == Inspected::ConfigDump;
        let is_json = is_dump || self.output.is_some();
        let mut parameters = vec![("format", if is_json { "json" } else { "text" })];
        parameters.extend(self.filter.as_deref().map(|filter| ("filter", filter)));
        let page = match self.inspected {
            Inspected::Config => {
                print_document(&client.proxy_config(mesh, name).await?, output)?;
                return Ok(Exit::Success);
            }
            Inspected::Policies => {
                let values = client.policy_values(mesh, name).await?;
                match self.output {
                    Some(_) => print_document(&values, output)?,
                    None => print(&render_values(&values, terminal))?,
                }
                return Ok(Exit::Success);
            }
            Inspected::Stats => "stats",
            Inspected::Clusters => "clusters",
            Inspected::ConfigDump => {
                parameters = vec![("include_eds", "true")];
                "xds"
            }
        };
        let text = client.envoy_admin(mesh, name, page, &parameters).await?;
        if !is_json {
            print(&text)?;
            return Ok(Exit::Success);
        }
        let document: Value = serde_json::from_str(&text)
            .map_err(|error| Failure::Other(format!("invalid response from {proxy}: {error}")))?;
        // Only a running Envoy reports its bootstrap.
        if is_dump && !text.contains("envoy.admin.v3.BootstrapConfigDump") {
            error::warn(
                "this is the desired configuration, because the proxy does not offer its Envoy admin API; run it with `torii dp run`",
                terminal,
            );
        }
        print_document(&document, output)?;
        Ok(Exit::Success)
    }
}

fn render_values(values: &[PolicyValue], terminal: Terminal) -> String {
    let headers = ["PART", "TRAFFIC", "KIND", "FIELD", "SET BY", "VALUE"];
    let mut table = TextTable::new(&headers, terminal.color_stdout);
    for entry in values {
        let value = match &entry.value {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let cells = [
            &entry.part,
            &entry.traffic,
            &entry.kind,
            &entry.field,
            &entry.policy,
            &value,
        ];
        table.plain_row(cells.map(String::as_str));
    }
    table.render()
}
