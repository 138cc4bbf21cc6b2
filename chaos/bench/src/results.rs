//! Collects benchmark results, prints each one and writes them as a flat JSON map. Running one part
//! of a benchmark preserves the results of the other parts.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::zone::BenchResult;

/// All results of a run.
#[derive(Debug, Default)]
pub struct Results(BTreeMap<&'static str, f64>);

impl Results {
    /// Records and prints a result.
    pub fn add(&mut self, name: &'static str, value: f64) {
        println!("{name}: {value:.3}");
        self.0.insert(name, value);
    }

    /// Merges the results into the JSON file at `path`.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let existing = fs::read(path).unwrap_or_default();
        let mut map: BTreeMap<String, f64> = serde_json::from_slice(&existing).unwrap_or_default();
        map.extend(
            self.0
                .iter()
                .map(|(name, value)| ((*name).to_owned(), *value)),
        );
        if let Some(dir) = path.parent() {
            fs::create_dir_all(dir)?;
        }
        fs::write(path, serde_json::to_vec_pretty(&map)?)
    }
}

/// Times `run(side, pair)` for the sides 0 and 1, after one pair that warms up. Records the median
/// time of each side, and the median ratio within a pair. Returns that ratio.
///
/// # Errors
/// Returns the first error of `run`.
pub async fn compare(
    results: &mut Results,
    keys: [&'static str; 3],
    pairs: usize,
    run: impl AsyncFn(usize, usize) -> BenchResult<()>,
) -> BenchResult<f64> {
    let mut samples = Vec::new();
    for pair in 0..=pairs {
        let mut times = [0.0; 2];
        for side in [pair % 2, 1 - pair % 2] {
            let started = Instant::now();
            run(side, pair).await?;
            times[side] = millis(started.elapsed());
        }
        samples.push([times[0], times[1], times[0] / times[1]]);
    }
    for (index, key) in keys.into_iter().enumerate() {
        let mut values: Vec<_> = samples.iter().skip(1).map(|sample| sample[index]).collect();
        values.sort_by(f64::total_cmp);
        results.add(key, quantile(&values, 0.5));
    }
    Ok(results.0[keys[2]])
}

/// Converts a duration to milliseconds.
pub fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// Returns the nearest-rank quantile of sorted values.
pub fn quantile(sorted: &[f64], fraction: f64) -> f64 {
    let rank = (fraction * sorted.len() as f64).ceil().max(1.0) as usize;
    sorted.get(rank - 1).copied().unwrap_or(f64::NAN)
}
