//! Figures: a line for people each, and a flat map for programs. A run of one part keeps the others' figures.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

/// All figures of a run.
#[derive(Debug, Default)]
pub struct Figures(BTreeMap<&'static str, f64>);

impl Figures {
    /// A figure that programs read.
    pub fn add(&mut self, name: &'static str, value: f64) {
        println!("{name}: {value:.3}");
        self.0.insert(name, value);
    }

    /// Adds them to what the file has.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let known = fs::read(path).unwrap_or_default();
        let mut map: BTreeMap<String, f64> = serde_json::from_slice(&known).unwrap_or_default();
        map.extend(
            self.0
                .iter()
                .map(|(name, value)| ((*name).to_owned(), *value)),
        );
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        fs::write(path, serde_json::to_vec_pretty(&map)?)
    }
}

/// Milliseconds.
pub fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}

/// Of sorted values, by nearest rank.
pub fn at(sorted: &[f64], share: f64) -> f64 {
    let rank = (share * sorted.len() as f64).ceil().max(1.0) as usize;
    sorted.get(rank - 1).copied().unwrap_or(f64::NAN)
}
