//! The soak test: continuous changes and proxy churn, after which the resource use of every process
//! must have leveled off.
//!
//! `TORII_SOAK_MINUTES` sets the duration, and `TORII_SOAK_RATE` the rounds of churn per minute.

mod churn;
mod growth;
mod samples;
mod simulated_proxy;

use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};

use crate::run::EventTimeline;
use crate::site::{self, TwoZoneSite};
use crate::workload::SiteWorkload;
use crate::{DEADLINE, with_envoy};
use samples::Samples;

/// Shrinks the buffers that are limited by count, such as the audit log, so that they fill up
/// early. With their real sizes, they would still be growing after an hour. Short WAL segments send most
/// entries through sled.
const FAILPOINTS: &str =
    "snapshot-every=return(200);retain-at-most=return(200);wal-segment-frames=return(20)";
/// Short enough that every workload certificate is renewed many times.
const CERTIFICATE_LIFETIME: &str = "3m";
const SAMPLES: u32 = 180;
const REQUEST_INTERVAL: Duration = Duration::from_millis(500);
const WRITE_INTERVAL: Duration = Duration::from_secs(5);

fn setting(name: &str, default: u32) -> u32 {
    let parse = |text: String| text.parse().ok().filter(|number| *number > 0);
    let value = std::env::var(name).map_or(Some(default), parse);
    assert!(value.is_some(), "{name} must be a positive number");
    value.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by `make test-soak`"]
async fn resource_use_levels_off() {
    let minute = Duration::from_secs(60);
    let duration = minute * setting("TORII_SOAK_MINUTES", 60);
    let timeline = EventTimeline::start();
    let site = TwoZoneSite::start(with_envoy(), FAILPOINTS).await;
    let mesh = site::yaml(&[site::mesh("default", CERTIFICATE_LIFETIME)]);
    site.deployment.apply(&mesh).await.unwrap();
    let workload = SiteWorkload::start(&site, timeline, REQUEST_INTERVAL).await;
    let mut samples = Samples::create(&site::output_dir("soak").join("samples.csv"));

    let sampling = async {
        let mut ticks = interval(duration / SAMPLES);
        for _ in 0..SAMPLES {
            ticks.tick().await;
            samples.take(&site).await;
        }
    };
    let mut rounds = 0_usize;
    let churn = async {
        let mut ticks = interval(minute / setting("TORII_SOAK_RATE", 15));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let end = tokio::time::Instant::now() + duration;
        while ticks.tick().await < end {
            churn::round(&site, rounds).await;
            rounds += 1;
            if rounds.is_multiple_of(100) {
                timeline.record(format!("{rounds} rounds"));
            }
        }
    };
    tokio::select! {
        _ = async { tokio::join!(sampling, Box::pin(churn)) } => {}
        never = workload.write(WRITE_INTERVAL) => match never {},
    }
    timeline.record(format!("{rounds} rounds; {}", workload.summary()));
    let growing = samples.report();
    workload.converge(&site, DEADLINE).await.unwrap();
    assert_eq!(workload.violations(), [].into());
    assert!(growing.is_empty(), "still growing: {growing:#?}");
}
