//! Tests that the tracker evaluates all that a change affects, and little else.

use proptest::collection;
use proptest::prelude::*;
use proptest::sample::select;
use torii_api_types::status::ProxyState::{Acknowledged, Disconnected, Pending, Rejected};

use super::*;

const RESOURCES: usize = 8;
/// Together, these stay below the limit for `Pending`, which a new tracker has yet to start.
const MAX_STEPS: usize = 29;
const STEP_MS: u64 = 3000;

/// A change of a resource or in a zone. Resources and proxies are given by their index.
#[derive(Clone, Debug)]
enum Step {
    Write(usize),
    Delete(usize),
    SetParents(&'static str),
    ToggleConnection,
    StoreRevision,
    SetProxy(usize, ProxyState),
    RemoveProxy,
    AddProblem(usize, ProblemCode),
    ClearProblems,
    SetEffect(usize, u32),
}

fn steps() -> impl Strategy<Value = Step> {
    let states = select(vec![
        Acknowledged,
        Acknowledged,
        Pending,
        Rejected,
        Disconnected,
    ]);
    let codes = select(vec![
        ProblemCode::InvalidConfiguration,
        ProblemCode::NoEndpoints,
        ProblemCode::BackendUnverified,
        ProblemCode::TargetNotFound,
    ]);
    prop_oneof![
        3 => (0..RESOURCES).prop_map(Step::Write),
        1 => (0..RESOURCES).prop_map(Step::Delete),
        1 => select(vec!["edge", "internal", "edge internal"]).prop_map(Step::SetParents),
        1 => Just(Step::ToggleConnection),
        4 => Just(Step::StoreRevision),
        6 => (0..4_usize, states).prop_map(|(index, state)| Step::SetProxy(index, state)),
        1 => Just(Step::RemoveProxy),
        3 => (0..RESOURCES, codes).prop_map(|(index, code)| Step::AddProblem(index, code)),
        2 => Just(Step::ClearProblems),
        2 => (0..RESOURCES, 0..2_u32).prop_map(|(index, count)| Step::SetEffect(index, count)),
    ]
}

fn set_proxy(zone: &mut ReportedZone, index: usize, state: ProxyState, now: u64) {
    let Some(proxy) = zone.proxies.get_mut(index) else {
        return;
    };
    proxy.state = state;
    proxy.disconnected_since_unix_ms = if state == Disconnected { now } else { 0 };
    if state == Acknowledged {
        proxy.acknowledged = zone.revision;
        proxy.rejections.clear();
    } else if state == Rejected {
        proxy.rejections = vec![rejection(zone.revision)];
    }
}

proptest! {
    #[test]
    fn incremental_result_equals_result_from_scratch(
        steps in collection::vec((steps(), 0..2_usize, any::<bool>()), 1..=MAX_STEPS),
    ) {
        let policies = [TIMEOUT, PERMISSION, "{type: Mesh, name: default}"].map(parse);
        let all = Vec::from_iter(routes().into_iter().chain(gateways()).chain(policies));
        let mut current = Vec::from_iter(all.iter().cloned().map(Some));
        let mut reports = Reports::new(["east", "west"].map(|name| {
            let proxies = vec![
                gateway("edge", "a", Acknowledged),
                gateway("internal", "c", Acknowledged),
                sidecar("web", "default/web", Acknowledged),
                gateway("edge", "b", Acknowledged),
            ];
            zone(name, proxies)
        }));
        let mut tracker = reports.track(&all);
        let mut revision = REVISION;
        for (step, zone_index, reads_policies) in steps {
            reports.now += STEP_MS;
            let zone = &mut reports.zones[zone_index];
            let is_connected = zone.connected == Some(true);
            match step {
                Step::Write(index) => {
                    revision += 1;
                    let resource = current[index].insert(all[index].clone());
                    resource.modified.revision = Revision(revision);
                    tracker.insert(reports.scope(resource));
                }
                Step::Delete(index) => {
                    current[index] = None;
                    tracker.remove(&all[index].key);
                }
                Step::SetParents(names) => {
                    reports.set_parents(&all[2], names.split(' ').map(parent).collect()).unwrap();
                }
                Step::ToggleConnection => {
                    zone.connected = Some(!is_connected);
                    zone.disconnected_at_unix_ms = if is_connected { reports.now } else { 0 };
                    let state = if is_connected { ProxyState::Unknown } else { Acknowledged };
                    for index in 0..zone.proxies.len() {
                        set_proxy(zone, index, state, reports.now);
                    }
                }
                _ if !is_connected => {}
                Step::StoreRevision => zone.revision = revision,
                Step::SetProxy(index, state) => set_proxy(zone, index, state, reports.now),
                Step::RemoveProxy => drop(zone.proxies.pop()),
                Step::AddProblem(index, code) => zone.problems.push(error(code, &all[index].key)),
                Step::ClearProblems => zone.problems.clear(),
                Step::SetEffect(index, count) => {
                    zone.policy_effects.entry(all[index].key.clone()).or_default().proxies = count;
                }
            }
            tracker.update(reports.evidence());
            let mut expected = reports.track(current.iter().flatten());
            prop_assert_eq!(tracker.objects(), expected.objects());
            prop_assert_eq!(
                Vec::from_iter(tracker.derived_problems()),
                Vec::from_iter(expected.derived_problems())
            );
            if reads_policies {
                prop_assert_eq!(tracker.statuses(|_| true), expected.statuses(|_| true));
            }
        }
    }
}

#[test]
fn changed_route_among_thousands_costs_one_evaluation_per_report() {
    for template in routes() {
        let mut reports = Reports::new([east()]);
        let mut routes = vec![template; 5000];
        for (index, route) in routes.iter_mut().enumerate() {
            route.key.name = format!("r{index}.team");
            reports.set_parents(route, vec![parent("edge")]);
        }
        let mut tracker = reports.track(&routes);
        assert_eq!(std::mem::take(&mut tracker.evaluations), 5000);

        let route = &mut routes[2500];
        route.modified.revision = Revision(REVISION + 1);
        tracker.insert(reports.scope(route));
        for (revision, proxy, state, evaluations) in [
            (REVISION, Acknowledged, ServedState::Pending, 1),
            (REVISION + 1, Pending, ServedState::Pending, 1),
            (REVISION + 1, Acknowledged, ServedState::Served, 1),
            (REVISION + 2, Acknowledged, ServedState::Served, 0),
        ] {
            reports.zones[0].revision = revision;
            set_proxy(&mut reports.zones[0], 0, proxy, NOW);
            tracker.update(reports.evidence());
            assert_eq!(status_of(&mut tracker, route).state, state);
            assert_eq!(
                std::mem::take(&mut tracker.evaluations),
                evaluations,
                "{}",
                route.key
            );
        }
    }
}
