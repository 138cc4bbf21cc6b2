//! `torii top`.

use std::io::{self, IsTerminal as _, Write as _};

use clap::{Args, ValueEnum};
use torii_api_types::traffic::{TrafficLevel, TrafficQuery, TrafficReport};
use torii_client::context::ConnectionFlags;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, print, print_streaming, serialize_document, traffic};

use super::connect;

const EXAMPLES: &str = "\
Examples:
  torii top                              show the traffic of each gateway, summed over all zones
  torii top routes --gateway edge.shop   show the busiest routes of one gateway
  torii top backends --route shop        show how a route's traffic is split
  torii top --by-zone --watch            show each zone, and keep the table current
  torii top routes -o json               include all outcomes and the totals

Rates, shares and latencies are those of the last 30 seconds. The columns 2XX to 5XX count the responses of backends, and
redirects. Envoy's own responses have their own columns: NO-ROUTE (404), DENIED (403), LIMITED (rate limits) and FAILED
(5xx, for example when a backend is unreachable). OTHER is malformed and canceled requests.";

/// Moves the cursor to the top of the terminal and clears it.
const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[J";

/// Show the request rate, errors and latency of gateways, listeners, routes or backends
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Top {
    /// What each row shows
    #[arg(value_name = "LEVEL", value_enum, default_value_t)]
    level: TopLevel,

    /// Show only this mesh
    #[arg(short, long, value_name = "MESH")]
    mesh: Option<String>,

    /// Show only this Gateway, as NAME.NAMESPACE, or this MeshGateway
    #[arg(long, value_name = "NAME")]
    gateway: Option<String>,

    /// Count only the requests of this route resource
    #[arg(long, value_name = "NAME")]
    route: Option<String>,

    /// Count only the requests in this zone
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,

    /// Show a row for each zone instead of their sum
    #[arg(long)]
    by_zone: bool,

    /// Maximum number of rows, keeping the busiest [default: 30; all with -o json or yaml]
    #[arg(long, value_name = "NUMBER")]
    limit: Option<u32>,

    /// Print the traffic again whenever a zone reports it
    #[arg(short, long)]
    watch: bool,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum TopLevel {
    #[default]
    #[value(alias = "gateway")]
    Gateways,
    #[value(alias = "listener")]
    Listeners,
    #[value(alias = "route")]
    Routes,
    #[value(alias = "backend")]
    Backends,
}

impl Top {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let is_table = self.output == OutputFormat::Table;
        let query = TrafficQuery {
            level: match self.level {
                TopLevel::Gateways => TrafficLevel::Gateway,
                TopLevel::Listeners => TrafficLevel::Listener,
                TopLevel::Routes => TrafficLevel::Route,
                TopLevel::Backends => TrafficLevel::Backend,
            },
            mesh: self.mesh,
            gateway: self.gateway,
            zone: self.zone,
            route: self.route,
            by_zone: self.by_zone,
            history: false,
            limit: self.limit.or_else(|| is_table.then_some(30)),
        };
        let render = |report: &TrafficReport| {
            if is_table {
                Ok(traffic::render(report, terminal.color_stdout))
            } else {
                serialize_document(report, self.output)
            }
        };
        if !self.watch {
            print(&render(&client.traffic(&query).await?)?)?;
            return Ok(Exit::Success);
        }
        let show = |report| {
            let text = render(&report)?;
            print_streaming(&match self.output {
                OutputFormat::Table if io::stdout().is_terminal() => {
                    // `print_streaming` escapes control characters, and reports a closed terminal.
                    let _ = io::stdout().write_all(CLEAR_SCREEN);
                    text
                }
                OutputFormat::Table => text + "\n",
                OutputFormat::Yaml => format!("---\n{text}"),
                OutputFormat::Json => text,
            })
        };
        client.watch_traffic(&query, show).await?;
        Ok(Exit::Success)
    }
}
