//! `torii migrate`.

mod accept_kuma_zone;
mod adopt_zone;
mod compare;
mod comparison;
mod forget;
mod kuma_api;
mod status;
mod take_over;
mod verify;

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use reqwest::Url;
use serde::Serialize;
use serde_json::Value;
use torii_api_types::status::ControlPlaneRole;
use torii_client::context::ConnectionFlags;
use torii_client::{ApplyOptions, BatchResponse, ClientError, RestClient};
use torii_migrate::check_version;
use torii_migrate::findings::Findings;
use torii_migrate::options::{ImportOptions, StoredResources, ZoneRename};
use torii_migrate::plan::ImportPlan;
use torii_migrate::report::{MigrationReport, MigrationRow, MigrationStatus};
use torii_migrate::source::{KumaDocument, exported_version, parse_export};
use torii_resource::{Access, Descriptor, Mode, ResourceKey, registry};

use self::comparison::{AcceptFlags, Comparison};
use super::{connect, manifests};
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document};

const EXAMPLES: &str = "\
Examples:
  torii migrate status                                   show where the migration stands, and the next step
  torii migrate --from http://localhost:5681 --dry-run   report on a running Kuma without writing
  torii migrate --from https://kuma.example.com:5682 --from-ca-file kuma.crt --from-token-file admin.token
  kumactl export --profile federation-with-policies | torii migrate -f -
  torii migrate -f export.yaml --context east-2 --zone east
                                                         import what was written in the Kuma zone east

The report lists what is imported, what behaves differently, what is skipped and what seems to be missing. Then everything
is written in one revision, or nothing is. The tokens and mesh certificates of both Kuma and Torii stay valid.

Exit codes:
  0  imported, or with --dry-run, would be imported
  1  nothing was written: a resource is invalid or missing, a zone's proxies would change, or a request failed";

/// Import the resources, CAs and signing keys of a Kuma 2.x installation
#[derive(Args, Debug)]
#[command(
    after_help = EXAMPLES,
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    group = ArgGroup::new("source").required(true).args(["from", "files"])
)]
pub(crate) struct Migrate {
    #[command(subcommand)]
    command: Option<MigrateSubcommand>,

    #[command(flatten)]
    kuma: kuma_api::KumaApiFlags,

    /// Output of `kumactl export` or `kubectl get -o yaml`, a directory of such files, or - for
    /// standard input (repeatable)
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Print the report without writing anything
    #[arg(long)]
    dry_run: bool,

    /// Import the valid resources even if others are invalid
    #[arg(long)]
    skip_invalid: bool,

    /// Import even if secrets, gateways or policies seem to be missing
    #[arg(long)]
    allow_missing: bool,

    /// Import only this mesh and the resources that belong to no mesh (repeatable)
    #[arg(long = "mesh", value_name = "MESH")]
    meshes: Vec<String>,

    /// When importing into a zone: the Kuma zone whose resources it gets [default: the one with the
    /// same name]
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,

    /// When importing into a zone: the context of Torii's global control plane, which has the latest
    /// policies of all zones [default: the current context]
    #[arg(long, value_name = "NAME")]
    global_context: Option<String>,

    #[command(flatten)]
    accept: AcceptFlags,

    /// When importing into a zone: also import Dataplanes, for proxies that do not register themselves
    #[arg(long)]
    include_dataplanes: bool,

    /// Output format. JSON and YAML list every name
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Debug, Subcommand)]
enum MigrateSubcommand {
    AcceptKumaZone(accept_kuma_zone::AcceptKumaZone),
    AdoptZone(adopt_zone::AdoptZone),
    Compare(compare::CompareProxies),
    Forget(forget::ForgetProxies),
    Status(status::ShowProgress),
    TakeOver(take_over::TakeOverZone),
    Verify(verify::VerifyMigration),
}

#[derive(Serialize)]
struct MigrateOutput<'a> {
    /// The revision of the import, or `null` if nothing was written.
    revision: Option<u64>,
    report: Vec<MigrationRow<'a>>,
}

impl Migrate {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        match self.command {
            Some(MigrateSubcommand::AcceptKumaZone(accept)) => return accept.run(terminal).await,
            Some(MigrateSubcommand::AdoptZone(adopt)) => return adopt.run(terminal).await,
            Some(MigrateSubcommand::Compare(compare)) => return compare.run(terminal).await,
            Some(MigrateSubcommand::Forget(forget)) => return forget.run(terminal).await,
            Some(MigrateSubcommand::Status(status)) => return status.run(terminal).await,
            Some(MigrateSubcommand::TakeOver(take_over)) => return take_over.run(terminal).await,
            Some(MigrateSubcommand::Verify(verify)) => return verify.run(terminal).await,
            None => {}
        }
        let documents = self.read_source(terminal).await?;
        let client = connect(&self.connection, terminal)?;
        let options = self.options(&client).await?;
        let stored = list_stored(&client, &options.mode).await?;
        let global = match options.zones() {
            Some(rename) => Some(self.connect_global(rename.new, terminal).await?),
            None => None,
        };
        let current = match &global {
            Some(global) => Some(list_documents(global, &self.kuma.system_namespace).await?),
            None => None,
        };
        let mut plan = ImportPlan::new(&documents, &stored, &options);
        plan.add_single_zone_services();
        let preview = dry_run(&client, &mut plan).await?;
        let batch = plan.batch();
        let compared = options.zones().map(|rename| (rename, plan.resources()));
        let mut report = plan.into_report(&preview, current.as_deref());
        if let Some(((rename, imported), global)) = compared.zip(global.as_ref()) {
            let findings = Box::pin(self.compare(global, rename, imported, terminal))
                .await
                .map_err(|failure| {
                    Failure::Other(format!(
                        "nothing was written, because the proxies could not be compared: {failure}"
                    ))
                })?;
            findings.add_to(&mut report);
        }
        if self.output == OutputFormat::Table {
            print(&report.render(terminal.color_stdout))?;
        }

