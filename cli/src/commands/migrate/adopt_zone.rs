//! `torii migrate adopt-zone`.

use clap::Args;
use torii_api_types::adoption::{AdoptedMesh, AdoptionChange, AdoptionEffect, ZoneAdoption};
use torii_migrate::losses;

use super::kuma_api::KumaApiFlags;
use super::list_stored;
use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document, sanitize};
use torii_client::RestClient;
use torii_client::context::ConnectionFlags;
use torii_resource::Mode;

const EXAMPLES: &str = "\
A Kuma zone deletes every gateway and policy that its global control plane does not have. A Kuma zone that already has
proxies when it first connects is therefore held: it keeps its configuration and receives no changes. Review the zone,
import whatever is missing, and then accept.

The zone reports only its proxies. --from compares the resources of its previous global control plane with those of Torii.
--accept fails without that comparison, or if it finds a difference, unless you pass --force.

Examples:
  torii migrate adopt-zone east --from http://localhost:5681
  torii migrate adopt-zone east west --from http://localhost:5681 --accept";

/// Show what a held Kuma zone would lose, or accept that and start to sync it
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct AdoptZone {
    /// Names of the zones
    #[arg(value_name = "ZONE", required = true)]
    zones: Vec<String>,

    /// Replace the zone's configuration with that of this global control plane
    #[arg(long)]
    accept: bool,

    /// Accept even if the resources differ from Kuma's, or without --from
    #[arg(long, requires = "accept")]
    force: bool,

    #[command(flatten)]
    kuma: KumaApiFlags,

    /// Output format
    #[arg(
        short,
        long,
        value_name = "FORMAT",
        value_enum,
        default_value = "table"
    )]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl AdoptZone {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        if self.zones.len() > 1 && self.output != OutputFormat::Table {
            let message = "--output prints the review of one zone; name only one";
            return Err(Failure::Usage(message.to_owned()));
        }
        let client = connect(&self.connection, terminal)?;
        for zone in &self.zones {
            self.review(&client, zone, terminal).await?;
        }
        Ok(Exit::Success)
    }

    async fn review(
        &self,
        client: &RestClient,
        zone: &str,
        terminal: Terminal,
    ) -> Result<(), Failure> {
        let mut review = client.review_zone(zone).await?;
        let refusal_reason = if review.held {
            self.compare(client, &mut review).await?
        } else {
            None
        };
        match self.output {
            OutputFormat::Table if review.held => print(&render(&review))?,
            OutputFormat::Table => {}
            format => print_document(&review, format)?,
        }
        let note = match refusal_reason {
            _ if !review.held => format!("zone {zone} is not held"),
            Some(refusal_reason) if !self.force => {
                let message = format!("zone {zone} is still held. {refusal_reason}");
                if self.accept {
                    return Err(Failure::Other(message));
                }
                message
            }
            _ if self.accept => {
                client.adopt_zone(zone).await?;
                format!("zone {zone} now syncs from this global control plane")
            }
            _ => format!(
                "zone {zone} is still held. Torii has all of Kuma's resources; to go ahead, add --accept"
            ),
        };
        error::note(&note, terminal);
        Ok(())
    }

    /// Adds the differences from Kuma to the review. Returns why accepting needs `--force`, if so.
    async fn compare(
        &self,
        client: &RestClient,
        review: &mut ZoneAdoption,
    ) -> Result<Option<&'static str>, Failure> {
        let Some(documents) = self.kuma.read().await? else {
            return Ok(Some(
                "A missing Deny rule or route can go unnoticed: compare with Kuma's global control plane by adding --from URL, or pass --accept --force",
            ));
        };
        let stored = list_stored(client, &Mode::Global).await?;
        let losses = losses::find(&documents, &stored, &self.kuma.system_namespace);
        let refusal_reason = (!losses.is_empty()).then_some(
            "Torii's resources differ from Kuma's: import them with `torii migrate`, or pass --accept --force if that is intended",
        );
        review.changes.extend(losses);
        review.unknown.clear();
        Ok(refusal_reason)
    }
}

fn render(review: &ZoneAdoption) -> String {
    let section = |title: &str, lines: Vec<String>| {
        // The zone chooses the names of its proxies.
        let lines: Vec<_> = lines
            .iter()
            .map(|line| sanitize::single_line(line))
            .collect();
        if lines.is_empty() {
            format!("{title}: nothing found\n")
        } else {
            format!("{title}:\n  {}\n", lines.join("\n  "))
        }
    };
    let changes = |effect| {
        let changes = review
            .changes
            .iter()
            .filter(|change| change.effect == effect);
        let line = |change: &AdoptionChange| format!("{}: {}", change.resource, change.reason);
        changes.map(line).collect()
    };
    let meshes = review.meshes.iter().map(describe_mesh).collect();
    let sections = [
        section("Removed", changes(AdoptionEffect::Removed)),
        section("Weakened", changes(AdoptionEffect::Weakened)),
        section("Sent to the zone in place of what it has", meshes),
        section("Not known", review.unknown.clone()),
    ];
    sections.join("\n")
}

fn describe_mesh(mesh: &AdoptedMesh) -> String {
    let counts: Vec<_> = mesh
        .resources
        .iter()
        .map(|(kind, n)| format!("{n} {kind}"))
        .collect();
    let counts = if counts.is_empty() {
        "no gateways, routes or policies".to_owned()
    } else {
        counts.join(", ")
    };
    format!("Mesh {} (proxies: {}): {counts}", mesh.name, mesh.proxies)
}
