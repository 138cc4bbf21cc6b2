//! `torii describe`.

use clap::Args;
use serde_json::Value;
use torii_api_types::status::{ReportedZone, Status};
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::{Kind as _, ResourceKey, Revision, ZoneSelection};
use torii_store::state::audit::AuditRecord;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, issue, print, print_document};
use torii_api::admin::audit::AuditPage;
use torii_client::context::ConnectionFlags;
use torii_client::{ClientError, RestClient};

use super::connect;
use super::diff::shown;
use super::kind_arg::missing;
use super::resource_arg::{MeshArg, ResourceArg};

const EXAMPLES: &str = "\
Examples:
  torii describe meshgateway edge-gateway
  torii describe secret shop --context east

What it says, what is wrong with it in which zone, and its latest changes (those only for admins). Private keys and the data
of secrets are not shown: `torii get KIND NAME -o yaml` has them.";

/// Changes that are shown.
const LATEST: usize = 5;

/// Show a resource with what is wrong with it and who changed it
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Describe {
    #[command(flatten)]
    named: ResourceArg,

    #[command(flatten)]
    within: MeshArg,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl Describe {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let (kind, key) = self.named.find(&self.within)?;
        let client = connect(&self.connection, terminal)?;
        let resource = client.get(kind, &key.mesh, &key.name).await;
        let resource = resource.map_err(|error| missing(error, kind, &key))?;
        print_document(&shown(resource.clone()), OutputFormat::Yaml)?;
        let status = client.status().await?;
        if status.role == "global"
            && let Some(zones) = holders(&client, &status, &key, &resource).await?
        {
            print(&section("Zones that have its private keys", "none", &zones))?;
        }
        let problems = issue::of_resource(&status, &key);
        let problems: Vec<String> = problems.iter().map(|one| one.line(false)).collect();
        print(&section("Problems", "none is known", &problems))?;
        if let Some(changes) = latest(&client, &key).await? {
            print(&section("Latest changes", "none is kept", &changes))?;
        }
        Ok(Exit::Success)
    }
}

fn section(title: &str, nothing: &str, lines: &[String]) -> String {
    if lines.is_empty() {
        return format!("\n{title}: {nothing}\n");
    }
    format!("\n{title}:\n  {}\n", lines.join("\n  "))
}

/// The zones that have the private keys of a Mesh, or of a Secret; `None` for other kinds.
async fn holders(
    client: &RestClient,
    status: &Status,
    key: &ResourceKey,
    resource: &Value,
) -> Result<Option<Vec<String>>, Failure> {
    let kind = key.kind.as_str();
    let zones = status.zones.iter();
    let having: Vec<&ReportedZone> = if kind == Mesh::DESCRIPTOR.name {
        let audience = labelled(resource);
        zones.filter(|zone| audience.has(&zone.name)).collect()
    } else if kind == Secret::DESCRIPTOR.name {
        let holdings = client.holdings().await?;
        let mut holdings = holdings.iter();
        let own = holdings.find(|it| it.mesh == key.mesh && it.name == key.name);
        let has = |zone: &&ReportedZone| own.is_some_and(|own| own.zones.contains(&zone.name));
        zones.filter(has).collect()
    } else {
        return Ok(None);
    };
    let line = |zone: &ReportedZone| match zone.kind.as_str() {
        "kuma" => format!(
            "{}: a zone of Kuma's, which also gets the key that signs tokens of data planes",
            zone.name
        ),
        _ => zone.name.clone(),
    };
    Ok(Some(having.into_iter().map(line).collect()))
}

fn labelled(resource: &Value) -> ZoneSelection {
    let labels = resource.get("labels").and_then(Value::as_object);
    let labels = labels.into_iter().flatten();
    let texts = labels.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    ZoneSelection::of(&texts.collect())
}

/// The newest changes first; `None` when the caller may not read them.
async fn latest(client: &RestClient, key: &ResourceKey) -> Result<Option<Vec<String>>, Failure> {
    let mut lines = Vec::new();
    let mut after = Revision::ZERO;
    loop {
        let page = match client.audit::<AuditPage>(after).await {
            Ok(page) => page,
            Err(ClientError::Refused(problem)) if problem.status == 403 => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        lines.extend(page.records.iter().filter_map(|record| line(record, key)));
        match page.records.last() {
            Some(last) if page.more => after = last.revision,
            _ => break,
        }
    }
    lines.reverse();
    lines.truncate(LATEST);
    Ok(Some(lines))
}

fn line(record: &AuditRecord, key: &ResourceKey) -> Option<String> {
    let change = record.changes.iter().find(|change| change.key == *key)?;
    let by = match record.by.as_str() {
        "" => "the control plane",
        by => by,
    };
    let outcome = format!("{:?}", change.outcome).to_lowercase();
    Some(format!(
        "revision {}, {}: {outcome} by {by}",
        record.revision,
        record.time.strftime("%Y-%m-%d %H:%M:%S")
    ))
}
