use super::*;

/// Builds a `/clusters` response. Each host is (last octet, failed connections, health check
/// failing).
fn page(cluster: &str, hosts: &[(u8, u64, bool)]) -> ClustersPage {
    let hosts: Vec<_> = hosts.iter().map(|(host, failed, unhealthy)| {
        serde_json::json!({
            "address": { "socket_address": { "address": format!("10.0.0.{host}"), "port_value": 6379 } },
            "stats": [{ "name": "cx_total", "value": "9" }, { "name": "cx_connect_fail", "value": failed.to_string() }],
            "health_status": { "failed_active_health_check": unhealthy, "eds_health_status": "HEALTHY" },
        })
    }).collect();
    let pipe = serde_json::json!({ "address": { "pipe": { "path": "/s" } } });
    let page = serde_json::json!({ "cluster_statuses": [
        { "name": cluster, "host_statuses": hosts },
        { "name": "logs", "host_statuses": [pipe] },
        { "name": "empty" },
    ] });
    serde_json::from_value(page).unwrap()
}

/// Takes the next report as (last octet, failures, health check failing) entries.
fn take_report(counts: &mut FailureCounts) -> Vec<(u8, u64, bool)> {
    let entries = counts.unreported.iter();
    let stats = entries.map(|((_, address), stats)| {
        let last = address.to_string();
        let last = last
            .trim_start_matches("10.0.0.")
            .split(':')
            .next()
            .unwrap()
            .parse()
            .unwrap();
        (last, stats.connect_failures, stats.failed_health_check)
    });
    let entries = stats.collect();
    counts.supplement(&mut LoadReport::default());
    entries
}

const DB: &str = "db_5432-0123456789abcdef";

#[test]
fn only_changed_clusters_are_fetched() {
    let first = parse_counters(
        "cluster.db_5432.upstream_cx_connect_fail: 2\ncluster.db_5432.health_check.failure: 1\n\
         cluster.shop.upstream_cx_connect_fail: 1\nhttp.x.upstream_cx_connect_fail: 1\n",
    );
    let mut counts = FailureCounts::default();
    let all = "&filter=^(db.5432|shop)(-[0-9a-f]{16})?$";
    assert_eq!(counts.changed_filter(&first).as_deref(), Some(all));
    counts.set_counters(first.clone());
    assert_eq!(counts.changed_filter(&first), None);
    let next = parse_counters("cluster.db_5432.upstream_cx_connect_fail: 4\n");
    let single = "&filter=^(db.5432)(-[0-9a-f]{16})?$";
    assert_eq!(counts.changed_filter(&next).as_deref(), Some(single));
    let many = (0..=MAX_FILTERED_CLUSTERS)
        .map(|number| (number.to_string(), 1))
        .collect();
    assert_eq!(
        counts.changed_filter(&many).as_deref(),
        Some(""),
        "no filter"
    );
}

#[test]
fn each_connection_failure_is_reported_once() {
    let mut counts = FailureCounts::default();
    counts.record_clusters(
        &page(DB, &[(1, 3, false), (2, 0, false)]),
        &[DB.to_owned()].into(),
    );
    assert_eq!(take_report(&mut counts), [(1, 3, false)]);
    assert_eq!(take_report(&mut counts), []);
    counts.record_clusters(
        &page(DB, &[(1, 5, false), (2, 1, false)]),
        &[DB.to_owned()].into(),
    );
    // The previous report was not sent.
    counts.record_clusters(
        &page(DB, &[(1, 6, false), (2, 1, false)]),
        &[DB.to_owned()].into(),
    );
    assert_eq!(take_report(&mut counts), [(1, 3, false), (2, 1, false)]);
    // The endpoint was removed and added again, so its counter restarted.
    counts.record_clusters(&page(DB, &[(1, 2, false)]), &[DB.to_owned()].into());
    assert_eq!(take_report(&mut counts), [(1, 2, false)]);
    counts.set_counters(parse_counters(
        "cluster.db_5432.upstream_cx_connect_fail: 9\n",
    ));
    assert!(!counts.failed.is_empty());
    counts.set_counters(BTreeMap::new());
    assert!(counts.failed.is_empty(), "removed clusters are forgotten");
}

