//! Computes nearest-rank quantiles and reports them as a table and as a flat JSON map.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use crate::rows::Row;
use crate::usage::IdleUsage;

/// All results of a run, in measurement order.
#[derive(Debug, Default)]
pub(crate) struct Report {
    results: Vec<(String, f64)>,
    rows: Vec<(String, usize, Quantiles)>,
    unexpected: u64,
    requests: u64,
    notes: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
struct Quantiles {
    p50: f64,
    p90: f64,
    p99: f64,
    max: f64,
}

impl Report {
    /// Adds a row of durations, with the keys `<name>_p50_ms<suffix>` and `<name>_p99_ms<suffix>`.
    pub(crate) fn add_quantiles(&mut self, name: &str, suffix: &str, durations: &[Duration]) {
        let mut millis: Vec<f64> = durations
            .iter()
            .map(|duration| duration.as_secs_f64() * 1000.0)
            .collect();
        millis.sort_by(f64::total_cmp);
        let at = |fraction: f64| {
            // Nearest rank.
            let rank = (fraction * millis.len() as f64).ceil().max(1.0) as usize;
            millis.get(rank - 1).copied().unwrap_or(f64::NAN)
        };
        let quantiles = Quantiles {
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            max: at(1.0),
        };
        self.results
            .push((format!("{name}_p50_ms{suffix}"), quantiles.p50));
        self.results
            .push((format!("{name}_p99_ms{suffix}"), quantiles.p99));
        self.rows
            .push((format!("{name}{suffix}"), millis.len(), quantiles));
    }

    /// Adds a row for each of two binaries, and the key `<name>_p50_ratio<suffix>`: the newer
    /// median divided by the older.
    pub(crate) fn add_ratio(
        &mut self,
        name: &str,
        suffix: &str,
        newer: &[Duration],
        older: &[Duration],
    ) {
        self.add_quantiles(name, suffix, newer);
        self.add_quantiles(&format!("older_{name}"), suffix, older);
        if let [.., (_, _, newer), (_, _, older)] = self.rows.as_slice() {
            let ratio = newer.p50 / older.p50;
            self.results
                .push((format!("{name}_p50_ratio{suffix}"), ratio));
        }
    }

    /// Adds the resident memory of a zone in MiB for each of two binaries, and their ratio.
    pub(crate) fn add_zone_rss(&mut self, suffix: &str, newer: f64, older: f64) {
        self.results.extend([
            (format!("rss_mib_zone{suffix}"), newer),
            (format!("older_rss_mib_zone{suffix}"), older),
            (format!("rss_zone_ratio{suffix}"), newer / older),
        ]);
    }

    /// Records the row's requests and unexpected responses.
    pub(crate) fn add_unexpected(&mut self, label: &str, row: &Row) {
        self.unexpected += row.unexpected;
        self.requests += row.requests;
        if let Some(example) = &row.last_unexpected {
            self.notes.push(format!(
                "{label}: {} unexpected responses; last: {example:?}",
                row.unexpected
            ));
        }
    }

    /// Adds the CPU time and memory of idle processes.
    pub(crate) fn add_idle(&mut self, idle: &IdleUsage) {
        self.results.extend([
            ("idle_cpu_percent_global".to_owned(), idle.cpu_global),
            ("idle_cpu_percent_zone".to_owned(), idle.cpu_zone),
            ("rss_mib_global".to_owned(), idle.rss_global),
            ("rss_mib_zone".to_owned(), idle.rss_zone),
        ]);
    }

    /// Prints the table.
    pub(crate) fn print(&self) {
        println!();
        println!(
            "Latency from write to first changed gateway response, in ms (both zones; commit: latency of the write itself)"
        );
        println!(
            "{:<24} {:>6} {:>9} {:>9} {:>9} {:>9}",
            "row", "n", "p50", "p90", "p99", "max"
        );
        for (name, count, q) in &self.rows {
            println!(
                "{name:<24} {count:>6} {:>9.2} {:>9.2} {:>9.2} {:>9.2}",
                q.p50, q.p90, q.p99, q.max
            );
        }
        println!();
        println!(
            "unexpected responses: {} of {}",
            self.unexpected, self.requests
        );
        for (name, value) in self.results.iter().filter(|(name, _)| {
            ["idle", "rss", "ratio"]
                .iter()
                .any(|part| name.contains(part))
        }) {
            println!("{name}: {value:.2}");
        }
        for note in &self.notes {
            println!("note: {note}");
        }
        println!(
            "floor = baseline: the same change pushed to Envoy as a pre-rendered snapshot, without a control plane"
        );
        println!(
            "reference (recorded with Kuma 2.13.9 on comparable hardware): 2.3 s p50 with defaults, 0.1 s at best"
        );
    }

    /// Writes the results as a flat JSON map.
    pub(crate) fn write(&self, path: &Path) -> io::Result<()> {
        let mut map: BTreeMap<&str, f64> = self
            .results
            .iter()
            .map(|(name, value)| (name.as_str(), *value))
            .collect();
        map.insert("wrong_answers", self.unexpected as f64);
        if let Some(dir) = path.parent() {
            fs::create_dir_all(dir)?;
        }
        fs::write(path, serde_json::to_vec_pretty(&map)?)
    }
}
