//! CPU time and resident memory of processes while nothing happens.

use std::error::Error;
use std::time::Duration;

use crate::setup::Bench;
use torii_testing::proc_stats::{cpu_seconds, resident_mib};

/// Averages over the nodes of the global and over the zones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Idle {
    pub(crate) cpu_global: f64,
    pub(crate) cpu_zone: f64,
    pub(crate) rss_global: f64,
    pub(crate) rss_zone: f64,
}

/// Watches the control planes for a while; the worst process of each role is reported.
pub(crate) fn idle(bench: &Bench<'_>, time: Duration) -> Result<Idle, Box<dyn Error>> {
    let (globals, zones) = bench.process_ids()?;
    let before = |ids: &[u32]| -> Result<Vec<f64>, Box<dyn Error>> {
        ids.iter().map(|id| cpu_seconds(*id)).collect()
    };
    let (global_before, zone_before) = (before(&globals)?, before(&zones)?);
    std::thread::sleep(time);
    let percent = |ids: &[u32], before: &[f64]| -> Result<f64, Box<dyn Error>> {
        let mut worst: f64 = 0.0;
        for (id, before) in ids.iter().zip(before) {
            worst = worst.max((cpu_seconds(*id)? - before) / time.as_secs_f64() * 100.0);
        }
        Ok(worst)
    };
    let rss = |ids: &[u32]| -> Result<f64, Box<dyn Error>> {
        let mut worst: f64 = 0.0;
        for id in ids {
            worst = worst.max(resident_mib(*id)?);
        }
        Ok(worst)
    };
    Ok(Idle {
        cpu_global: percent(&globals, &global_before)?,
        cpu_zone: percent(&zones, &zone_before)?,
        rss_global: rss(&globals)?,
        rss_zone: rss(&zones)?,
    })
}
