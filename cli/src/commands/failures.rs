//! `torii failures`.

use clap::Args;
use torii_api_types::traffic::FailureQuery;
use torii_client::context::ConnectionFlags;

use super::connect;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, failures, print, serialize_document};

const EXAMPLES: &str = "\
Examples:
  torii failures                     list the newest failed requests of all zones
  torii failures --route shop.shop   list those of one route
  torii failures --refused           also list those without a route or credentials, or over a limit
  torii failures 0b6f2d1c-7e0a-4c8e-9d53-1f2a3b4c5d6e
                                     describe the request whose response had this x-request-id

Each zone keeps some failed requests of each route for an hour, in memory and without their queries.
The command exits with 1 if no zone has the request with the given ID.";

/// List recent failed requests, and why each failed
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Failures {
    /// Describe the request with this x-request-id
    #[arg(value_name = "REQUEST_ID")]
    request_id: Option<String>,

    /// Show only this Gateway, as NAME.NAMESPACE, or this MeshGateway
    #[arg(long, value_name = "NAME")]
    gateway: Option<String>,

    /// Show only this route, as NAME.NAMESPACE for the kinds of Gateway API
    #[arg(long, value_name = "NAME")]
    route: Option<String>,

    /// Show only this zone
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,

    /// Also show the requests that a gateway has refused
    #[arg(long)]
    refused: bool,

    /// Maximum number of requests, keeping the newest [default: 30]
    #[arg(long, value_name = "NUMBER")]
    limit: Option<u32>,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Failures {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let query = FailureQuery {
            request_id: self.request_id,
            gateway: self.gateway,
            route: self.route,
            zone: self.zone,
            refused: self.refused,
            limit: self.limit,
        };
        let list = connect(&self.connection, terminal)?
            .failures(&query)
            .await?;
        let is_lookup = query.request_id.is_some();
        print(&match self.output {
            OutputFormat::Table => failures::render(&list, is_lookup, terminal.color_stdout),
            format => serialize_document(&list, format)?,
        })?;
        if is_lookup && list.requests.is_empty() {
            return Ok(Exit::Error);
        }
        Ok(Exit::Success)
    }
}
