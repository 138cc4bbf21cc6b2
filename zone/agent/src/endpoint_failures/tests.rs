use torii_proto::envoy::config::endpoint::v3::ClusterStats;

use super::*;

/// Hosts by their last octet: connections that failed, and whether checks fail.
fn page(cluster: &str, hosts: &[(u8, u64, bool)]) -> ClustersPage {
    let hosts = hosts.iter().map(|(host, failed, held_back)| {
        serde_json::json!({
            "address": { "socket_address": { "address": format!("10.0.0.{host}"), "port_value": 6379 } },
            "stats": [{ "name": "cx_total", "value": "9" }, { "name": "cx_connect_fail", "value": failed.to_string() }],
            "health_status": { "failed_active_health_check": held_back, "eds_health_status": "HEALTHY" },
        })
    });
    let hosts: Vec<_> = hosts.collect();
    let pipe = serde_json::json!({ "address": { "pipe": { "path": "/s" } } });
    let page = serde_json::json!({ "cluster_statuses": [
        { "name": cluster, "host_statuses": hosts },
        { "name": "logs", "host_statuses": [pipe] },
        { "name": "empty" },
    ] });
    serde_json::from_value(page).unwrap()
}

/// Takes the contents of the next report: last octet, failures, whether it is held back.
fn told(known: &mut FailureCounts) -> Vec<(u8, u64, bool)> {
    let told = known.unreported.iter();
    let told = told.map(|((_, address), told)| {
        let last = address.to_string();
        let last = last.trim_start_matches("10.0.0.").split(':').next();
        let last = last.unwrap().parse().unwrap();
        (last, told.failed, told.held_back)
    });
    let told = told.collect();
    known.supplement();
    told
}

const DB: &str = "db_5432-0123456789abcdef";

#[test]
fn only_clusters_with_news_are_asked_for() {
    let first = counters(
        "cluster.db_5432.upstream_cx_connect_fail: 2\ncluster.db_5432.health_check.failure: 1\n\
         cluster.shop.upstream_cx_connect_fail: 1\nhttp.x.upstream_cx_connect_fail: 1\n",
    );
    let mut known = FailureCounts::default();
    let all = "&filter=^(db.5432|shop)(-[0-9a-f]{16})?$";
    assert_eq!(known.news(&first).as_deref(), Some(all));
    known.keep(first.clone());
    assert_eq!(known.news(&first), None);
    let next = counters("cluster.db_5432.upstream_cx_connect_fail: 4\n");
    let one = "&filter=^(db.5432)(-[0-9a-f]{16})?$";
    assert_eq!(known.news(&next).as_deref(), Some(one));
    let many = (0..=NAMED).map(|number| (number.to_string(), 1)).collect();
    assert_eq!(known.news(&many).as_deref(), Some(""), "all of them");
}

#[test]
fn the_zone_hears_once_of_each_connection_that_failed() {
    let mut known = FailureCounts::default();
    known.read(
        &page(DB, &[(1, 3, false), (2, 0, false)]),
        &[DB.to_owned()].into(),
    );
    assert_eq!(told(&mut known), [(1, 3, false)]);
    assert_eq!(told(&mut known), []);
    known.read(
        &page(DB, &[(1, 5, false), (2, 1, false)]),
        &[DB.to_owned()].into(),
    );
    // The report could not be sent.
    known.read(
        &page(DB, &[(1, 6, false), (2, 1, false)]),
        &[DB.to_owned()].into(),
    );
    assert_eq!(told(&mut known), [(1, 3, false), (2, 1, false)]);
    // It was away, and Envoy counts from the beginning.
    known.read(&page(DB, &[(1, 2, false)]), &[DB.to_owned()].into());
    assert_eq!(told(&mut known), [(1, 2, false)]);
    known.keep(counters("cluster.db_5432.upstream_cx_connect_fail: 9\n"));
    assert!(!known.failed.is_empty());
    known.keep(BTreeMap::new());
    assert!(known.failed.is_empty(), "what is gone is forgotten");
}

#[test]
fn whoever_is_held_back_is_told_until_he_is_not() {
    let mut known = FailureCounts::default();
    known.read(
        &page(DB, &[(1, 0, true), (2, 0, false)]),
        &[DB.to_owned()].into(),
    );
    assert_eq!(told(&mut known), [(1, 0, true)]);
    assert_eq!(told(&mut known), [(1, 0, true)]);
    // Nothing new is counted when it is well again.
    assert!(known.news(&BTreeMap::new()).is_some());
    known.read(
        &page(DB, &[(1, 0, false), (2, 0, false)]),
        &[DB.to_owned()].into(),
    );
    assert_eq!(told(&mut known), []);
    assert_eq!(known.news(&BTreeMap::new()), None);
}

#[test]
fn failures_of_a_new_cluster_are_not_told_where_its_answers_are_lost() {
    // The first of two endpoints has taken a request.
    let page = |failed| {
        let mut page = page(DB, &[(1, failed, false), (2, failed, false)]);
        let (name, value) = ("rq_total".to_owned(), "1".to_owned());
        let first = &mut page.cluster_statuses[0].host_statuses[0];
        first.stats.push(HostCounter { name, value });
        page
    };
    let report_of = |cluster: &str| {
        let report = LoadStatsRequest {
            cluster_stats: vec![ClusterStats {
                cluster_name: cluster.to_owned(),
                ..ClusterStats::default()
            }],
            ..LoadStatsRequest::default()
        };
        reported(&report.encode_to_vec())
    };
    let mut known = FailureCounts::default();
    known.read(&page(6), &report_of("older"));
    assert_eq!(told(&mut known), [(2, 6, false)]);
    known.read(&page(8), &report_of(DB));
    assert_eq!(told(&mut known), [(1, 2, false), (2, 2, false)]);
}
