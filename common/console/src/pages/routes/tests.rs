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