        let written = match (self.check(&report), batch) {
            (Err(failure), _) => Err(failure),
            (Ok(()), Some(batch)) if !self.dry_run => {
                let applied = client.apply(batch, |_, _| String::new()).await;
                applied
                    .map(|applied| Some(applied.revision))
                    .map_err(batch_failure)
            }
            (Ok(()), _) => Ok(None),
        };
        let imported = report.count(MigrationStatus::Imported);
        match (self.output, &written) {
            (OutputFormat::Table, Ok(Some(revision))) => {
                print(&format!(
                    "imported {imported} resources in revision {revision}"
                ))?;
            }
            (OutputFormat::Table, Ok(None)) if imported == 0 => print("nothing to import")?,
            (OutputFormat::Table, Ok(None)) => print("dry run: nothing was written")?,
            (OutputFormat::Table, Err(_)) => {}
            (format, _) => {
                let output = MigrateOutput {
                    revision: written.as_ref().ok().copied().flatten(),
                    report: report.rows().collect(),
                };
                print_document(&output, format)?;
            }
        }
        written.map(|_| Exit::Success)
    }

    async fn read_source(&self, terminal: Terminal) -> Result<Vec<KumaDocument>, Failure> {
        let documents = match self.kuma.read().await? {
            Some(documents) => documents,
            None => read_exports(&self.files, &self.kuma.system_namespace, terminal)?,
        };
        if documents.is_empty() {
            let message = "no resources found; check that the export succeeded";
            return Err(Failure::Other(message.to_owned()));
        }
        Ok(documents)
    }

    /// Compares the proxies of all zones, as if the new zone had `imported`.
    async fn compare(
        &self,
        global: &RestClient,
        rename: ZoneRename<'_>,
        imported: Vec<Value>,
        terminal: Terminal,
    ) -> Result<Findings, Failure> {
        // A single zone never connects to Torii, so only its own API has its proxies.
        let zones = global.status().await?.zones;
        let is_connected =
            rename.old != rename.new && zones.iter().any(|zone| zone.name == rename.old);
        let kuma_client = self.kuma.client()?;
        let api = if is_connected {
            None
        } else {
            kuma_client.as_ref()
        };
        let namespace = &self.kuma.system_namespace;
        let mut comparison = Comparison::read(global, api, namespace).await?;
        comparison.replace_zone(rename.old, rename.new, imported);
        if rename.old == rename.new {
            return comparison
                .run(Some(rename.old), None, &self.accept, terminal)
                .await;
        }
        comparison
            .run(None, Some(rename), &self.accept, terminal)
            .await
    }

    /// Connects to the global control plane of `zone`, which has the resources of all zones.
    async fn connect_global(&self, zone: &str, terminal: Terminal) -> Result<RestClient, Failure> {
        let flags = ConnectionFlags {
            config_file: self.connection.config_file.clone(),
            context: self.global_context.clone(),
            ..ConnectionFlags::default()
        };
        let client = connect(&flags, terminal)?;
        let status = client.status().await?;
        let has_zone = status.zones.iter().any(|known| known.name == zone);
        if status.role != ControlPlaneRole::Global || !has_zone {
            return Err(Failure::Usage(format!(
                "the proxies are compared through the global control plane of zone {zone}; select it with --global-context"
            )));
        }
        Ok(client)
    }

    async fn options(&self, client: &RestClient) -> Result<ImportOptions, Failure> {
        let status = client.status().await?;
        let mode = match status.role {
            ControlPlaneRole::Zone => Mode::Zone(status.name),
            _ if self.zone.is_some() || self.include_dataplanes => {
                return Err(Failure::Usage(
                    "--zone and --include-dataplanes import into a zone; select one with --context"
                        .to_owned(),
                ));
            }
            _ => Mode::Global,
        };
        Ok(ImportOptions {
            mode,
            kuma_zone: self.zone.clone(),
            meshes: self.meshes.clone(),
            system_namespace: self.kuma.system_namespace.clone(),
            include_dataplanes: self.include_dataplanes,
            is_takeover: false,
            is_export: !self.files.is_empty(),
        })
    }

    /// Fails if the report has a problem that the operator has not accepted.
    fn check(&self, report: &MigrationReport) -> Result<(), Failure> {
        let mut problems = Vec::new();
        let invalid = report.count(MigrationStatus::Invalid);
        if invalid > 0 && !self.skip_invalid {
            problems.push(format!(
                "{invalid} invalid; correct them in Kuma, or pass --skip-invalid"
            ));
        }
        let missing = report.count(MigrationStatus::Missing);
        if missing > 0 && !self.allow_missing {
            problems.push(format!(
                "{missing} missing; add them to the input, or pass --allow-missing"
            ));
        }
        problems.extend(report.describe(MigrationStatus::Uncovered));
        problems.extend(report.describe(MigrationStatus::Blocking));
        if problems.is_empty() {
            return Ok(());
        }
        Err(Failure::Other(format!(
            "nothing was written, because of these resources:\n  {}",
            problems.join("\n  ")
        )))
    }
}

