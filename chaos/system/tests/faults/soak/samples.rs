//! Samples the resource use of every process from `/proc`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Instant;

use super::growth::Medians;
use crate::site::{SiteProcess, TwoZoneSite};

/// Each quantity, and how much it may grow between the last two thirds of the run.
const TOLERANCES: [(&str, u64); 4] = [
    ("memory_kib", 2_048),
    ("file_descriptors", 4),
    ("threads", 2),
    ("disk_kib", 2_048),
];

/// The samples so far, which are also written to a CSV file.
pub(super) struct Samples {
    by_process: BTreeMap<String, Vec<[u64; 4]>>,
    file: File,
    started: Instant,
}

impl Samples {
    pub(super) fn create(path: &Path) -> Self {
        println!("writing samples to {}", path.display());
        let mut file = File::create(path).unwrap();
        let quantities = TOLERANCES.map(|(name, _)| name).join(",");
        writeln!(file, "seconds,process,{quantities},cpu_seconds").unwrap();
        Self {
            by_process: BTreeMap::new(),
            file,
            started: Instant::now(),
        }
    }

    /// Samples every `torii` process and every Envoy.
    ///
    /// # Panics
    /// Panics if a process has exited.
    pub(super) async fn take(&mut self, site: &TwoZoneSite) {
        for process in SiteProcess::all() {
            site.server(process).check().await.unwrap();
            let pid = site.server(process).id().await.unwrap();
            let data_dir = site.deployment.layout().data_dir(&process.name());
            self.add(process.name(), pid, disk_bytes(&data_dir) / 1024);
            if process.is_agent() {
                self.add(format!("{process:?}/envoy"), child(pid), 0);
            }
        }
    }

    fn add(&mut self, name: String, pid: u32, disk_kib: u64) {
        let status = |field| status_field(pid, field).unwrap();
        // Pages of the executable are left out, because the kernel evicts and reloads them.
        let memory = status("RssAnon:") + status("VmSwap:");
        let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count();
        let sample = [memory, descriptors as u64, status("Threads:"), disk_kib];
        let values = sample.map(|value| value.to_string()).join(",");
        let seconds = self.started.elapsed().as_secs();
        let cpu = torii_system_tests::usage::Usage::for_pid(pid).cpu;
        writeln!(self.file, "{seconds},{name},{values},{cpu}").unwrap();
        self.by_process.entry(name).or_default().push(sample);
    }

    /// Prints the medians of every series, and returns the series that still grow.
    pub(super) fn report(&self) -> Vec<String> {
        println!("medians of the first, middle and last third:");
        let mut growing = Vec::new();
        for (process, samples) in &self.by_process {
            for (index, (quantity, tolerance)) in TOLERANCES.into_iter().enumerate() {
                let series: Vec<u64> = samples.iter().map(|sample| sample[index]).collect();
                let medians = Medians::of(&series);
                let line = format!("{process:<20} {quantity:<17} {:?}", medians.0);
                println!("{line}");
                if !medians.levels_off(tolerance) {
                    growing.push(line);
                }
            }
        }
        growing
    }
}

/// Returns a number from `/proc/PID/status`, or `None` if the process has exited.
fn status_field(pid: u32, field: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix(field))?;
    value.split_whitespace().next()?.parse().ok()
}

/// Returns the only child of a process.
fn child(parent: u32) -> u32 {
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let mut pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.find(|pid| status_field(*pid, "PPid:") == Some(parent.into()))
        .unwrap()
}

/// Returns the space that the files in a directory occupy. Files may disappear meanwhile.
fn disk_bytes(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    // The audit file grows by design, until it is rotated.
    let entries =
        entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with("audit.log"));
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => disk_bytes(&entry.path()),
        Ok(metadata) => metadata.blocks() * 512,
        Err(_) => 0,
    });
    sizes.sum()
}
