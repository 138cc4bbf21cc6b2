//! Faults of the environment under routes of all three APIs. A round deploys many independent routes,
//! sends requests through each, injects all faults at once, and repairs them. Every surface that
//! displays a status must follow the requests and writes.

mod checker;
mod dns;
mod fixture;
mod phase;
mod route;
mod scenario;
mod surfaces;
mod workload;

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use torii_bench::results::Results;
use torii_local::wait_until;
use torii_system_tests::support::DEADLINE;

pub(crate) use self::checker::Limits;
use self::checker::Violation;
use self::fixture::Fixture;
use self::phase::Phase;
use self::route::TestRoute;
pub(crate) use self::scenario::ROUND_SIZE;
use self::scenario::Scenario;
use self::surfaces::{Shown, Surfaces};
use self::workload::Workload;
use crate::site::yaml;

/// The results of all rounds.
#[derive(Default)]
pub(crate) struct Report {
    scenarios: usize,
    /// One for each subject, phase and surface.
    violations: Vec<Violation>,
    time_to_red: Duration,
    time_to_green: Duration,
}

impl Report {
    /// Prints the results and merges them into `target/bench/status.json`.
    pub(crate) fn write(&self) {
        let mut results = Results::default();
        results.add("scenarios", self.scenarios as f64);
        for (key, kind) in [
            ("false_greens", Violation::FalseGreen),
            ("false_reds", Violation::FalseRed),
            ("disagreements", Violation::Disagreement),
        ] {
            let found = self.violations.iter().filter(|found| **found == kind);
            results.add(key, found.count() as f64);
        }
        results.add("worst_time_to_red_s", self.time_to_red.as_secs_f64());
        results.add("worst_time_to_green_s", self.time_to_green.as_secs_f64());
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bench/status.json");
        results.write(&file).unwrap();
    }

    pub(crate) fn assert_no_violations(&self) {
        assert!(
            self.violations.is_empty(),
            "{} violations. Replay the round of a seed with `make test-status SEED=n`",
            self.violations.len()
        );
    }
}

/// Runs the rounds that contain these seeds, on one deployment.
pub(crate) async fn run(seeds: Range<usize>, limits: Limits) -> Report {
    let mut dir = tempfile::tempdir().unwrap();
    dir.disable_cleanup(true);
    println!("after a failure, the logs stay in {}", dir.path().display());
    let fixture = Box::pin(Fixture::start(dir.path())).await;
    let surfaces = Surfaces::connect(&fixture.site).await;
    let mut report = Report::default();
    for round in seeds.start / ROUND_SIZE..seeds.end.div_ceil(ROUND_SIZE) {
        let (started, seeds) = (Instant::now(), round * ROUND_SIZE..(round + 1) * ROUND_SIZE);
        let scenarios = Vec::from_iter(seeds.clone().map(Scenario::new));
        Box::pin(run_round(
            &fixture,
            &surfaces,
            &scenarios,
            limits,
            &mut report,
        ))
        .await;
        report.scenarios += scenarios.len();
        let (fault, seconds) = (scenarios[0].round_fault, started.elapsed().as_secs());
        println!("seeds {seeds:?} with {fault:?}: {seconds} s");
    }
    fixture.site.deployment.check().await.unwrap();
    dir.disable_cleanup(!report.violations.is_empty());
    report
}

async fn run_round(
    fixture: &Fixture,
    surfaces: &Surfaces<'_>,
    scenarios: &[Scenario],
    limits: Limits,
    report: &mut Report,
) {
    let (mut backends, mut routes, mut resources) = (Vec::new(), Vec::new(), Vec::new());
    for scenario in scenarios {
        let (backend, documents) = fixture.start_backend(*scenario).await;
        backends.push(backend);
        resources.extend(documents);
        routes.extend(TestRoute::all_of(
            *scenario,
            &fixture.client(scenario.gateway),
        ));
    }
    resources.extend(routes.iter().map(|route| route.document.clone()));
    let (deployment, resources) = (&fixture.site.deployment, yaml(&resources));
    deployment.apply(&resources).await.unwrap();
    wait_until_green(surfaces, &routes).await;
    for route in &mut routes {
        let condition = format!("the route of {:?} works", route.scenario);
        wait_until(&condition, DEADLINE, || route.check_ready())
            .await
            .unwrap();
        route.start_requests();
    }

    let round_fault = scenarios[0].round_fault;
    // Some rounds have no writes, because a write could refresh a status that is otherwise stale.
    let writes = if round_fault.breaks_gateways() {
        Workload::default()
    } else {
        fixture.start_writes()
    };
    for has_faults in [true, false] {
        fixture.set_round_fault(round_fault, has_faults).await;
        for (scenario, backend) in scenarios.iter().zip(&mut backends) {
            fixture
                .set_route_fault(*scenario, backend, has_faults)
                .await;
        }
        let phase = Phase {
            surfaces,
            routes: &routes,
            writes: &writes,
            limits,
            has_faults,
            started: Instant::now(),
        };
        phase.run(report).await;
    }
    drop((routes, writes));
    deployment
        .torii(&["delete", "-f", "-"], &resources)
        .await
        .unwrap();
}

/// A red surface proves nothing unless it was green before the fault.
async fn wait_until_green(surfaces: &Surfaces<'_>, routes: &[TestRoute]) {
    let green = wait_until("the new routes are green", DEADLINE * 2, || async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let overview = Box::pin(surfaces.overview()).await;
        let mut readings = overview.of_deployment();
        readings.extend(routes.iter().flat_map(|route| overview.of_route(route)));
        match readings.iter().find(|found| found.shown != Shown::GREEN) {
            Some(red) => Err(format!(
                "{:?} shows {:?}: {}",
                red.surface, red.shown, red.output
            )),
            None => Ok(()),
        }
    });
    green.await.unwrap();
}
