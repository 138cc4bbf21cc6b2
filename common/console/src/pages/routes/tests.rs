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
