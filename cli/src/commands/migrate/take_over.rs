//! `torii migrate take-over`.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use torii_api_types::status::{ControlPlaneRole, ProblemCode};
use torii_client::context::ConnectionFlags;
use torii_client::{BatchResponse, RestClient};
use torii_migrate::options::{ImportOptions, StoredResources};
use torii_migrate::plan::ImportPlan;
use torii_migrate::report::{MigrationReport, MigrationStatus};
use torii_migrate::source::KumaDocument;
use torii_migrate::takeover;
use torii_resource::format::kubernetes::SYSTEM_NAMESPACE;
use torii_resource::kinds::Mesh;
use torii_resource::{Kind as _, Mode, ResourceKey};
use torii_runtime::clock;
use torii_zone::KUMA_IMPORT_SECRET;

use super::comparison::{AcceptFlags, Comparison};
use super::{MigrateOutput, dry_run, list_stored, read_exports};
use crate::commands::connect;
use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, print, print_document};

/// How long to wait for `torii-kube`, which cannot tell when it has written everything.
const SYNC_TIMEOUT: Duration = Duration::from_secs(60);

const EXAMPLES: &str = "\
Examples:
  kumactl export --profile all --include-admin --format universal > east.yaml
  torii migrate take-over east -f east.yaml --check          while Kuma's zone control plane runs
  torii migrate take-over east -f east.yaml --context east   after `torii zone run --name east --kuma-cert-file ...`

--check compares what each running proxy decides with what Torii would send it, through the global control plane. If nothing
blocks, it writes the file ZONE.checked next to the export, which the import requires.

The zone's policies, secrets, proxies and MeshServices are written in one revision, or nothing is. The zone then starts to serve
the running proxies, and keeps Kuma's VIPs. On Kubernetes, the export is the output of `kubectl get`. Its objects stay in the
cluster, and the zone starts to serve once it has them all.

Exit codes:
  0  the zone has the resources, or with --check, nothing prevents the import
  1  nothing was written: the zone cannot be taken over, a resource is invalid, a decision would change, or a request failed";

/// Give a Torii zone the resources and running proxies of the Kuma zone of the same name
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct TakeOverZone {
    /// Name of the zone
    #[arg(value_name = "ZONE")]
    zone: String,

    /// Export of Kuma's zone control plane, or - for standard input
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    file: PathBuf,

    /// Move the proxies in this many batches, one minute apart. Each loses its open connections
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=120))]
    batches: u32,

    /// Only check the export, and compare the proxies. Use the context of the global control plane
    #[arg(long)]
    check: bool,

    #[command(flatten)]
    accept: AcceptFlags,

    /// Output format. JSON and YAML list every name
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: OutputFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

impl TakeOverZone {
    pub(super) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let documents = read_exports(std::slice::from_ref(&self.file), SYSTEM_NAMESPACE, terminal)?;
        self.refuse(&takeover::refusal_reasons(&documents, &self.zone))?;
        let options = ImportOptions {
            mode: Mode::Zone(self.zone.clone()),
            kuma_zone: None,
            meshes: Vec::new(),
            system_namespace: SYSTEM_NAMESPACE.to_owned(),
            include_dataplanes: true,
            is_takeover: true,
            is_export: true,
        };
        if self.check {
            let stored = StoredResources::new();
            let mut plan = ImportPlan::new(&documents, &stored, &options);
            plan.add_batches(&documents, self.batches, clock::now());
            return Box::pin(self.check(&documents, plan, terminal)).await;
        }

