use super::*;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Returns the health after reports recorded from Envoy 1.40, each as
/// `[succeeded, failed, sent, in_flight]`.
fn health_after(reports: &[[u64; 4]]) -> EndpointHealth {
    let mut endpoint = EndpointHealth::default();
    for (second, [succeeded, failed, sent, in_flight]) in (1..).zip(reports) {
        let counts = EndpointLoad {
            succeeded: *succeeded,
            failed: *failed,
            sent: *sent,
            in_flight: *in_flight,
            ..EndpointLoad::default()
        };
        endpoint.record(counts, at(second - 1), at(second));
    }
    endpoint
}

/// Case name, reports, and the second since which the endpoint is unhealthy.
type Row = (&'static str, &'static [[u64; 4]], Option<i64>);

#[test]
fn endpoint_is_unhealthy_only_after_consecutive_failures() {
    let rows: [Row; 15] = [
        ("no requests", &[], None),
        ("successful requests", &[[4, 0, 4, 0]], None),
        (
            "connections are refused or time out",
            &[[0, 4, 0, 0]],
            Some(1),
        ),
        ("one connection failure", &[[0, 1, 0, 0]], None),
        (
            "two consecutive connection failures",
            &[[0, 1, 0, 0], [0, 1, 0, 0]],
            Some(1),
        ),
        (
            "success between two connection failures",
            &[[0, 1, 0, 0], [1, 0, 1, 0], [0, 1, 0, 0]],
            None,
        ),
        (
            "no requests after connection failures",
            &[[0, 4, 0, 0], [0; 4], [0; 4]],
            Some(1),
        ),
        ("application returns 500", &[[0, 4, 4, 0]; 2], Some(1)),
        ("a few requests fail", &[[0, 1, 1, 0]; 7], None),
        (
            "three requests with retries",
            &[[0, 18, 18, 0], [0; 4]],
            None,
        ),
        (
            "application returns 500, then 200",
            &[[0, 4, 4, 0], [0, 4, 4, 0], [1, 9, 10, 0]],
            None,
        ),
        (
            "application hangs: sent in one report, timed out in the next",
            &[
                [0, 1, 2, 1],
                [0, 3, 2, 0],
                [0, 0, 1, 1],
                [0, 3, 3, 1],
                [0, 1, 0, 0],
            ],
            Some(1),
        ),
        ("some connections fail", &[[3, 5, 3, 0]], None),
        (
            "recovers after connection failures",
            &[[0, 4, 0, 0], [0, 2, 1, 0]],
            None,
        ),
        (
            "in-flight requests complete, new connections are refused",
            &[[0, 0, 3, 3], [0, 5, 0, 0]],
            Some(2),
        ),
    ];
    for (description, reports, unhealthy) in rows {
        let since = health_after(reports)
            .unhealthy_reason()
            .map(|unhealthy| unhealthy.since.as_second());
        assert_eq!(since, unhealthy, "{description}");
    }
}

#[test]
fn failures_are_outdated_after_change_or_idle_time() {
    let hanging = health_after(&[[0, 4, 4, 0]; 3]);
    let dead = health_after(&[[0, 4, 0, 0]; 3]);
    let policy = |second| LastChanges {
        connection: None,
        request: Some(at(second)),
    };
    let address = LastChanges {
        connection: Some(at(3)),
        ..policy(3)
    };
    let rows = [
        ("failures after the change", &hanging, policy(1), 4, false),
        (
            "change during the last report",
            &hanging,
            policy(2),
            4,
            true,
        ),
        ("no recent requests", &hanging, policy(1), 400, true),
        (
            "a policy cannot repair connections",
            &dead,
            policy(3),
            400,
            false,
        ),
        ("an address can", &dead, address, 4, true),
    ];
    for (case, endpoint, changes, now, expected) in rows {
        let reason = endpoint.current_reason(changes, at(now)).unwrap();
        assert_eq!(reason.is_outdated, expected, "{case}");
    }
}

#[test]
fn extreme_counts_do_not_panic() {
    let max = u64::MAX;
    health_after(&[[max; 4], [max, max, 0, 0], [0, max, 0, 0], [0, max, 0, 0]]).describe();
}

