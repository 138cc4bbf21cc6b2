//! The whole way: a change is written at the global, and every Envoy serves it, whatever happens on the way. No Envoy
//! ever goes back to a state older than one that it has served, or loses what nobody removed, or the way to a service that
//! is there.

mod nemesis;
mod users;

use torii_local::{Playground, PlaygroundOptions};
use torii_store::sim::failpoint::LAGGING_REPLICA;

use crate::links::Links;
use crate::run::Run;
use crate::{DEADLINE, with_envoy};
use nemesis::{FAULTS, Fault, Nemesis};
use users::Users;

/// A route waits for its clusters to be warm in Envoy, but not for ever: over a link that stands still for longer, it is
/// sent without, and 503 may be the answer for a moment. Here it waits for longer than any fault lasts, so nothing excuses
/// a 503.
fn patient() -> Option<PlaygroundOptions> {
    let mut options = with_envoy()?;
    let seconds = DEADLINE.as_secs().to_string();
    let patience = ["--warming-seconds".to_owned(), seconds];
    options.zone_arguments.extend(patience);
    Some(options)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_envoy_gets_to_the_newest_state_and_never_goes_back() {
    let Some(options) = patient() else { return };
    let mut run = Run::begin().await;
    let site = Playground::start(options).await.unwrap();
    let links = Links::lay(&site, "").await;
    let users = Users::start(&site).await;
    while run.next_round().is_some() {
        let mut nemesis = Nemesis {
            site: &site,
            links: &links,
            users: &users,
            run: &mut run,
        };
        for fault in nemesis.run.shuffled(&FAULTS) {
            nemesis.inject(fault).await;
            assert_eq!(users.wrong(), None);
        }
    }
    site.check().await.unwrap();
    users.settle().await;
    assert_eq!(users.wrong(), None);
    users.end().await;
    links.check();
    run.end();
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_global_that_answers_zones_from_a_lagging_replica_is_found_out() {
    let Some(options) = patient() else { return };
    let mut run = Run::begin().await;
    let site = Playground::start(options.zones(&["east"])).await.unwrap();
    let bug = format!("{LAGGING_REPLICA}=return");
    for zone in site.zones() {
        zone.control_plane.set_variable("FAILPOINTS", Some(&bug));
    }
    let links = Links::lay(&site, &bug).await;
    let users = Users::start(&site).await;
    let mut nemesis = Nemesis {
        site: &site,
        links: &links,
        users: &users,
        run: &mut run,
    };
    nemesis.inject(Fault::OnlyALaggingReplica).await;
    let wrong = users.wrong().unwrap_or_default();
    println!("found: {wrong}");
    assert!(wrong.starts_with("east: change "), "{wrong}");
    users.end().await;
    run.end();
    site.stop().await;
}