        let client = self.connect(terminal).await?;
        let stored = list_stored(&client, &options.mode).await?;
        // A second import would bring back the proxies that have stopped since the export.
        if stored.contains_key(&ResourceKey::new("GlobalSecret", "", KUMA_IMPORT_SECRET)) {
            let summary = "the zone has already taken over; nothing was written";
            return self.finish(&MigrationReport::default(), None, summary, terminal);
        }
        let checked = fs::read_to_string(self.record_file()).ok();
        if checked != Some(takeover::checksum(&documents)) {
            self.refuse(&[format!(
                "{} does not show that this export has passed --check; copy that file along with the export, or run --check while Kuma's zone control plane runs",
                self.record_file().display()
            )])?;
        }
        let mut imported = documents.as_slice();
        let mut ended = Vec::new();
        if takeover::is_cluster_export(&documents) {
            self.refuse(&takeover::withheld_keys(&documents, &stored))?;
            ended = self
                .wait_for_objects(&client, &documents, &options.mode)
                .await?;
            imported = &[];
        }
        let mut plan = ImportPlan::new(imported, &stored, &options);
        plan.add_release(&documents).map_err(Failure::Other)?;
        plan.add_batches(&documents, self.batches, clock::now());
        let preview = dry_run(&client, &mut plan).await?;
        let batch = plan.batch();
        let mut report = plan.into_report(&preview, None);
        for proxy in &ended {
            let detail = "is not in the zone; if its pod still runs, see the Events of that pod";
            report.add(MigrationStatus::Warning, proxy, detail);
        }
        let revision = match batch {
            Some(batch) if report.count(MigrationStatus::Invalid) == 0 => {
                Some(client.apply(batch, |_, _| String::new()).await?.revision)
            }
            _ => None,
        };
        let imported = report.count(MigrationStatus::Imported);
        let summary = format!("imported {imported} resources; the zone now serves its proxies");
        self.finish(&report, revision, &summary, terminal)
    }

    /// Waits until `torii-kube` has written the objects of the export to the zone. Returns the proxies
    /// that it has not written.
    async fn wait_for_objects(
        &self,
        client: &RestClient,
        objects: &[KumaDocument],
        mode: &Mode,
    ) -> Result<Vec<ResourceKey>, Failure> {
        let deadline = Instant::now() + SYNC_TIMEOUT;
        loop {
            let stored = list_stored(client, mode).await?;
            let takeover::UnsyncedObjects { resources, proxies } =
                takeover::UnsyncedObjects::find(objects, &stored);
            if resources.is_empty() && proxies.is_empty() || Instant::now() > deadline {
                let reason = |key| {
                    format!(
                        "torii-kube has not written {key} to the zone; see the Events of its object, and try again"
                    )
                };
                self.refuse(&resources.iter().map(reason).collect::<Vec<_>>())?;
                return Ok(proxies);
            }
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
    }

    /// Compares the running proxies with what `plan` would give them, and records a success.
    async fn check(
        &self,
        documents: &[KumaDocument],
        plan: ImportPlan<'_>,
        terminal: Terminal,
    ) -> Result<Exit, Failure> {
        let imported = [plan.resources(), takeover::cluster_services(documents)].concat();
        let mut report = plan.into_report(&BatchResponse::default(), None);
        let zone = &self.zone;
        let file = self.record_file();
        let record = |checksum: &str| {
            fs::write(&file, checksum).map_err(|error| {
                Failure::Other(format!("failed to write {}: {error}", file.display()))
            })
        };
        // The same export may have passed before.
        record("")?;
        let global = connect(&self.connection, terminal)?;
        let mut comparison = Comparison::read(&global, None, SYSTEM_NAMESPACE).await?;
        self.refuse(&takeover::absent_proxies(
            documents,
            comparison.documents(),
            zone,
        ))?;
        comparison.replace_zone(zone, zone, imported);
        let findings = comparison
            .run(Some(zone), None, &self.accept, terminal)
            .await?;
        findings.add_to(&mut report);
        let summary = format!(
            "compared {} proxies; nothing prevents the takeover",
            findings.compared
        );
        let exit = self.finish(&report, None, &summary, terminal)?;
        record(&takeover::checksum(documents)).map(|()| exit)
    }

    /// Returns the file with the checksum of the export that has passed `--check`. The proxies can only
    /// be compared while Kuma runs, and the import comes after it has stopped.
    fn record_file(&self) -> PathBuf {
        self.file.with_file_name(format!("{}.checked", self.zone))
    }

    /// Connects to the zone, which must have the meshes that the resources belong to.
    async fn connect(&self, terminal: Terminal) -> Result<RestClient, Failure> {
        let client = connect(&self.connection, terminal)?;
        let zone = &self.zone;
        let status = client.status().await?;
        if status.role != ControlPlaneRole::Zone || status.name != *zone {
            return Err(Failure::Usage(format!(
                "the context is not that of the Torii zone {zone}; select it with --context"
            )));
        }
        for problem in &status.problems {
            if problem.code == ProblemCode::KumaCertificateMissing {
                self.refuse(std::slice::from_ref(&problem.reason))?;
            }
        }
        if client.list(&Mesh::DESCRIPTOR, None).await?.is_empty() {
            return Err(Failure::Other(format!(
                "zone {zone} has not synced from the global control plane, which rejects it while Kuma's zone is connected; stop every instance of that, see `torii status --context {zone}`, and try again"
            )));
        }
        Ok(client)
    }

    /// Prints the report, and then fails if a row prevents the import or else prints `summary`.
    fn finish(
        &self,
        report: &MigrationReport,
        revision: Option<u64>,
        summary: &str,
        terminal: Terminal,
    ) -> Result<Exit, Failure> {
        let is_table = self.output == OutputFormat::Table;
        if !is_table {
            let report = report.rows().collect();
            print_document(&MigrateOutput { revision, report }, self.output)?;
        } else if report.rows().next().is_some() {
            // Most of an export belongs to other control planes.
            print(
                &report
                    .without(MigrationStatus::Skipped)
                    .render(terminal.color_stdout),
            )?;
        }
        let refused = [MigrationStatus::Invalid, MigrationStatus::Blocking];
        self.refuse(&refused.map(|status| report.describe(status)).concat())?;
        if is_table {
            print(summary)?;
        }
        Ok(Exit::Success)
    }

    fn refuse(&self, reasons: &[String]) -> Result<(), Failure> {
        if reasons.is_empty() {
            return Ok(());
        }
        Err(Failure::Other(format!(
            "zone {} cannot be taken over, and nothing was written:\n  {}",
            self.zone,
            reasons.join("\n  ")
        )))
    }
}
