//! Catalogue of the metrics: what code tells the recorder about them, for a page that people read.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

use crate::metrics::{SERVERS, Type, describe};
use crate::process::FIGURES;

/// Type and meaning of metrics, by name.
pub type MetricCatalog = BTreeMap<String, (Type, String)>;

/// Returns the metrics that every process has: those of its servers, and its own figures.
pub fn common() -> MetricCatalog {
    described(|| {
        describe(SERVERS);
        describe(&FIGURES);
    })
}

/// The metrics that `tell` describes to the recorder. Nothing is recorded.
pub fn described(tell: impl FnOnce()) -> MetricCatalog {
    let listener = Listener::default();
    metrics::with_local_recorder(&listener, tell);
    let heard = listener.0.lock().unwrap_or_else(PoisonError::into_inner);
    heard.clone()
}

/// A recorder that keeps descriptions only.
#[derive(Default)]
struct Listener(Mutex<MetricCatalog>);

impl Listener {
    fn hear(&self, name: &KeyName, kind: Type, help: &SharedString) {
        let mut heard = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        heard.insert(name.as_str().to_owned(), (kind, help.to_string()));
    }
}

impl Recorder for Listener {
    fn describe_counter(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.hear(&name, Type::Counter, &help);
    }

    fn describe_gauge(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.hear(&name, Type::Gauge, &help);
    }

    fn describe_histogram(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.hear(&name, Type::Histogram, &help);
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
    fn what_is_described_is_in_the_catalogue_with_its_type() {
        let common = common();
        let (kind, help) = &common["torii_server_connections"];
        assert_eq!((*kind, help.as_str()), (Type::Gauge, SERVERS[0].help));
        assert_eq!(common["process_cpu_seconds_total"].0, Type::Counter);
        assert_eq!(common.len(), SERVERS.len() + FIGURES.len());
    }
}
