//! Messages of which all but the end is sent, to everything that takes one.

use bytes::Bytes;
use http::Method;

use super::{Connection, Held};
use crate::targets::Targets;
use crate::visitor::{Port, Visit, message, unfinished};

const LENGTH: usize = 1 << 20;

pub(super) async fn run(targets: &Targets, count: usize) -> Held {
    let rpcs: [(&Port, &str); 3] = [
        (
            &targets.kds,
            "/kuma.mesh.v1alpha1.GlobalKDSService/HealthCheck",
        ),
        (
            &targets.kds,
            "/kuma.mesh.v1alpha1.KDSSyncService/ZoneToGlobalSync",
        ),
        (
            &targets.proxies,
            "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources",
        ),
    ];
    let routes: [(&Port, Method, &str); 3] = [
        (&targets.proxies, Method::POST, "/bootstrap"),
        (&targets.global, Method::PUT, "/torii/resources"),
        (&targets.zone, Method::PUT, "/torii/resources"),
    ];
    let body = Bytes::from(vec![b' '; LENGTH]);
    let mut held = Held::default();
    let share = count / (rpcs.len() + routes.len());
    for (number, (port, path)) in rpcs.into_iter().enumerate() {
        let request = |visit: &Visit| {
            let request = visit.call(path).header("client-id", "east");
            request.body(unfinished(message(&body, LENGTH + 100)))
        };
        hold(
            &mut held,
            &port.from(targets.stranger(number)),
            share,
            request,
        )
        .await;
    }
    for (number, (port, method, path)) in routes.into_iter().enumerate() {
        let request = |visit: &Visit| {
            let request = visit.request(&method, path);
            request.body(unfinished(body.clone()))
        };
        hold(
            &mut held,
            &port.from(targets.stranger(number)),
            share,
            request,
        )
        .await;
    }
    held
}

/// So many requests on one connection, none of which ends.
pub(super) async fn hold(
    held: &mut Held,
    port: &Port,
    count: usize,
    request: impl Fn(&Visit) -> http::Result<http::Request<crate::visitor::Body>>,
) {
    let Ok(visit) = port.enter().await else {
        return;
    };
    for _ in 0..count {
        let answer = visit.send(request(&visit).unwrap());
        held.requests.push(Box::new(answer));
    }
    held.add(Connection::Greeted(visit));
}