#[test]
fn failing_health_check_is_reported_until_recovery() {
    let mut counts = FailureCounts::default();
    counts.record_clusters(
        &page(DB, &[(1, 0, true), (2, 0, false)]),
        &[DB.to_owned()].into(),
    );
    assert_eq!(take_report(&mut counts), [(1, 0, true)]);
    assert_eq!(take_report(&mut counts), [(1, 0, true)]);
    // No counter changes on recovery.
    assert!(counts.changed_filter(&BTreeMap::new()).is_some());
    counts.record_clusters(
        &page(DB, &[(1, 0, false), (2, 0, false)]),
        &[DB.to_owned()].into(),
    );
    assert_eq!(take_report(&mut counts), []);
    assert_eq!(counts.changed_filter(&BTreeMap::new()), None);
}

#[test]
fn new_cluster_failures_are_skipped_when_successes_are_unreported() {
    // The first of the two endpoints has served a request.
    let page = |failed| {
        let mut page = page(DB, &[(1, failed, false), (2, failed, false)]);
        let name = "rq_total".to_owned();
        let value = "1".to_owned();
        let first = &mut page.cluster_statuses[0].host_statuses[0];
        first.stats.push(HostCounter { name, value });
        page
    };
    let report_of = |cluster: &str| BTreeSet::from([cluster.to_owned()]);
    let mut counts = FailureCounts::default();
    counts.record_clusters(&page(6), &report_of("older"));
    assert_eq!(take_report(&mut counts), [(2, 6, false)]);
    counts.record_clusters(&page(8), &report_of(DB));
    assert_eq!(take_report(&mut counts), [(1, 2, false), (2, 2, false)]);
}

#[test]
fn ejected_endpoint_is_reported_while_envoy_refuses_requests() {
    let mut page = page(DB, &[(1, 0, false)]);
    page.cluster_statuses[0].host_statuses[0]
        .health_status
        .failed_outlier_check = true;
    let mut counts = FailureCounts::default();
    for (refused, reported) in [(2, 1), (5, 1), (5, 0)] {
        counts.record_refusals(&format!(
            "cluster.db_5432.upstream_cx_none_healthy: {refused}\n"
        ));
        counts.record_clusters(&page, &[DB.to_owned()].into());
        assert_eq!(take_report(&mut counts).len(), reported);
    }
}

#[test]
fn ip_family_of_name_is_not_reported_while_only_other_one_is_served() {
    for (hostname, failing, expected) in [
        ("db", [true, true, false], 0),
        ("db", [false, false, true], 0),
        ("db", [true, false, false], 1),
        ("db", [true, true, true], 3),
        ("", [true, true, false], 2),
    ] {
        let mut hosts = Vec::new();
        for (address, fails) in ["10.0.0.1", "10.0.0.2", "fd00::1"].into_iter().zip(failing) {
            hosts.push(serde_json::json!({
                "address": { "socket_address": { "address": address, "port_value": 6379 } },
                "hostname": hostname,
                "health_status": { "failed_active_health_check": fails },
            }));
        }
        let page =
            serde_json::json!({ "cluster_statuses": [{ "name": DB, "host_statuses": hosts }] });
        let page: ClustersPage = serde_json::from_value(page).unwrap();
        let mut counts = FailureCounts::default();
        counts.record_clusters(&page, &[DB.to_owned()].into());
        assert_eq!(counts.unreported.len(), expected, "{hostname} {failing:?}");
    }
}

#[test]
fn only_checked_endpoint_is_reported_as_recovered() {
    for (statistics, expected) in [
        ("", [false, false]),
        ("cluster.db_5432.health_check.failure: 2", [true, false]),
    ] {
        let mut counts = FailureCounts {
            failed_checks: parse_counter(statistics, FAILED_CHECKS_SUFFIX),
            ..FailureCounts::default()
        };
        counts.record_clusters(
            &page(DB, &[(1, 2, false), (2, 2, true)]),
            &[DB.to_owned()].into(),
        );
        let passed: Vec<bool> = counts
            .unreported
            .values()
            .map(|stats| stats.passed_health_check)
            .collect();
        assert_eq!(passed, expected);
    }
}
