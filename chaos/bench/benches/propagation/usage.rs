//! Measures the CPU and memory usage of idle control planes.

use std::error::Error;
use std::time::Duration;

use crate::setup::Bench;
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

/// Highest CPU usage (percent) and resident memory (MiB) among the global nodes and among the
/// zones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IdleUsage {
    pub(crate) cpu_global: f64,
    pub(crate) cpu_zone: f64,
    pub(crate) rss_global: f64,
    pub(crate) rss_zone: f64,
}

/// Samples the control planes for `time` and reports the highest usage in each role.
pub(crate) fn measure_idle(
    bench: &Bench<'_>,
    period: Duration,
) -> Result<IdleUsage, Box<dyn Error>> {
    let (globals, zones) = bench.process_ids()?;
    let before = |ids: &[u32]| -> Result<Vec<f64>, Box<dyn Error>> {
        ids.iter().map(|id| cpu_seconds(*id)).collect()
    };
    let global_before = before(&globals)?;
    let zone_before = before(&zones)?;
    std::thread::sleep(period);
    let percent = |ids: &[u32], before: &[f64]| -> Result<f64, Box<dyn Error>> {
        let mut worst: f64 = 0.0;
        for (id, before) in ids.iter().zip(before) {
            worst = worst.max((cpu_seconds(*id)? - before) / period.as_secs_f64() * 100.0);
        }
        Ok(worst)
    };
    Ok(IdleUsage {
        cpu_global: percent(&globals, &global_before)?,
        cpu_zone: percent(&zones, &zone_before)?,
        rss_global: highest_rss(&globals)?,
        rss_zone: highest_rss(&zones)?,
    })
}

/// Returns the highest resident memory among the zone control planes, in MiB.
pub(crate) fn zone_rss(bench: &Bench<'_>) -> Result<f64, Box<dyn Error>> {
    highest_rss(&bench.process_ids()?.1)
}

fn highest_rss(ids: &[u32]) -> Result<f64, Box<dyn Error>> {
    ids.iter()
        .try_fold(0.0, |worst, id| Ok(resident_mib(*id)?.max(worst)))
}
