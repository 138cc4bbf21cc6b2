//! `torii migrate status`.

use std::collections::BTreeSet;

use clap::Args;
use serde_json::Value;
use torii_api_types::status::{ControlPlaneRole, Status};
use torii_client::RestClient;
use torii_client::context::ConnectionFlags;
use torii_migrate::progress::MigrationProgress;
use torii_migrate::single_zone;
use torii_resource::Kind as _;
use torii_resource::kinds::{GlobalSecret, Mesh};

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, print, print_document};

const EXAMPLES: &str = "\
Examples:
  torii migrate status
  torii migrate status -o json --check

Run it as an admin of Torii's global control plane, which knows a Kuma zone once that has connected.

Exit codes:
  0  the status was printed; with --check, every zone runs Torii and serves its proxies
  1  error
  3  with --check, a step remains";

/// Show where a migration from Kuma stands, and the next step
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct ShowProgress {
    /// Exit with code 3 while a step remains
    #[arg(long)]
    check: bool,

    /// Output format. JSON and YAML list the proxies by name
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl ShowProgress {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let client = connect(&self.connection, terminal)?;
        let status = global_status(&client).await?;
        let meshes = client.list(&Mesh::DESCRIPTOR, None).await?;
        let services = single_zone_services(&client, &meshes).await?;
        let progress = MigrationProgress::new(&status, &meshes, services);
        match self.output {
            OutputFormat::Table => print(&progress.render(terminal.color_stdout))?,
            format => print_document(&progress, format)?,
        }
        Ok(if self.check && !progress.complete {
            Exit::NotServed
        } else {
            Exit::Success
        })
    }
}

/// Returns the status of the control plane, or fails if it is that of a zone.
pub(super) async fn global_status(client: &RestClient) -> Result<Status, Failure> {
    let status = client.status().await?;
    if status.role != ControlPlaneRole::Global {
        return Err(Failure::Usage(format!(
            "the context is that of zone {}; select the global control plane with --context",
            status.name
        )));
    }
    Ok(status)
}

/// Returns the services that the import of a single zone has recorded.
async fn single_zone_services(
    client: &RestClient,
    meshes: &[Value],
) -> Result<BTreeSet<String>, Failure> {
    let mut services = BTreeSet::new();
    for mesh in meshes {
        let name = single_zone::record_name(mesh["name"].as_str().unwrap_or_default());
        let secret = match client.get(&GlobalSecret::DESCRIPTOR, "", &name).await {
            Err(error) if error.status() == Some(404) => continue,
            result => result?,
        };
        let recorded = single_zone::parse_record(&secret).map_err(|error| {
            Failure::Other(format!(
                "GlobalSecret {name} is not a list of services: {error}; import again, or delete it"
            ))
        })?;
        services.extend(recorded);
    }
    Ok(services)
}
