//! `torii plan`.

mod report;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde::Serialize;
use torii_api_types::plan::{PlanEffects, PlanObjection, PlanParameters, SampledRoute};
use torii_client::BatchResponse;
use torii_client::context::ConnectionFlags;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, error, print, print_document, serialize_document};

use super::batch_arg::BatchArgs;
use super::test::file::RouteTest;
use super::unprotected_arg::UnprotectedArg;
use super::{connect, diff};
use report::Report;

const EXAMPLES: &str = "\
Examples:
  torii plan -f routes.yaml
  torii plan -f shop/ --prune --owner shop -o markdown    for a comment on a pull request
  torii plan -f routes.yaml --xds                         also show the Envoy configuration that changes
  torii plan -f shop/ --save-tests tests.yaml             write a test for each route that had requests

The control plane admits the documents as for `torii diff`, and each zone applies them to a copy of its configuration.
Nothing is stored, and no proxy gets anything. The zones then replay samples of the requests of the last 10 minutes.
Samples have a method, host and path, and only admins may see them. Other users must pass --no-replay.

A zone that does not answer, a Kuma zone and a proxy without samples are listed as unknown.

Exit codes:
  0  the plan found nothing that would fail, and every zone answered
  1  a document would be rejected, or the control plane is unreachable
  2  the command line is invalid, or the files have no resources
  3  requests or health checks would fail, the change adds an error, a restriction is lost as a side effect, or a zone is unknown
  4  with --detailed-exit-code: the files change something else";

/// Output format of a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum PlanFormat {
    /// Human-readable text
    #[default]
    Text,
    /// JSON
    Json,
    /// YAML
    Yaml,
    /// Markdown, for pull requests
    Markdown,
}

/// Show what files would do to every gateway, and to the requests of the last 10 minutes
#[derive(Args, Debug)]
#[command(name = "plan", after_help = EXAMPLES)]
pub(crate) struct ShowPlan {
    #[command(flatten)]
    batch: BatchArgs,

    /// Show the changes to the Envoy configuration of one proxy of each gateway
    #[arg(long)]
    xds: bool,

    /// Do not replay requests, which only admins may do
    #[arg(long)]
    no_replay: bool,

    /// Write a test for `torii test` to this new file for each rule that has samples
    #[arg(long, value_name = "FILE")]
    save_tests: Option<PathBuf>,

    #[command(flatten)]
    exit: ExitArgs,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: PlanFormat,

    #[command(flatten)]
    connection: ConnectionFlags,
}

#[derive(Args, Debug)]
struct ExitArgs {
    /// Do not exit with 3 if requests or health checks would fail, or the change adds an error
    #[arg(long)]
    allow_breaking: bool,

    #[command(flatten)]
    unprotected: UnprotectedArg,

    /// Do not exit with 3 if a zone is unknown, as a Kuma zone always is
    #[arg(long)]
    allow_unknown_zones: bool,

    /// Exit with 4 instead of 0 if the files change anything
    #[arg(long)]
    detailed_exit_code: bool,
}

impl ExitArgs {
    /// Describes the objections that no flag accepts.
    fn failures(&self, effects: &PlanEffects) -> Vec<String> {
        let mut failures = Vec::new();
        let confirmation = format!("--allow-unprotected={}", effects.unprotected.confirmation);
        for objection in effects.objections() {
            let (is_allowed, flag) = match objection {
                PlanObjection::Breaking(_) => (self.allow_breaking, "--allow-breaking"),
                PlanObjection::Unprotected => (false, confirmation.as_str()),
                PlanObjection::UnknownZone(_) => {
                    (self.allow_unknown_zones, "--allow-unknown-zones")
                }
            };
            if !is_allowed {
                failures.push(format!("{objection}. To accept this, pass {flag}"));
            }
        }
        failures
    }

    fn exit(&self, resources: &BatchResponse, failures: &[String]) -> Exit {
        if !failures.is_empty() {
            Exit::NotServed
        } else if self.detailed_exit_code && !resources.outcomes.is_empty() {
            Exit::Code(4)
        } else {
            Exit::Success
        }
    }
}

#[derive(Serialize)]
struct PlanOutput<'a> {
    resources: &'a BatchResponse,
    effects: &'a PlanEffects,
}

impl ShowPlan {
    pub(crate) async fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let manifests = self.batch.read(terminal)?;
        let client = connect(&self.connection, terminal)?
            .with_confirmations(self.exit.unprotected.confirmations());
        let parameters = PlanParameters {
            replay: !self.no_replay,
            tests: self.save_tests.is_some(),
            xds: self.xds,
        };
        let body = manifests.body.clone();
        let options = self.batch.options(false);
        let locate = |number, field: &str| manifests.locate(number, field);
        let planned = client.plan(body, &options, parameters, locate).await;
        let (mut resources, mut effects) = planned.inspect_err(|error| {
            if parameters.replay && error.status() == Some(403) {
                let hint = "only admins may replay requests; other users must pass --no-replay";
                error::note(hint, terminal);
            }
        })?;
        for warning in &resources.warnings {
            error::warn(warning, terminal);
        }
        resources.outcomes.retain(diff::is_change);
        if let Some(path) = &self.save_tests {
            let count = save_tests(path, std::mem::take(&mut effects.tests))?;
            let message = format!("wrote {count} tests to {}", path.display());
            error::note(&message, terminal);
        }
        let failures = self.exit.failures(&effects);
        let exit = self.exit.exit(&resources, &failures);
        let document = |resources, format| {
            let resources = &diff::redact_secrets(resources);
            let effects = &effects;
            print_document(&PlanOutput { resources, effects }, format)
        };
        match self.output {
            PlanFormat::Json => document(resources, OutputFormat::Json),
            PlanFormat::Yaml => document(resources, OutputFormat::Yaml),
            PlanFormat::Markdown => {
                print(&Report::new(&resources, &effects, &failures, false)?.markdown())
            }
            PlanFormat::Text => {
                print(&Report::new(&resources, &effects, &failures, terminal.color_stdout)?.text())
            }
        }?;
        Ok(exit)
    }
}

/// Writes one test for each rule, whichever zones sampled it. Returns their number.
fn save_tests(path: &Path, samples: Vec<SampledRoute>) -> Result<usize, Failure> {
    let by_rule = samples.into_iter().filter_map(|sample| {
        let gateway = (sample.mesh.clone(), sample.gateway.clone());
        let key = (gateway, sample.route.clone(), sample.rule);
        Some((key, RouteTest::from_sample(sample)?))
    });
    let tests: Vec<_> = by_rule.collect::<BTreeMap<_, _>>().into_values().collect();
    let text = serialize_document(&tests, OutputFormat::Yaml)?;
    let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| {
        let fix = "--save-tests needs a new file in an existing directory";
        Failure::Other(format!(
            "failed to write {}: {error}; {fix}",
            path.display()
        ))
    })?;
    Ok(tests.len())
}
