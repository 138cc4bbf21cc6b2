//! `torii global adopt-zone`.

use clap::Args;
use torii_api_types::adoption::{AdoptedMesh, AdoptionChange, AdoptionEffect, ZoneAdoption};

use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document, sanitize};
use torii_client::context::ConnectionFlags;

const EXAMPLES: &str = "\
A Kuma zone deletes every gateway and policy that its global control plane does not have. A Kuma zone that already has
proxies when it first connects is therefore held: it keeps its configuration and receives no changes. Review the zone,
import whatever is missing, and then accept.

Examples:
  torii global adopt-zone east
  torii global adopt-zone east --accept";

/// Show what a held Kuma zone would lose, or accept that and start to sync it
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct AdoptZone {
    /// Name of the zone
    #[arg(value_name = "ZONE")]
    zone: String,

    /// Replace the zone's configuration with that of this global control plane
    #[arg(long)]
    accept: bool,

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
        let client = connect(&self.connection, terminal)?;
        let zone = &self.zone;
        let review = match self.accept {
            true => client.adopt_zone(zone).await?,
            false => client.review_zone(zone).await?,
        };
        match self.output {
            OutputFormat::Table if review.held => print(&render(&review))?,
            OutputFormat::Table => {}
            format => print_document(&review, format)?,
        }
        let note = match (review.held, self.accept) {
            (false, _) => format!("zone {zone} is not held"),
            (true, true) => format!("zone {zone} now syncs from this global control plane"),
            (true, false) => format!(
                "zone {zone} is held. To go ahead, run `torii global adopt-zone {zone} --accept`"
            ),
        };
        error::note(&note, terminal);
        Ok(Exit::Success)
    }
}

fn render(review: &ZoneAdoption) -> String {
    let section = |title: &str, lines: Vec<String>| {
        // The zone chooses the names of its proxies.
        let lines: Vec<_> = lines.iter().map(|it| sanitize::single_line(it)).collect();
        match lines.is_empty() {
            true => format!("{title}: nothing found\n"),
            false => format!("{title}:\n  {}\n", lines.join("\n  ")),
        }
    };
    let changes = |effect| {
        let changes = review.changes.iter();
        let changes = changes.filter(|change| change.effect == effect);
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
    let counts = mesh.resources.iter();
    let counts: Vec<_> = counts.map(|(kind, n)| format!("{n} {kind}")).collect();
    let counts = match counts.is_empty() {
        true => "no gateways, routes or policies".to_owned(),
        false => counts.join(", "),
    };
    format!("Mesh {} (proxies: {}): {counts}", mesh.name, mesh.proxies)
}
