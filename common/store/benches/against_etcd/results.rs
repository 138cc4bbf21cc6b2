//! Prints benchmark results and writes them as a flat JSON map. Running one part keeps the results
//! of the other parts.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

/// Machine-readable results of a run.
#[derive(Debug, Default)]
pub(crate) struct BenchResults(BTreeMap<&'static str, f64>);

impl BenchResults {
    /// Records a result and prints it next to its goal.
    pub(crate) fn add(&mut self, name: &'static str, value: f64, goal: &str) {
        println!("  {name:<22} {value:>9.2}   goal {goal}");
        self.0.insert(name, value);
    }

    /// Merges the results into the file at `path`.
    pub(crate) fn write(&self, path: &Path) -> io::Result<()> {
        let existing = fs::read(path).unwrap_or_default();
        let mut map: BTreeMap<String, f64> = serde_json::from_slice(&existing).unwrap_or_default();
        let new = self.0.iter();
        map.extend(new.map(|(name, value)| ((*name).to_owned(), *value)));
        if let Some(dir) = path.parent() {
            fs::create_dir_all(dir)?;
        }
        fs::write(path, serde_json::to_vec_pretty(&map)?)
    }
}

pub(crate) fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// Returns a quantile of sorted values, by nearest rank.
pub(crate) fn quantile(sorted: &[f64], q: f64) -> f64 {
    let rank = (q * sorted.len() as f64).ceil().max(1.0) as usize;
    sorted.get(rank - 1).copied().unwrap_or(f64::NAN)
}

/// Returns the median of unsorted values.
pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    quantile(&values, 0.5)
}
