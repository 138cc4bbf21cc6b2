//! Generates the CLI and metrics references of `torii-kube` with the same code as those of `torii`.

use torii_telemetry::catalog;
use torii_testing::reference_page::{code, escape, table};
use torii_testing::{cli_reference, reference_page};

const INTRODUCTION: &str = "\
# torii-kube CLI

This page lists the commands of `torii-kube`. The Helm chart runs this binary and sets its flags, so most installations only
need the [Helm values](helm-values.md). The Variable column names the environment variable that sets a flag.";

const METRICS_INTRODUCTION: &str = "\
# torii-kube metrics

`torii-kube run` serves these metrics at `/metrics` on port 5690, together with the metrics of
[all processes](metrics.md#all-processes). A replica starts the controllers when it acquires the Lease. A metric appears once it
has a value.";

#[test]
fn metrics_page_is_up_to_date() {
    let metrics = catalog::collect(torii_kube::describe_metrics);
    let rows = metrics
        .iter()
        .map(|(name, (kind, help))| [code([name]), kind.to_string(), escape(help)]);
    let table = table(["Metric", "Type", "Description"], rows);
    reference_page::check(
        "torii-kube-metrics.md",
        &[METRICS_INTRODUCTION.to_owned(), table],
    );
}

#[test]
fn page_is_up_to_date() {
    let mut command = torii_kube::command();
    command.build();
    let sections = cli_reference::sections(&command, &[], "");
    reference_page::check("torii-kube.md", &[INTRODUCTION.to_owned(), sections]);
}