fn read_exports(
    files: &[PathBuf],
    system_namespace: &str,
    terminal: Terminal,
) -> Result<Vec<KumaDocument>, Failure> {
    let mut documents = Vec::new();
    let warn = &mut |skipped: manifests::SkippedPath| error::warn(&skipped.to_string(), terminal);
    for file in manifests::read_files(files, warn)? {
        if let Some(version) = exported_version(&file.text) {
            check_version(version)
                .map_err(|reason| Failure::Other(format!("{}: {reason}", file.name)))?;
        }
        let parsed = parse_export(&file.name, &file.text, system_namespace)
            .map_err(|error| Failure::Other(error.to_string()))?;
        if parsed.is_empty() {
            warn(manifests::SkippedPath::empty(&file.name));
        }
        documents.extend(parsed);
    }
    Ok(documents)
}

/// Returns the resources of all kinds that can be written at the control plane.
async fn list_stored(client: &RestClient, mode: &Mode) -> Result<StoredResources, Failure> {
    list(client, |kind| kind.sync.writable_in(mode)).await
}

/// Returns the resources of all kinds, including those that came from other control planes.
async fn list_documents(
    client: &RestClient,
    system_namespace: &str,
) -> Result<Vec<KumaDocument>, Failure> {
    let resources = list(client, |_| true).await?.into_values();
    let document = |value| KumaDocument::new(String::new(), value, system_namespace);
    Ok(resources.map(document).collect())
}

async fn list(
    client: &RestClient,
    is_listed: impl Fn(&Descriptor) -> bool,
) -> Result<StoredResources, Failure> {
    let mut stored = StoredResources::new();
    for kind in registry::kuma_kinds().map(|kind| &kind.descriptor) {
        if kind.access == Access::Internal || !is_listed(kind) {
            continue;
        }
        for resource in client.list(kind, None).await? {
            let field = |name| resource[name].as_str().unwrap_or_default();
            let key = ResourceKey::new(kind.name, field("mesh"), field("name"));
            stored.insert(key, resource);
        }
    }
    Ok(stored)
}

/// Removes the resources that the control plane rejects from the plan, until it accepts the rest.
async fn dry_run(client: &RestClient, plan: &mut ImportPlan<'_>) -> Result<BatchResponse, Failure> {
    while let Some(batch) = plan.batch() {
        let options = ApplyOptions {
            dry_run: true,
            // The proxies move after their configuration.
            skip_zones: true,
            ..ApplyOptions::default()
        };
        let error = match client
            .apply_with(batch, &options, |_, _| String::new())
            .await
        {
            Ok(preview) => return Ok(preview),
            Err(error) => error,
        };
        let ClientError::Rejected(problem) = &error else {
            return Err(error.into());
        };
        let errors = problem.parameters.iter().map(|invalid| {
            let reason = match invalid.field.as_str() {
                "" => invalid.reason.clone(),
                field => format!("{field}: {}", invalid.reason),
            };
            (invalid.location.clone(), reason)
        });
        // An error of the control plane does not make a resource invalid.
        if problem.status >= 500 || !plan.reject(errors) {
            return Err(batch_failure(error));
        }
    }
    Ok(BatchResponse::default())
}

fn batch_failure(error: ClientError) -> Failure {
    match error.status() {
        Some(413) => Failure::Other(format!(
            "nothing was written, because the import is too large for one revision: {error}; import one mesh at a time with --mesh"
        )),
        _ => error.into(),
    }
}

/// Returns a builder for a client that trusts `ca_file`, or else the system's CAs. It uses no proxy
/// and follows no redirects.
fn http_client(
    url: &Url,
    ca_file: Option<&std::path::Path>,
) -> Result<reqwest::ClientBuilder, Failure> {
    match (url.scheme(), ca_file) {
        ("http", _) => Ok(torii_client::direct_client("")?),
        ("https", Some(file)) => Ok(torii_client::direct_client(&manifests::read(file)?)?),
        ("https", None) => Ok(reqwest::Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())),
        _ => Err(Failure::Usage(format!(
            "invalid URL {url}: it must start with http:// or https://"
        ))),
    }
}
