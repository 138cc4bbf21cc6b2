//! Watches the surfaces after the faults of a round were injected or repaired.

use std::time::{Duration, Instant};

use futures::future::join_all;
use torii_api_types::status::{ProblemCode, ResourceStatus, ServedState};

use super::Report;
use super::checker::{Checker, Facts, Limits, Violation, is_wrong};
use super::route::TestRoute;
use super::surfaces::{Overview, Reading, Shown, Surface, Surfaces};
use super::workload::{Health, Workload};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Number of routes whose commands run at a time. More would starve the deployment.
const BATCH_SIZE: usize = 6;
/// Time that harmless failures get to cause an error, before the commands of their route run.
const HEALTHY_DELAY: Duration = Duration::from_secs(10);
/// A phase lasts this long only if a fault or its repair has no effect on clients.
const TIMEOUT: Duration = Duration::from_secs(240);

/// A route, the control planes or the whole deployment.
struct Subject {
    name: String,
    /// Whether its clients are meant to fail in this phase. Nothing is checked until they do.
    has_outage: bool,
    checker: Checker,
    /// The time that the polled surfaces took to follow the clients. `None` while one is wrong.
    delay: Option<Duration>,
    /// Whether each polled surface is either right or recorded as a violation.
    is_decided: bool,
    /// When the commands of a route are due. `None` once they are decided.
    details_due: Option<Instant>,
}

impl Subject {
    fn check(&mut self, facts: Facts, readings: &[Reading]) {
        if facts.health.is_failing() != self.has_outage {
            self.is_decided = false;
            return;
        }
        self.is_decided = self.checker.check(facts, readings[0].shown, readings);
        if readings
            .iter()
            .any(|reading| is_wrong(facts, reading.shown))
        {
            self.delay = None;
        } else if self.delay.is_none() {
            self.delay = Some(time_since_change(facts.health));
        }
    }

    fn check_only_requests_failing(&mut self, status: &ResourceStatus) {
        let mut errors = status.problems.iter().filter(|problem| problem.is_error());
        if status.state == ServedState::NotServed
            && errors.any(|error| error.code != ProblemCode::RequestsFailing)
        {
            let key = (Violation::UnexpectedDetector, Surface::GlobalRest);
            self.checker.violations.insert(key, status.message());
        }
    }
}

fn time_since_change(health: Health) -> Duration {
    match health {
        Health::NeverFailed => Duration::ZERO,
        Health::FailingSince(time) | Health::RecoveredAt(time) => time.elapsed(),
    }
}

pub(super) struct Phase<'a> {
    pub(super) surfaces: &'a Surfaces<'a>,
    pub(super) routes: &'a [TestRoute],
    pub(super) writes: &'a Workload,
    pub(super) limits: Limits,
    /// False after the repair.
    pub(super) has_faults: bool,
    pub(super) started: Instant,
}

