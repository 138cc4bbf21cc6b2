use super::*;

#[test]
fn service_with_two_clusters_has_one_row() {
    let routes =
        [("a-80", "a"), ("b-80", "b"), ("a-443", "a")].map(|(cluster, service)| ListedRoute {
            backends: vec![BackendTrace {
                cluster: cluster.to_owned(),
                service: service.to_owned(),
                ..BackendTrace::default()
            }],
            ..ListedRoute::default()
        });
    let zone = ZoneRoutes {
        zone: "east".to_owned(),
        list: GatewayRouteList {
            routes: routes.into(),
            ..GatewayRouteList::default()
        },
        backends: Vec::new(),
    };
    let table = backends(&[&zone]).into_string();
    assert_eq!(table.matches("data-zone").count(), 2, "{table}");
}

#[test]
fn failover_port_of_another_zone_does_not_make_backend_fail() {
    for (local, remote, zone, expected) in [
        (true, false, "", false),
        (false, true, "west", false),
        (false, true, "", true),
    ] {
        let endpoint = |zone: &str, answers| EndpointTrace {
            zone: zone.to_owned(),
            answers: Some(answers),
            ..EndpointTrace::default()
        };
        let backend = BackendTrace {
            addresses: vec![endpoint("", local), endpoint("west", remote)],
            zone: zone.to_owned(),
            ..BackendTrace::default()
        };
        assert_eq!(is_failing(&backend), expected);
    }
}

#[test]
fn failover_has_an_arrow_to_the_zone_that_serves() {
    let [east, west] = [("east", "west"), ("west", "")].map(|(zone, serving)| {
        let route = ListedRoute {
            backends: vec![BackendTrace {
                service: "app".to_owned(),
                zone: serving.to_owned(),
                endpoints: 1,
                ..BackendTrace::default()
            }],
            ..ListedRoute::default()
        };
        ZoneRoutes {
            zone: zone.to_owned(),
            list: GatewayRouteList {
                routes: vec![route],
                ..GatewayRouteList::default()
            },
            backends: Vec::new(),
        }
    });
    let (fails, summary) = backend_summary(&[&west, &east], &west.list.routes[0].backends[0]);
    assert!(!fails && summary.starts_with("east → west"), "{summary}");
    let table = backends(&[&west, &east]).into_string();
    assert_eq!(table.matches("east → <strong>west").count(), 1, "{table}");
}
