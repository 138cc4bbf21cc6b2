//! End-to-end propagation under faults: every Envoy eventually serves a change written at the
//! global control plane.
//!
//! No Envoy may revert to an older state than it has served, lose configuration that was not
//! deleted, or lose the route to an existing service.

mod clients;
mod nemesis;

use torii_local::{Playground, PlaygroundOptions};
use torii_store::sim::failpoint::LAGGING_REPLICA;

use crate::links::Links;
use crate::run::Run;
use crate::{DEADLINE, with_envoy};
use clients::Clients;
use nemesis::{FAULTS, Fault, Nemesis};

/// Returns options with a warming timeout longer than any fault, so that every 503 is a failure.
///
/// A route update waits for its clusters to warm up in Envoy, but only until the warming timeout.
/// If a link stalls for longer, the route is sent anyway and Envoy may briefly return 503.
fn options_with_long_warming() -> PlaygroundOptions {
    let mut options = with_envoy();
    let seconds = DEADLINE.as_secs().to_string();
    let warming_timeout = ["--warming-timeout".to_owned(), seconds];
    options.zone_arguments.extend(warming_timeout);
    options
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn envoys_converge_to_latest_state_without_reverting() {
    let options = options_with_long_warming();
    let mut run = Run::begin().await;
    let playground = Playground::start(options).await.unwrap();
    let links = Links::install(&playground, "").await;
    let clients = Clients::start(&playground).await;
    while run.next_round().is_some() {
        let mut nemesis = Nemesis {
            playground: &playground,
            links: &links,
            clients: &clients,
            run: &mut run,
        };
        for fault in nemesis.run.shuffled(&FAULTS) {
            nemesis.inject(fault).await;
            assert_eq!(clients.violation(), None);
        }
    }
    playground.check().await.unwrap();
    clients.wait_until_converged().await;
    assert_eq!(clients.violation(), None);
    clients.stop().await;
    links.assert_used();
    run.finish();
    playground.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy"]
async fn checker_detects_zone_served_from_lagging_replica() {
    let options = options_with_long_warming();
    let mut run = Run::begin().await;
    let playground = Playground::start(options.zones(&["east"])).await.unwrap();
    let bug = format!("{LAGGING_REPLICA}=return");
    for zone in playground.zones() {
        zone.control_plane.set_variable("FAILPOINTS", Some(&bug));
    }
    let links = Links::install(&playground, &bug).await;
    let clients = Clients::start(&playground).await;
    let mut nemesis = Nemesis {
        playground: &playground,
        links: &links,
        clients: &clients,
        run: &mut run,
    };
    nemesis.inject(Fault::LaggingReplica).await;
    let violation = clients.violation().unwrap_or_default();
    println!("detected: {violation}");
    assert!(violation.starts_with("east: change "), "{violation}");
    clients.stop().await;
    run.finish();
    playground.stop().await;
}