impl Phase<'_> {
    /// Polls until every surface of every subject is either right or past its limit.
    pub(super) async fn run(&self, report: &mut Report) {
        let mut subjects = self.subjects();
        loop {
            let now = Instant::now();
            let overview = Box::pin(self.surfaces.overview()).await;
            self.check_overview(&mut subjects, &overview, now);
            self.check_details(&mut subjects, &overview).await;
            let open = subjects
                .iter()
                .filter(|subject| !subject.is_decided || subject.details_due.is_some());
            let open = Vec::from_iter(open.map(|subject| &subject.name));
            // A surface that turned red must still be red at the limit.
            let is_early = self.healths().any(|health| matches!(health, Health::FailingSince(start) if now < start + Limits::TIMED.to_red));
            if open.is_empty() && !is_early {
                break;
            }
            assert!(
                self.started.elapsed() < TIMEOUT,
                "requests or writes did not follow the faults (active: {}) of {open:#?}",
                self.has_faults
            );
            tokio::time::sleep(POLL_INTERVAL.saturating_sub(now.elapsed())).await;
        }
        let overall = self.healths().fold(Health::NeverFailed, Health::and);
        let healths = self.healths().chain([overall]);
        for (subject, health) in subjects.into_iter().zip(healths) {
            let worst = if subject.has_outage {
                &mut report.time_to_red
            } else {
                &mut report.time_to_green
            };
            *worst = subject
                .delay
                .unwrap_or_else(|| time_since_change(health))
                .max(*worst);
            let phase = if self.has_faults { "fault" } else { "recovery" };
            for ((violation, surface), output) in subject.checker.violations {
                println!(
                    "WRONG {violation:?} from {surface:?} in the {phase} of {}\n  {output:.1500}",
                    subject.name
                );
                report.violations.push(violation);
            }
        }
    }

    /// Returns a subject for each route, then for the control planes, then for the deployment.
    fn subjects(&self) -> Vec<Subject> {
        let subject = |name: String, has_outage: bool, details_due: Option<Instant>| Subject {
            name,
            has_outage: has_outage && self.has_faults,
            checker: Checker::new(self.limits),
            delay: None,
            is_decided: false,
            details_due,
        };
        let mut subjects = Vec::from_iter(self.routes.iter().map(|route| {
            let has_outage = route.scenario.has_outage();
            let due = self.started + HEALTHY_DELAY * u32::from(self.has_faults && !has_outage);
            subject(
                format!("{} in {:?}", route.key.name, route.scenario),
                has_outage,
                Some(due),
            )
        }));
        let first = self.routes[0].scenario;
        let round = format!("from seed {} with {:?}", first.seed, first.round_fault);
        let has_outage = self.breaks_writes() || subjects.iter().any(|route| route.has_outage);
        subjects.push(subject(
            format!("the control planes {round}"),
            self.breaks_writes(),
            None,
        ));
        subjects.push(subject(format!("the deployment {round}"), has_outage, None));
        subjects
    }

    fn breaks_writes(&self) -> bool {
        !self.routes[0].scenario.round_fault.breaks_gateways()
    }

    /// Returns the health of each route, and of the writes.
    fn healths(&self) -> impl Iterator<Item = Health> {
        let routes = self.routes.iter().map(|route| route.requests.health());
        routes.chain([self.writes.health()])
    }

    fn facts(&self, route: &TestRoute, now: Instant) -> Facts {
        let control_planes = match self.writes.health() {
            // A surface can notice the fault before enough writes have failed.
            _ if self.has_faults && self.breaks_writes() => Health::FailingSince(self.started),
            // After the repair, a route must become green. Its limit starts when the writes recover.
            Health::FailingSince(_) => Health::RecoveredAt(now),
            health => health,
        };
        Facts {
            now,
            health: route.requests.health(),
            control_planes,
        }
    }

    fn check_overview(&self, subjects: &mut [Subject], overview: &Overview, now: Instant) {
        let (routes, [control_planes, deployment]) = subjects.split_last_chunk_mut::<2>().unwrap();
        for (subject, route) in routes.iter_mut().zip(self.routes) {
            subject.check(self.facts(route, now), &overview.of_route(route));
            if subject.has_outage
                && route.scenario.fault.has_no_detector()
                && let Some(status) = overview.status(&route.key)
            {
                subject.check_only_requests_failing(status);
            }
        }
        let facts = |health| Facts {
            now,
            health,
            control_planes: Health::NeverFailed,
        };
        control_planes.check(facts(self.writes.health()), &overview.of_control_planes());
        let health = self.healths().fold(Health::NeverFailed, Health::and);
        deployment.check(facts(health), &overview.of_deployment());
        let mismatch = overview.metric_mismatch();
        deployment.is_decided &=
            deployment
                .checker
                .check_agreement(now, Surface::StatesMetric, mismatch);
    }

    /// Runs the commands of the routes that have waited longest since their overview was decided.
    async fn check_details(&self, subjects: &mut [Subject], overview: &Overview) {
        let now = Instant::now();
        let mut due = Vec::from_iter(subjects.iter_mut().zip(self.routes));
        due.retain(|(subject, _)| {
            subject.is_decided && subject.details_due.is_some_and(|due| due <= now)
        });
        due.sort_by_key(|(subject, _)| subject.details_due);
        let mut checks = Vec::new();
        for (subject, route) in due.into_iter().take(BATCH_SIZE) {
            checks.push(async move {
                let (facts, status) =
                    (self.facts(route, now), overview.status(&route.key).unwrap());
                // A wait that fails lasts until its timeout.
                let should_pass =
                    status.state == ServedState::Served && !facts.control_planes.is_failing();
                let timeout = Duration::from_secs(if should_pass { 10 } else { 1 });
                let fault = self.has_faults.then_some(route.scenario.round_fault);
                let readings =
                    Box::pin(
                        self.surfaces
                            .details(route, status.revision, timeout, fault),
                    )
                    .await;
                let is_decided =
                    subject
                        .checker
                        .check(facts, Shown::State(status.state), &readings);
                subject.details_due = (!is_decided).then_some(now);
            });
        }
        join_all(checks).await;
    }
}
