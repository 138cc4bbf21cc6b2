//! `torii test`.

mod check;
pub(super) mod file;
mod report;

use std::path::PathBuf;

use clap::Args;
use torii_offline::Gateways;
use torii_resource::format::ParseMode;
use torii_runtime::clock;

use crate::error::{Exit, Failure};
use crate::output::{OutputFormat, Terminal, TextFormat, error, print, print_document};

use super::manifests::{Manifests, read_files};
use report::{Report, TestResult, UntestedRule};

const EXAMPLES: &str = "\
Examples:
  torii test -f gateways/ tests.yaml
  torii test -f gateways/ -f routes/ tests/ --junit report.xml
  torii test -f gateways/ tests.yaml --require-all-rules

A test file is a YAML list:
  - name: the cart goes to its service
    request:
      url: https://shop.example.com/api/cart
      headers: {x-user: jo}
    expect:
      route: shop
      backend: cart
      path: /cart

A request has url, and may have method, headers, sni, port and clientIp. A test may expect route, rule, backend,
backends, status, redirect, host, path, requestHeaders, responseHeaders, deniedBy and closed. If several gateways fit
the URL, select one with gateway and mesh. `torii plan --save-tests FILE` writes tests from real requests.

Requests are evaluated as by `torii explain -f`, without a control plane or Envoy. Credentials only have to be present.
The files need no Dataplanes of the gateways. A Service that they lack causes a warning, and is assumed to exist.

Exit codes:
  0  all tests pass
  1  a resource or a test file is invalid
  2  the command line is invalid
  3  a test fails, or a rule has no test with --require-all-rules";

/// Check what the gateways in files do with a list of requests
#[derive(Args, Debug)]
#[command(name = "test", after_help = EXAMPLES)]
pub(crate) struct RunTests {
    /// File or directory with the tests
    #[arg(value_name = "TESTS", required = true)]
    tests: Vec<PathBuf>,

    /// File or directory with the resources, or - for standard input
    #[arg(short = 'f', long = "file", value_name = "FILE", required = true)]
    files: Vec<PathBuf>,

    /// Zone that the gateways run in
    #[arg(long, value_name = "NAME")]
    zone: Option<String>,

    /// Also write the results to this file as JUnit XML
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,

    /// Fail if no test reaches a rule
    #[arg(long)]
    require_all_rules: bool,

    /// Output format
    #[arg(short, long, value_name = "FORMAT", value_enum, default_value_t)]
    output: TextFormat,
}

impl RunTests {
    pub(crate) fn run(self, terminal: Terminal) -> Result<Exit, Failure> {
        let mut tests = Vec::new();
        let warn = &mut |skipped| error::warn(&ToString::to_string(&skipped), terminal);
        for input in read_files(&self.tests, warn)? {
            let parsed = file::parse(&input.text, &input.name)?.into_iter();
            tests.extend(parsed.map(|(line, test)| (input.name.clone(), line, test)));
        }
        if tests.is_empty() {
            return Err(Failure::Other("the test files have no tests".to_owned()));
        }
        let manifests = Manifests::read(&self.files, ParseMode::ReadOnly, terminal)?;
        let gateways = Gateways::new(manifests.documents(), self.zone.as_deref(), clock::now())?;
        let diagnostics = gateways.warnings.iter().map(ToString::to_string);
        for warning in manifests.warnings().chain(diagnostics) {
            error::warn(&warning, terminal);
        }

        let mut untested = gateways.rules();
        let results = tests
            .into_iter()
            .map(|(file, line, test)| {
                let evaluated = gateways.evaluate(&test.selector(), &test.request.to_request());
                if let Some(rule) = evaluated
                    .as_ref()
                    .ok()
                    .and_then(|evaluation| evaluation.rule.as_ref())
                {
                    untested.remove(rule);
                }
                let mismatches = check::mismatches(&test.expect, evaluated);
                TestResult::new(test.title(), file, line, mismatches)
            })
            .collect();
        let report = Report::new(results, untested.into_iter().map(UntestedRule::new));

        if let Some(path) = &self.junit {
            std::fs::write(path, report.junit(self.require_all_rules)).map_err(|error| {
                Failure::Other(format!("failed to write {}: {error}", path.display()))
            })?;
        }
        match self.output {
            TextFormat::Text => print(&report.text(terminal.color_stdout)),
            TextFormat::Json => print_document(&report, OutputFormat::Json),
            TextFormat::Yaml => print_document(&report, OutputFormat::Yaml),
        }?;
        if report.failures(self.require_all_rules) > report.failures(false) {
            let cause = "the run fails, because --require-all-rules needs a test for each rule";
            error::note(cause, terminal);
        }
        Ok(if report.failures(self.require_all_rules) == 0 {
            Exit::Success
        } else {
            Exit::NotServed
        })
    }
}
