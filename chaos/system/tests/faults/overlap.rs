//! Overlapping faults across global nodes, zones, zone ingresses and agents, under writes and
//! traffic.
//!
//! In each episode, several faults are active at once. The deployment must then converge. See
//! [`BrokenPromise`] for what is checked meanwhile.

mod clock;
mod global_traffic;
mod nemesis;
mod rollouts;
mod schedule;

use std::time::{Duration, Instant};

use jiff::fmt::rfc2822::DateTimeParser;
use jiff::{SignedDuration, Timestamp};
use torii_local::wait_until;
use torii_store::sim::failpoint::LAGGING_REPLICA;
use torii_testing::ConnectionFault;

use crate::DEADLINE;
use crate::links::Link;
use crate::resume::digest_mismatches;
use crate::run::Run;
use crate::site::{self, ProxyRole, SiteProcess};
use crate::workload::BrokenPromise;
use global_traffic::{REMOTE, WEST};
use nemesis::Nemesis;
use rollouts::Rollouts;
use schedule::{Fault, Scheduled};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, libfaketime"]
async fn promises_hold_under_overlapping_faults() {
    let mut run = Run::begin().await;
    let replay = format!(
        "seed {0} failed; the timeline is above. Replay it with `make chaos-overlap SEED={0}`",
        run.seed
    );
    // Frequent snapshots make a node that was down catch up from one. Frequent digests check every
    // stream that has resumed.
    let nemesis = Nemesis::start("snapshot-every=return(50);kds-digest-millis=return(1000)").await;
    let converge = async |episode: &[Scheduled]| {
        let converged = nemesis.run(episode).await;
        let violations = nemesis.workload.violations();
        assert!(violations.is_empty(), "{replay}\n{violations:#?}");
        converged.expect(&replay);
        // The global copy can be wrong for a while: a node that was paused may still commit what a
        // zone sent before it moved.
        let zones = nemesis.site.deployment.zones().iter();
        let mismatches = digest_mismatches(zones.map(|zone| &zone.control_plane));
        assert!(mismatches.is_empty(), "{replay}\n{mismatches:#?}");
    };
    // An older binary may have no rollouts either.
    let mut rollouts = match nemesis.global_traffic {
        Some(_) => Some(Rollouts::start(&nemesis).await),
        None => None,
    };
    let mut check = async |episode: &[Scheduled]| match &mut rollouts {
        Some(rollouts) => rollouts.during(episode, Box::pin(converge(episode))).await,
        None => converge(episode).await,
    };
    check(&schedule::zone_restart_with_fast_clock()).await;
    while run.next_round().is_some() {
        for episode in schedule::round(&mut run.rng) {
            check(&episode).await;
        }
        check(&schedule::maintenance(&mut run.rng)).await;
        if nemesis.global_traffic.is_some() {
            check(&schedule::drain_and_failover(&mut run.rng)).await;
        }
    }
    let deadline = Instant::now() + 2 * DEADLINE;
    while let Some(rollouts) = rollouts.as_mut().filter(|own| !own.is_done()) {
        assert!(
            Instant::now() < deadline,
            "a rollout does not end\n{replay}"
        );
        rollouts.during(&[], Box::pin(converge(&[]))).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    converge(&[]).await;
    nemesis.site.links.assert_used();
}

/// Breaks each promise on purpose, in a way that the workload is not told about.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, root, libfaketime"]
async fn every_check_detects_its_violation() {
    let _run = Run::begin().await;
    let nemesis = Nemesis::start(&format!("{LAGGING_REPLICA}=return")).await;
    let (site, workload) = (&nemesis.site, &nemesis.workload);
    let is_broken = |promise| workload.violations().contains_key(&promise);
    let detects = async |promise| {
        let check = || async move { is_broken(promise).then_some(()).ok_or_else(String::new) };
        let condition = format!("the workload reports {promise:?}");
        wait_until(&condition, DEADLINE, check).await.unwrap();
    };
    assert_eq!(workload.violations(), [].into());

    // With the injected bug, a zone accepts the state of a node that is behind.
    let mut duration = Duration::from_secs(4);
    while !is_broken(BrokenPromise::OlderRevision) {
        assert!(duration < DEADLINE, "no gateway went back");
        let episode = [Scheduled {
            start: Duration::ZERO,
            duration,
            fault: Fault::LaggingReplica { zone: 0, node: 2 },
        }];
        nemesis.run(&episode).await.unwrap();
        duration *= 2;
    }

    assert!(!is_broken(BrokenPromise::LostWrite));
    nemesis.save_backup().await;
    workload.converge(site, DEADLINE).await.unwrap();
    nemesis.restore_backup().await;
    workload.converge(site, DEADLINE).await.unwrap();
    assert!(is_broken(BrokenPromise::LostWrite));

    let _rollouts = Rollouts::start(&nemesis).await;
    assert!(!is_broken(BrokenPromise::ReturnedChange));
    let bad_change = rollouts::route(None).to_string();
    site.deployment.apply(&bad_change).await.unwrap();
    detects(BrokenPromise::ReturnedChange).await;

    assert!(!is_broken(BrokenPromise::WrongBackend));
    let wrong_route = site::yaml(&[site::route("east", "west")]);
    site.deployment.apply(&wrong_route).await.unwrap();
    detects(BrokenPromise::WrongBackend).await;

    let (zone, role) = (0, ProxyRole::Gateway);
    let to_gateway = |link| link == Link::AgentToZone { zone, role };
    site.links.set(ConnectionFault::Stall, to_gateway);
    let converged = workload.converge(site, Duration::from_secs(2)).await;
    assert!(converged.is_err(), "a gateway receives no changes");

    let ingress = site.server(SiteProcess::Agent(1, ProxyRole::Ingress));
    ingress.kill9().await;
    detects(BrokenPromise::FailedRequest).await;

    assert!(!is_broken(BrokenPromise::WrongHealth));
    nemesis.begin_drain().await;
    detects(BrokenPromise::WrongHealth).await;

    assert!(!is_broken(BrokenPromise::FailedGlobalRequest));
    global_traffic::scale(&site.deployment, WEST, REMOTE, 0).await;
    detects(BrokenPromise::FailedGlobalRequest).await;

    assert_clock_jumps(&nemesis, SiteProcess::Zone(0)).await;
}

/// Asserts that a clock jump changes the `Date` header of a running process.
async fn assert_clock_jumps(nemesis: &Nemesis, process: SiteProcess) {
    let url = nemesis.site.ready_url(process).unwrap();
    nemesis.clocks.set(process, SignedDuration::from_hours(2));
    wait_until("the clock has jumped", DEADLINE, || async {
        let response = nemesis.site.deployment.probe().get(&url, None).await?;
        let date = DateTimeParser::new().parse_timestamp(response.header("date"));
        let offset = date.unwrap().duration_since(Timestamp::now());
        let has_jumped = offset > SignedDuration::from_hours(1);
        has_jumped.then_some(()).ok_or_else(|| offset.to_string())
    })
    .await
    .unwrap();
}
