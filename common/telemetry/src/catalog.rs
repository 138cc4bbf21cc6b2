//! Collects metric descriptions for generating the metrics reference.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

use crate::metrics::{SERVER_METRICS, Type, describe};
use crate::process::PROCESS_METRICS;

/// Type and help text of each metric, by name.
pub type MetricCatalog = BTreeMap<String, (Type, String)>;

/// Returns the metrics that every process exports: server and process metrics.
pub fn common() -> MetricCatalog {
    collect(|| {
        describe(SERVER_METRICS);
        describe(&PROCESS_METRICS);
    })
}

/// Returns the metrics that `register` describes, without recording anything.
pub fn collect(register: impl FnOnce()) -> MetricCatalog {
    let recorder = CatalogRecorder::default();
    metrics::with_local_recorder(&recorder, register);
    let catalog = recorder.0.lock().unwrap_or_else(PoisonError::into_inner);
    catalog.clone()
}

/// A recorder that keeps only descriptions.
#[derive(Default)]
struct CatalogRecorder(Mutex<MetricCatalog>);

impl CatalogRecorder {
    fn insert(&self, name: &KeyName, kind: Type, help: &SharedString) {
        let mut catalog = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        catalog.insert(name.as_str().to_owned(), (kind, help.to_string()));
    }
}

impl Recorder for CatalogRecorder {
    fn describe_counter(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.insert(&name, Type::Counter, &help);
    }

    fn describe_gauge(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.insert(&name, Type::Gauge, &help);
    }

    fn describe_histogram(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.insert(&name, Type::Histogram, &help);
    }

    fn register_counter(&self, _: &Key, _: &Metadata<'_>) -> Counter {
        Counter::noop()
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn catalog_lists_described_metrics_with_types() {
        let common = common();
        let (kind, help) = &common["torii_server_connections"];
        assert_eq!(
            (*kind, help.as_str()),
            (Type::Gauge, SERVER_METRICS[0].help)
        );
        assert_eq!(common["process_cpu_seconds_total"].0, Type::Counter);
        assert_eq!(common.len(), SERVER_METRICS.len() + PROCESS_METRICS.len());
    }
}
