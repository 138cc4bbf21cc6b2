//! `torii context add-zones`.

use std::path::Path;

use clap::Args;
use torii_api_types::status::{ControlPlaneRole, ZoneKind};
use torii_client::RestClient;
use torii_client::context::{
    ConnectionFlags, Context, ContextFile, ControlPlaneTarget, RedactedString,
};

use crate::commands::connect;
use crate::error::Failure;
use crate::output::{Terminal, error};

const EXAMPLES: &str = "\
Examples:
  torii context add-zones
  torii status --context east

Run it with the context of the global control plane. Each new context is named after its zone and has a copy of your token
that only this zone accepts. The copies keep working while the global control plane is down. They expire and are revoked
together with your token, so run the command again after you renew it.";

/// Add or renew a context for each zone, with your login for the global control plane
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct AddZones {
    /// Zones to add [default: all Torii zones]
    #[arg(value_name = "ZONE")]
    zones: Vec<String>,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl AddZones {
    pub(super) async fn run(self, terminal: Terminal) -> Result<(), Failure> {
        let client = connect(&self.connection, terminal)?;
        let status = client.status().await?;
        if status.role != ControlPlaneRole::Global {
            return Err(Failure::Usage(format!(
                "the context is that of zone {}; select the global control plane with --context",
                status.name
            )));
        }
        let mut zones = self.zones.clone();
        if zones.is_empty() {
            let torii = status
                .zones
                .into_iter()
                .filter(|zone| zone.kind != ZoneKind::Kuma);
            zones.extend(torii.map(|zone| zone.name));
        }
        if zones.is_empty() {
            error::warn("no Torii zone has connected yet", terminal);
        }
        let mut failures = Vec::new();
        for zone in &zones {
            match self.add(&client, zone).await {
                Ok(()) => error::note(&format!("context {zone} added"), terminal),
                Err(cause) => failures.push(format!("failed to add context {zone}: {cause}")),
            }
        }
        if failures.is_empty() {
            Ok(())
        } else {
            Err(Failure::Other(failures.join("\n")))
        }
    }

    async fn add(&self, global: &RestClient, zone: &str) -> Result<(), Failure> {
        let connection = global.zone_connection(zone).await?;
        let mut addresses = connection.addresses.into_iter();
        let address = addresses.next().ok_or_else(|| {
            Failure::Other("the zone has no address for clients; start it with --san".to_owned())
        })?;
        let context = Context {
            address: Some(address),
            addresses: addresses.collect(),
            ca: Some(connection.ca),
            token: Some(RedactedString::new(&connection.token)),
            ..Context::default()
        };
        RestClient::new(&ControlPlaneTarget::from_context(&context, Path::new("."))?)?;
        ContextFile::update(&self.connection.path(), |file| {
            // A zone must not replace the context of another control plane by choosing its name. One that has
            // rotated its CA has the same addresses.
            if file
                .contexts
                .get(zone)
                .is_some_and(|old| old.ca != context.ca && !old.has_same_addresses(&context))
            {
                return Err(Failure::Other(format!(
                    "a context with this name has another CA; rename it, or run `torii context delete {zone}`"
                )));
            }
            // A file with one context needs no current one, but a file with two does.
            if file.contexts.len() == 1 && file.current.is_none() {
                file.current = file.contexts.keys().next().cloned();
            }
            file.contexts.insert(zone.to_owned(), context);
            Ok(())
        })
    }
}
