//! Generates `metrics.md` from the metric descriptions in the code.

use torii_telemetry::catalog::{self, MetricCatalog};

use torii_testing::reference_page::{check, code, escape, table};

const INTRODUCTION: &str = "\
# Metrics

Each control plane serves metrics at `/metrics` on port 5680 in the Prometheus text format. Torii's metrics have a `role` label
(`global` or `zone`) and a `node` or `zone` label with the name of the process. Histogram buckets range from 0.1 ms to 10 s.
A metric appears once it has a value. The Kubernetes controllers have [their own metrics](torii-kube-metrics.md).";

#[test]
fn page_is_up_to_date() {
    let mut global = catalog::collect(torii_global::describe_metrics);
    let mut zone = catalog::collect(torii_zone::describe_metrics);
    let mut control_plane = global.clone();
    control_plane.retain(|name, _| zone.contains_key(name));
    global.retain(|name, _| !control_plane.contains_key(name));
    zone.retain(|name, _| !control_plane.contains_key(name));
    let blocks = [
        INTRODUCTION.to_owned(),
        section("All processes", &catalog::common()),
        section("Global and zone control planes", &control_plane),
        section("Global control plane", &global),
        section("Zone control plane", &zone),
    ];
    check("metrics.md", &blocks);
}

fn section(title: &str, metrics: &MetricCatalog) -> String {
    let rows = metrics
        .iter()
        .map(|(name, (kind, help))| [code([name]), kind.to_string(), escape(help)]);
    let table = table(["Metric", "Type", "Description"], rows);
    format!("## {title}\n\n{table}")
}