#[test]
fn description_includes_last_report() {
    assert_eq!(EndpointHealth::default().describe(), "health unknown");
    assert_eq!(
        health_after(&[[9, 2, 10, 0]]).describe(),
        "reachable; last report 1970-01-01 00:00:01Z: 11 requests, 1 errors (5xx, timeout or reset), 1 connection failures"
    );
    assert_eq!(
        health_after(&[[0, 1, 0, 0], [0, 2, 0, 0]]).describe(),
        "unreachable since 1970-01-01 00:00:01Z; last report 1970-01-01 00:00:02Z: 2 requests, 2 connection failures"
    );
}

/// TCP reports recorded from Envoy 1.40 and its agent: sent, in flight, connection failures,
/// and whether health checks fail.
#[test]
fn tcp_health_uses_failures_reported_by_agent() {
    let health_after = |reports: &[(u64, u64, u64, bool)]| {
        let mut endpoint = EndpointHealth::default();
        for (second, (sent, in_flight, failed, failed_health_check)) in (1..).zip(reports) {
            let counts = EndpointLoad {
                sent: *sent,
                in_flight: *in_flight,
                connect_failures: *failed,
                failed_health_check: *failed_health_check,
                ..EndpointLoad::default()
            };
            endpoint.record(counts, at(second - 1), at(second));
        }
        endpoint
    };
    type Row = (&'static [(u64, u64, u64, bool)], Option<i64>, &'static str);
    let rows: [Row; 8] = [
        (
            &[(4, 0, 0, true), (0, 0, 0, true)],
            Some(1),
            "failing health checks",
        ),
        (&[(0, 0, 3, false)], Some(1), "3 connection failures"),
        (&[(0, 0, 1, false), (0, 0, 0, false)], None, "1 requests"),
        (
            &[(4, 1, 3, false)],
            None,
            "7 requests, 3 connection failures",
        ),
        (&[(0, 0, 3, false), (1, 1, 0, false)], None, "no errors"),
        (
            &[(0, 0, 0, true), (0, 0, 0, true)],
            Some(1),
            "failing health checks since 1970",
        ),
        (&[(0, 0, 0, true), (0, 0, 0, false)], None, "health unknown"),
        // Requests do not overrule the check.
        (
            &[(0, 0, 0, true), (4, 0, 0, true), (0, 0, 0, true)],
            Some(1),
            "failing health checks",
        ),
    ];
    for (reports, unhealthy, expected) in rows {
        let endpoint = health_after(reports);
        let since = unhealthy.map(|second| Timestamp::from_second(second).unwrap());
        let unhealthy = endpoint.unhealthy_reason().map(|unhealthy| unhealthy.since);
        assert_eq!(unhealthy, since, "{reports:?}");
        assert!(
            endpoint.describe().contains(expected),
            "{}",
            endpoint.describe()
        );
    }
}

#[test]
fn endpoint_that_served_between_two_failed_checks_becomes_unhealthy() {
    let time = |report: i64| Timestamp::from_second(10 * report).unwrap();
    let mut health = EndpointHealth::default();
    for (report, sent) in (0..).zip([0, 5, 0, 0, 0]) {
        let mut counts = EndpointLoad {
            sent,
            succeeded: sent,
            ..EndpointLoad::default()
        };
        counts.failed_health_check = true;
        health.record(counts, time(report), time(report + 1));
    }
    assert_eq!(health.is_reachable(), Some(false));
}

#[test]
fn passed_check_ends_failures_without_requests() {
    for report in [[0, 4, 0, 0], [0, 4, 4, 0]] {
        for was_reported in [false, true] {
            let mut health = health_after(&[report; 3]);
            let mut counts = EndpointLoad {
                failed_health_check: was_reported,
                ..EndpointLoad::default()
            };
            health.record(counts, at(3), at(4));
            assert!(health.unhealthy_reason().is_some());
            counts.failed_health_check = false;
            counts.passed_health_check = !was_reported;
            health.record(counts, at(4), at(5));
            assert_eq!(health.unhealthy_reason(), None);
        }
    }
}
