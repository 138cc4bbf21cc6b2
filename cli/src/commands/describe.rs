//! `torii describe`.

mod conditions;
mod settings;

use clap::Args;
use serde_json::Value;
use torii_api_types::status::{ControlPlaneRole, ReportedZone, Status, ZoneKind, has_status};
use torii_resource::kinds::Mesh;
use torii_resource::meta::label::ORIGIN;
use torii_resource::{Descriptor, Kind as _, ResourceKey, Revision, ZoneSelection, gateway_api};
use torii_store::state::audit::AuditRecord;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, issue, print, print_document, resource_status};
use torii_client::context::ConnectionFlags;
use torii_client::{ClientError, RestClient};

use super::connect;
use super::diff::redacted;
use super::edit::as_written;
use super::kind_arg::has_placement;
use super::resource_arg::{ResourceArg, ScopeArgs, locate, read};

const EXAMPLES: &str = "\
Examples:
  torii describe gateway edge
  torii describe httproute shop -n sales --context east

Shows the resource, its state and problems in each zone and, for admins, its latest changes. Private keys and secret data are
redacted; use `torii get KIND NAME -o yaml` to see them.";

/// Maximum number of changes to show.
const MAX_CHANGES: usize = 5;

/// Show a resource with its problems and recent changes
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Describe {
    #[command(flatten)]
    resource: ResourceArg,

    #[command(flatten)]
    scope: ScopeArgs,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Describe {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let named = self.resource.find(&self.scope)?;
        let client = connect(&self.connection, terminal)?;
        let (kind, key) = locate(&client, &self.scope, named).await;
        let resource = read(&client, kind, &key).await?;
        print_document(&as_written(redacted(resource.clone())), OutputFormat::Yaml)?;
        let status = client.status().await?;
        if status.role == ControlPlaneRole::Global
            && let Some(zones) = zones_with_keys(&client, &status, kind, &key, &resource).await?
        {
            print(&format_section(
                "Zones that have its private keys",
                "none",
                &zones,
            ))?;
        }
        let mut state = None;
        if has_status(kind.name) {
            let named = client.resource_statuses(Some(&key)).await?;
            // A zone's own object hides the copy of a global one.
            state = named
                .into_iter()
                .max_by_key(|status| status.resource == key);
        }
        if let Some(state) = &state {
            print(&format!(
                "\n{}",
                resource_status::render(state, terminal.color_stdout)
            ))?;
        }
        // A ReferenceGrant has no status.
        if gateway_api::is_object_kind(kind.name) && kind.name != "ReferenceGrant" {
            let is_global =
                status.role == ControlPlaneRole::Global || resource["labels"][ORIGIN] == "global";
            let lines = conditions::read(&client, &key, is_global).await?;
            print(&format_section("Status", "none", &lines))?;
        }
        let policies = conditions::policies(&client, &key).await?;
        if !policies.is_empty() {
            print(&format_section("Edge policies", "none", &policies))?;
        }
        let is_global = status.role == ControlPlaneRole::Global;
        let settings = settings::read(&client, &key, &resource, is_global).await?;
        if !settings.is_empty() {
            print(&format_section("Effective settings", "none", &settings))?;
        }
        let problems = match &state {
            Some(state) => issue::without_name(&state.problems, &key),
            None => issue::for_resource(&status, &key),
        };
        print(&format_section("Problems", "none", &problems))?;
        if let Some(changes) = latest_changes(&client, &key).await? {
            print(&format_section("Latest changes", "none retained", &changes))?;
        }
        Ok(Exit::Success)
    }
}

fn format_section(title: &str, placeholder: &str, lines: &[String]) -> String {
    if lines.is_empty() {
        return format!("\n{title}: {placeholder}\n");
    }
    format!("\n{title}:\n  {}\n", lines.join("\n  "))
}

/// Returns the zones that receive the private keys of a Mesh or Secret, or `None` for other kinds.
async fn zones_with_keys(
    client: &RestClient,
    status: &Status,
    kind: &Descriptor,
    key: &ResourceKey,
    resource: &Value,
) -> Result<Option<Vec<String>>, Failure> {
    let zones = status.zones.iter();
    let recipients: Vec<&ReportedZone> = if kind.name == Mesh::DESCRIPTOR.name {
        let scope = zone_selection(resource);
        zones.filter(|zone| scope.contains(&zone.name)).collect()
    } else if has_placement(kind) {
        let placements = client.secret_placements().await?;
        let placement = placements.iter().find(|placement| {
            placement.kind == kind.name && placement.mesh == key.mesh && placement.name == key.name
        });
        let has_secret = |zone: &&ReportedZone| {
            placement.is_some_and(|placement| placement.zones.contains(&zone.name))
        };
        zones.filter(has_secret).collect()
    } else {
        return Ok(None);
    };
    let line = |zone: &ReportedZone| match zone.kind {
        ZoneKind::Kuma => format!(
            "{}: Kuma zone, which also receives the dataplane token signing key",
            zone.name
        ),
        _ => zone.name.clone(),
    };
    Ok(Some(recipients.into_iter().map(line).collect()))
}

fn zone_selection(resource: &Value) -> ZoneSelection {
    let labels = resource
        .get("labels")
        .and_then(Value::as_object)
        .into_iter()
        .flatten();
    let texts = labels.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    ZoneSelection::from_labels(&texts.collect())
}

/// Returns the latest changes, newest first, or `None` if the caller cannot read the audit log.
async fn latest_changes(
    client: &RestClient,
    key: &ResourceKey,
) -> Result<Option<Vec<String>>, Failure> {
    let mut lines = Vec::new();
    let mut after = Revision::ZERO;
    loop {
        let page = match client.audit(after).await {
            Ok(page) => page,
            Err(ClientError::Rejected(problem)) if problem.status == 403 => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        lines.extend(
            page.records
                .iter()
                .filter_map(|record| format_change(record, key)),
        );
        match page.records.last() {
            Some(last) if page.more => after = last.revision,
            _ => break,
        }
    }
    lines.reverse();
    lines.truncate(MAX_CHANGES);
    Ok(Some(lines))
}

fn format_change(record: &AuditRecord, key: &ResourceKey) -> Option<String> {
    let change = record.changes.iter().find(|change| change.key == *key)?;
    let actor = match record.by.as_str() {
        "" => "the control plane",
        actor => actor,
    };
    let outcome = change.outcome.as_str();
    Some(format!(
        "revision {}, {}: {outcome} by {actor}",
        record.revision,
        record.time.strftime("%Y-%m-%d %H:%M:%S")
    ))
}
